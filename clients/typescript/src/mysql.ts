import { endInServer, untilEnded } from "./cancel.js";
import type { InboxDatabase, Parameters, Statement } from "./database.js";
import { type Gate, gateConnection } from "./gate.js";
import { guard } from "./guard.js";
import type { IsolationLevel } from "./isolation.js";
import { claimOwner, evict, MysqlNames, type Owner } from "./names.js";
import { type Row, rawSession, type Session } from "./session.js";
import { closeIdle, destroySocket } from "./silence.js";
import { bind, change, statementsFor } from "./statements.js";
import { refuseStrayWrites } from "./strays.js";
import { deadline, inTime } from "./timeout.js";

/** What a connection of `mysql2/promise` can do. */
export interface MysqlConnection {
  query(sql: string, values?: any): Promise<[any, any]>;
  execute(sql: string, values?: any): Promise<[any, any]>;
}

interface MysqlPoolConnection extends MysqlConnection {
  query(query: any): Promise<[any, any]>;
  release(): void;
  destroy(): void;
  connection?: any;
}

interface MysqlPool<Connection> {
  pool?: any;
  getConnection(): Promise<Connection>;
}

/** The inbox in MySQL or MariaDB, through a pool of `mysql2/promise`. */
export function fromMysql<Connection extends MysqlPoolConnection>(pool: MysqlPool<Connection>): InboxDatabase<Connection> {
  return { ...inbox(pool), origin: pool };
}

function inbox<Connection extends MysqlPoolConnection>(pool: MysqlPool<Connection>, schema?: string, isolation?: IsolationLevel): InboxDatabase<Connection> {
  const statements = statementsFor("mysql", schema);
  const names = new MysqlNames(statements);
  const execute = (session: Session, statement: Statement, parameters: Parameters, timeoutMs: number): Promise<number> =>
    change((name, given) => session.execute(...bind(statements[name], given)), statement, parameters, timeoutMs);

  const inPool = async <Result>(work: (session: Session) => Promise<Result>, timeoutMs: number): Promise<Result> => {
    const connection = await pool.getConnection();
    try {
      const result = await work(sessionOf(pool, connection, timeoutMs));
      connection.release();
      return result;
    } catch (error) {
      // After a timeout it would still wait for the response.
      connection.destroy();
      throw error;
    }
  };

  const transaction = async <Result>(
    work: (session: Session, connection: Connection) => Promise<Result>,
    timeoutMs: number,
    owner?: Owner,
    signal?: AbortSignal,
    level: IsolationLevel = "read committed",
  ): Promise<Result> => {
    const connection = await pool.getConnection();
    const kill = `KILL ${connection.connection?.threadId}`;
    let isOpen = true;
    const close = (isBroken: boolean) => {
      // `destroy` of the connection would wait for the query that is running. The pool replaces it when its socket is gone.
      if (isOpen && isBroken) (connection.connection?.stream ?? connection).destroy();
      else if (isOpen) connection.release();
      isOpen = false;
    };
    const cancel = () => close(true);
    signal?.addEventListener("abort", cancel);
    const session = sessionOf(pool, connection, timeoutMs);
    const run = (sql: string) => session.execute(sql, []);
    const isNamed = owner && (await names.add(session, owner));
    const end = async (sql: string): Promise<void> => {
      await run(sql);
      close(isNamed ? !(await names.remove(session, owner)) : false);
    };
    try {
      signal?.throwIfAborted();
      // With its default isolation, MariaDB refuses to change a row whose lease was renewed after the transaction began.
      await run(`SET TRANSACTION ISOLATION LEVEL ${level.toUpperCase()}`);
      await run("BEGIN");
      const result = await work(session, connection);
      await end("COMMIT");
      return result;
    } catch (error) {
      if (isOpen) await end("ROLLBACK").catch(cancel);
      else await endInServer(owner, () => inPool((other) => other.execute(kill, []), timeoutMs));
      throw error;
    } finally {
      signal?.removeEventListener("abort", cancel);
    }
  };
  return {
    // The worker needs one connection more than its handlers.
    maxConcurrency: (pool.pool?.config?.connectionLimit ?? 10) - 1,
    inSchema: (other) => inbox(pool, other, isolation),
    withIsolation: (level) => inbox(pool, schema, level),
    claim(parameters, timeoutMs) {
      const checkTime = deadline(timeoutMs);
      const claim = async (session: Session): Promise<Row[]> => {
        let rows: Row[] = [];
        for (const sql of statements.claim.split(";\n")) rows = await session.query(...bind(sql, parameters));
        checkTime();
        // The column has no zone.
        return rows.map((row) => ({ ...row, created_at: `${String(row.created_at).replace(" ", "T")}Z` }));
      };
      return transaction(claim, timeoutMs, claimOwner(parameters));
    },
    execute: (statement, parameters, timeoutMs) => inPool((session) => execute(session, statement, parameters, timeoutMs), timeoutMs),
    evict: (parameters, timeoutMs) => inPool((session) => evict(session, statements, parameters), timeoutMs),
    isGone: async (parameters, timeoutMs) => (await inPool((session) => session.query(...bind(statements.gone, parameters)), timeoutMs)).length > 0,
    transaction(work, signal, timeoutMs, claim) {
      const guarded = (session: Session, connection: Connection): Promise<void> => {
        const complete = (parameters: Parameters): Promise<number> => execute(session, "complete", parameters, timeoutMs);
        const inside = (gate: Gate, checked: typeof complete): Promise<void> => refuseStrayWrites(pool, () => work(gateConnection(connection, gate), checked));
        return guard(session, signal, claim, inside, complete);
      };
      return untilEnded(transaction(guarded, timeoutMs, claim, signal, isolation), signal);
    },
  };
}

/** Values as the server writes them, whatever the application has set. MySQL marks JSON as binary, although it is UTF-8. */
const typeCast = (field: { type: string; string(encoding?: string): string | null }) =>
  field.type === "JSON" ? field.string("utf8") : field.string();

function sessionOf(pool: object, connection: MysqlPoolConnection, timeoutMs: number): Session {
  const onSilence = (): void => {
    destroySocket(connection);
    closeIdle(pool);
  };
  // The driver's own timer outlives a lost connection, and would keep the process from exiting.
  return rawSession("mysql", (sql, values) => inTime(connection.query({ sql, values, typeCast }), timeoutMs, onSilence));
}
