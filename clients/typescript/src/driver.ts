// The inbox through a package that begins and ends transactions itself.
import { untilEnded } from "./cancel.js";
import type { Claim, InboxDatabase, Parameters, Statement } from "./database.js";
import type { Gate } from "./gate.js";
import { guard } from "./guard.js";
import { type IsolationLevel, limitIdleTime, OwnLevel } from "./isolation.js";
import type { Listen } from "./listen.js";
import { claimOwner, evict, MysqlNames, type Owner } from "./names.js";
import { QueryCanceller } from "./queries.js";
import { type Dialect, mentions, type Row, type Session } from "./session.js";
import { closeIdle, closeLost } from "./silence.js";
import { bind, change, statementsFor } from "./statements.js";
import { refuseStrayWrites } from "./strays.js";
import { ignore } from "./streams.js";
import { deadline, endsWithin, inTime, startDeadline } from "./timeout.js";

/** Commits when `work` succeeds, and rolls back when it fails. */
export type Transactions<Tx> = (work: (tx: Tx) => Promise<void>, timeoutMs: number, level?: IsolationLevel) => Promise<unknown>;

export interface Driver<Tx> {
  /** The pool or client of the application. */
  origin: object;
  /** The size of the pool. */
  connections: number;
  /** Runs each statement in a transaction of its own. */
  pool: Session;
  /** Returns the object through which the application writes outside of a handler's transaction. */
  sharedPool?(): unknown;
  /** Returns the driver's pool, or a set of its connections, in which the worker closes those that have fallen silent. */
  innerPool?(): unknown;
  /** Does that for a driver that hides its connections. */
  closeSilent?(): void;
  /** Is used only on PostgreSQL. */
  listen?: Listen;
  session(tx: Tx): Session;
  transaction: Transactions<Tx>;
  /** Keeps one connection during `work`, which runs one transaction on it. Is used only on MySQL. */
  reserve?(work: (session: Session, transaction: Transactions<Tx>) => Promise<void>, timeoutMs: number, level?: IsolationLevel): Promise<unknown>;
  /** Turns a row of the plain `claim` into texts. Without it, the server does so. */
  decode?(row: Row): Row;
  /** What a handler gets, if the package's own transaction would work on after its end or leave streams open. */
  gate?(tx: Tx, gate: Gate): Tx;
}

