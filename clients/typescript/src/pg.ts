import { endInServer, untilEnded } from "./cancel.js";
import type { InboxDatabase, Parameters, Statement } from "./database.js";
import { type Gate, gateConnection } from "./gate.js";
import { guard } from "./guard.js";
import { type IsolationLevel, limitIdleTime, OwnLevel } from "./isolation.js";
import { listenBeside } from "./listen.js";
import { queryPrepared } from "./prepared.js";
import { mentions, numberParameters, type Row, rawSession, type Value } from "./session.js";
import { closeIdle, connect, destroySocket } from "./silence.js";
import { change, statementsFor } from "./statements.js";
import { refuseStrayWrites } from "./strays.js";
import { ignore } from "./streams.js";
import { deadline, inTime, NO_TIMEOUT_MS } from "./timeout.js";

/** After this number of empty claims, the next are not prepared: the plan for an empty table would read all of a later burst. */
const IDLE_CLAIMS = 4;

/** What a client of the package `pg` can do. */
export interface PgClient {
  query(text: string, values?: unknown[]): Promise<{ rows: any[]; rowCount: number | null }>;
}

interface PgPool {
  options?: { max?: number };
  connect(): Promise<any>;
  query(query: any): Promise<any>;
  on(event: "error", listener: (error: Error) => void): unknown;
}

/** The type of the pool's clients; the second signature is that of the callback. */
type ClientOf<Pool> = Pool extends { connect: { (): Promise<infer Client>; (callback: any): void } } ? Client : PgClient;

/** The inbox in PostgreSQL, through a pool of the package `pg`. */
export function fromPg<Pool extends PgPool>(pool: Pool): InboxDatabase<ClientOf<Pool>> {
  // The pool replaces an idle connection that breaks. Without a listener, the event would end the process.
  pool.on("error", ignore);
  return { ...inbox<ClientOf<Pool>>(pool), origin: pool };
}

function inbox<Tx>(pool: PgPool, schema?: string, isolation?: IsolationLevel): InboxDatabase<Tx> {
  const statements = statementsFor("postgresql", schema);
  const execute = (on: Pick<PgPool, "query">, statement: Statement, parameters: Parameters, timeoutMs: number, queryMs = timeoutMs): Promise<number> =>
    change(async (name, given) => (await on.query(query(statements[name], given, queryMs))).rowCount, statement, parameters, timeoutMs);

  const level = new OwnLevel();
  /** Runs statements of the worker outside of a handler's transaction. */
  const alone = async <Result>(timeoutMs: number, work: (client: Pick<PgPool, "query">) => Promise<Result>): Promise<Result> => {
    const client = await connect(pool, timeoutMs);
    client.on("error", ignore);
    const atReadCommitted = async (isStrict: boolean): Promise<Result> => {
      if (!isStrict) return work(client);
      await client.query(`BEGIN ISOLATION LEVEL READ COMMITTED; ${limitIdleTime(timeoutMs)}`);
      const result = await work(client);
      await client.query("COMMIT");
      return result;
    };
    try {
      const result = await inTime(level.run(rawSession("postgresql", (sql) => client.query(sql)), atReadCommitted), timeoutMs, () => closeIdle(pool));
      client.release();
      return result;
    } catch (error) {
      client.release(true);
      destroySocket(client);
      throw error;
    } finally {
      client.off("error", ignore);
    }
  };

  const read = async (sql: string, parameters: Parameters, timeoutMs: number): Promise<Row[]> =>
    (await alone(timeoutMs, (client) => client.query(query(sql, parameters, NO_TIMEOUT_MS)))).rows;

  let emptyClaims = IDLE_CLAIMS;
  const claim = (parameters: Parameters, timeoutMs: number, hasBacklog?: boolean): Promise<Row[]> => {
    const checkTime = deadline(timeoutMs);
    return alone(timeoutMs, async (client) => {
      checkTime();
      const asked = query(hasBacklog ? statements.take : statements.claim, parameters, NO_TIMEOUT_MS);
      const { rows } = await (emptyClaims < IDLE_CLAIMS ? queryPrepared(client, asked, checkTime) : client.query(asked));
      emptyClaims = rows.length === 0 ? emptyClaims + 1 : 0;
      return rows;
    });
  };

  const transaction: InboxDatabase<Tx>["transaction"] = async (work, signal, timeoutMs, claimed) => {
    const client = await connect(pool, timeoutMs);
    client.on("error", ignore);
    let isOpen = true;
    const close = (isBroken: boolean) => {
      if (isOpen) client.release(isBroken);
      if (isOpen && isBroken) destroySocket(client);
      isOpen = false;
    };
    const cancel = () => close(true);
    signal.addEventListener("abort", cancel);
    const closeIfSilent = (error: unknown): never => {
      if (mentions(error, /Query read timeout/)) {
        cancel();
        closeIdle(pool);
      }
      throw error;
    };
    const timed = { query: (asked: object) => client.query(asked).catch(closeIfSilent) };
    const run = (sql: string, values: Value[] = []) => timed.query({ text: numberParameters("postgresql", sql), values, query_timeout: timeoutMs });
    try {
      signal.throwIfAborted();
      await run(isolation ? `BEGIN ISOLATION LEVEL ${isolation}` : "BEGIN");
      const complete = (parameters: Parameters): Promise<number> => execute(timed, "complete", parameters, timeoutMs);
      const inside = (gate: Gate, checked: typeof complete): Promise<void> => refuseStrayWrites(pool, () => work(gateConnection(client, gate), checked));
      await guard(rawSession("postgresql", run), signal, claimed, inside, complete);
      await run("COMMIT");
      close(false);
    } catch (error) {
      if (isOpen) await run("ROLLBACK").then(() => close(false), cancel);
      if (signal.aborted && claimed) {
        await endInServer(claimed, () => read(statements.kill, { id: claimed.id, token: claimed.token }, timeoutMs));
      }
      throw error;
    } finally {
      signal.removeEventListener("abort", cancel);
      client.off("error", ignore);
    }
  };

  return {
    // The worker needs one connection more than its handlers.
    maxConcurrency: (pool.options?.max ?? 10) - 1,
    inSchema: (other) => inbox(pool, other, isolation),
    withIsolation: (level) => inbox(pool, schema, level),
    listen: listenBeside(pool),
    claim,
    execute: (statement, parameters, timeoutMs) => alone(timeoutMs, (client) => execute(client, statement, parameters, timeoutMs, NO_TIMEOUT_MS)),
    evict: async (parameters, timeoutMs) => (await read(statements.evict, parameters, timeoutMs)).map((row) => Number(row.session)),
    isGone: async (parameters, timeoutMs) => (await read(statements.gone, parameters, timeoutMs)).length > 0,
    transaction: (work, signal, timeoutMs, claimed) => untilEnded(transaction(work, signal, timeoutMs, claimed), signal),
  };
}

/** Values as the server writes them, whatever parsers the application has set. */
const types = { getTypeParser: () => (value: string) => value };

function query(sql: string, parameters: Parameters, timeoutMs: number) {
  const names = Object.keys(parameters).filter((name) => sql.includes(`:${name}`));
  const text = sql.replace(/:([a-z_]+)/g, (_, name) => `$${names.indexOf(name) + 1}`);
  return { text, values: names.map((name) => parameters[name]), types, query_timeout: timeoutMs };
}