export function fromDriver<Tx>(driver: Driver<Tx>, schema?: string, isolation?: IsolationLevel): InboxDatabase<Tx> {
  const { dialect } = driver.pool;
  const statements = statementsFor(dialect, schema);
  const names = new MysqlNames(statements);
  const queries = new QueryCanceller(driver.pool);
  const usualLevel: IsolationLevel | undefined = dialect === "mysql" ? "read committed" : undefined;
  const running = new Set<Claim>();
  const execute = (session: Session, statement: Statement, parameters: Parameters, timeoutMs: number): Promise<number> =>
    change((name, given) => session.execute(...bind(statements[name], given)), statement, parameters, timeoutMs);

  const closeSilent = (): void => {
    driver.closeSilent?.();
    closeIdle(driver.innerPool?.());
    // The pool must first notice the closed sockets.
    setTimeout(() => closeLost(driver.innerPool?.(), driver.pool).catch(ignore), 10).unref();
  };

  const ownLevel = new OwnLevel();
  /** Runs statements of the worker outside of a handler's transaction. */
  const alone = <Result>(timeoutMs: number, work: (session: Session) => Promise<Result>): Promise<Result> => {
    if (dialect !== "postgresql") return work(driver.pool);
    return ownLevel.run(driver.pool, async (isStrict) => {
      if (!isStrict) return work(driver.pool);
      let result: Result | undefined;
      const inside = async (tx: Tx): Promise<void> => {
        const session = driver.session(tx);
        await session.execute(limitIdleTime(timeoutMs), []);
        result = await work(session);
      };
      await driver.transaction(inside, timeoutMs, "read committed");
      return result as Result;
    });
  };
  const executeAlone = (statement: Statement, parameters: Parameters, timeoutMs: number): Promise<number> =>
    alone(timeoutMs, (session) => execute(session, statement, parameters, timeoutMs));

  const namedTransaction = (owner: Owner | undefined, work: (tx: Tx) => Promise<void>, timeoutMs: number, level: IsolationLevel | undefined = usualLevel) => {
    if (dialect !== "mysql" || !owner || !driver.reserve) return driver.transaction(work, timeoutMs, level);
    return driver.reserve(async (session, transaction) => {
      const isNamed = await names.add(session, owner);
      try {
        if (!isNamed) await queries.remember(session, owner);
        await transaction(work, timeoutMs, level);
      } finally {
        if (isNamed) await names.remove(session, owner);
        await queries.forget(owner);
      }
    }, timeoutMs, level);
  };

  const claim = async (parameters: Parameters, timeoutMs: number, hasBacklog?: boolean): Promise<Row[]> => {
    if (driver.decode) return (await driver.pool.query(...bind(statements.claim, parameters))).map(driver.decode);
    const checkTime = deadline(timeoutMs);
    const steps = dialect === "mysql" ? statements.claim.split(";\n") : [hasBacklog ? statements.take : statements.claim];
    const own = `{${[...running].map(({ id }) => id)}}`;
    const last = asText(dialect, steps.pop() ?? "");
    const read = (session: Session): Promise<Row[]> => session.query(...bind(last, { ...parameters, own }));
    let rows: Row[] = [];
    if (steps.length === 0) {
      rows = await alone(timeoutMs, read).catch((error: unknown) => (mentions(error, TOOK_OWN) ? [] : Promise.reject(error)));
    } else {
      const inSteps = async (tx: Tx): Promise<void> => {
        const session = driver.session(tx);
        for (const step of steps) await session.execute(...bind(step, parameters));
        rows = await read(session);
        checkTime();
      };
      await namedTransaction(claimOwner(parameters), inSteps, timeoutMs);
    }
    // By position, since an application may have its driver rename columns.
    return rows.map((row) => Object.fromEntries(Object.values(row).map((value, index) => [COLUMNS[index], value])));
  };

  return {
    // The worker needs one connection more than its handlers.
    origin: driver.origin,
    maxConcurrency: driver.connections - 1,
    inSchema: (other) => fromDriver(driver, other, isolation),
    withIsolation: (level) => fromDriver(driver, schema, level),
    ...(dialect === "postgresql" && driver.listen && { listen: driver.listen }),
    claim(parameters, timeoutMs, hasBacklog?: boolean) {
      const claiming = claim(parameters, timeoutMs, hasBacklog);
      const release = ({ id, claim_token }: Row): Promise<number> =>
        executeAlone("release", { id: String(id), token: String(claim_token) }, timeoutMs);
      return inTime(claiming, timeoutMs, closeSilent).catch((error: unknown) => {
        // A claim that still waits for the pool cannot be withdrawn, and its messages would count as crashed.
        claiming.then((rows) => Promise.all(rows.map(release))).catch(() => {});
        throw withoutStatement(error);
      });
    },
    execute: (statement, parameters, timeoutMs) => inTime(executeAlone(statement, parameters, timeoutMs), timeoutMs, closeSilent),
    evict: (parameters, timeoutMs) => inTime(alone(timeoutMs, (session) => evict(session, statements, parameters)), timeoutMs, closeSilent),
    async isGone(parameters, timeoutMs) {
      const asking = alone(timeoutMs, (session) => session.query(...bind(statements.gone, parameters)));
      return (await inTime(asking, timeoutMs, closeSilent)).length > 0;
    },

    transaction(work, cancelled, timeoutMs, claimed) {
      const ending = new AbortController();
      const signal = AbortSignal.any([cancelled, ending.signal]);
      const limit = <Result>(statement: Promise<Result>): Promise<Result> => inTime(statement, 2 * timeoutMs, () => ending.abort(new Error(BUSY)));
      const giveUp = (): void => {
        ending.abort(new Error(SILENT));
        closeSilent();
      };
      // The driver's own statements, which begin and end the transaction, have a deadline too.
      let stopDeadline = startDeadline(timeoutMs, giveUp);
      let hasEnded = false;
      let working: Promise<void> | undefined;
      const run = (tx: Tx): Promise<void> => {
        stopDeadline();
        const plain = driver.session(tx);
        const session: Session = { ...plain, query: (...given) => limit(plain.query(...given)), execute: (...given) => limit(plain.execute(...given)) };
        // This may wait for a lock as long as it must, if the server shows its session after each lease.
        const complete = async (parameters: Parameters): Promise<number> => {
          const completing = execute(plain, "complete", parameters, timeoutMs);
          while (!(await endsWithin(completing, timeoutMs))) {
            if (claimed && (await inTime(queries.hasSession(claimed), timeoutMs / 2).catch(() => false))) continue;
            giveUp();
            throw new Error(SILENT);
          }
          return completing;
        };
        const inside = (gate: Gate, checked: typeof complete): Promise<void> =>
          refuseStrayWrites(driver.sharedPool?.(), () => work(driver.gate?.(tx, gate) ?? tx, checked));
        working = guard(session, signal, claimed, inside, complete);
        return working.finally(() => {
          if (claimed) running.delete(claimed);
          if (!hasEnded) stopDeadline = startDeadline(timeoutMs, giveUp);
        });
      };
      const transact = async (): Promise<void> => {
        try {
          await namedTransaction(claimed, run, timeoutMs, isolation);
        } finally {
          hasEnded = true;
          stopDeadline();
          if (claimed) claimed.isNamed = false;
          // Knex returns as soon as a handler commits, and a failed rollback would hide the handler's error.
          await working;
        }
      };
      if (!claimed) return untilEnded(transact(), signal);
      running.add(claimed);
      return untilEnded(transact(), signal, (closes) => queries.cancel(claimed, timeoutMs, closes)).finally(() => running.delete(claimed));
    },
  };
}

/** Knex and Drizzle put the long text of a claim in front of the reason, which the log would then cut off. */
function withoutStatement(error: unknown): unknown {
  if (!(error instanceof Error) || !error.message.includes("lease_expires_at")) return error;
  return error.cause ?? Object.assign(error, { message: error.message.replace(/^.* - /s, "") });
}

const SILENT = "the database did not respond in time";
const BUSY = "tx: the connection does not respond: close each cursor and stream before your handler returns, and check the database";

/**
 * A claim of PostgreSQL that waits in the pool while a handler blocks the process would afterwards take over that handler's message.
 * This condition then fails, which undoes the claim without the round trips of a transaction.
 */
const NOT_OWN = "CAST(CASE WHEN id = ANY (CAST(CAST(:own AS text) AS uuid[])) THEN 'queuebox withdraws its late claim of ' || id END AS integer) IS NULL";
const TOOK_OWN = /withdraws its late claim of \w/;

export const COLUMNS = [
  "id",
  "source",
  "idempotency_key",
  "aggregate_id",
  "event_type",
  "payload",
  "headers",
  "correlation_id",
  "trace_parent",
  "created_at",
  "attempt",
  "crashes",
  "claim_token",
];

/** Makes a claim return `COLUMNS` as text, which no driver parses. */
function asText(dialect: Dialect, claim: string): string {
  const list = (time: string, text: (column: string) => string): string =>
    COLUMNS.map((column) => `${column === "created_at" ? time : text(column)} AS ${column}`).join(", ");
  if (dialect === "postgresql") {
    const time = `to_char(created_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')`;
    return `WITH claimed AS (${claim}) SELECT ${list(time, (column) => `CAST(${column} AS text)`)} FROM claimed WHERE ${NOT_OWN}`;
  }
  const time = "DATE_FORMAT(created_at, '%Y-%m-%dT%H:%i:%s.%fZ')";
  return `SELECT ${list(time, (column) => `CONVERT(${column} USING utf8mb4)`)} FROM (${claim}) claimed`;
}
