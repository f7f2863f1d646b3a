import { endInServer } from "./cancel.js";
import type { InboxDatabase, Parameters } from "./database.js";
import { guard } from "./guard.js";
import { rawSession } from "./session.js";
import { statementsFor } from "./statements.js";
import { untilTimeout } from "./timeout.js";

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
  return inbox(pool);
}

function inbox<Connection extends MysqlPoolConnection>(pool: MysqlPool<Connection>, schema?: string): InboxDatabase<Connection> {
  const statements = statementsFor("mysql", schema);
  const change = async (connection: Connection, sql: string, parameters: Parameters, timeoutMs: number): Promise<number> =>
    (await connection.query(query(sql, parameters, timeoutMs)))[0].affectedRows;

  const transaction = async <Result>(
    work: (connection: Connection) => Promise<Result>,
    timeoutMs: number,
    signal?: AbortSignal,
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
    // The handler can write nothing more.
    const cancel = () => close(true);
    signal?.addEventListener("abort", cancel);
    const run = (sql: string) => connection.query({ sql, timeout: timeoutMs });
    try {
      signal?.throwIfAborted();
      // With its default isolation, MariaDB refuses to change a row whose lease was renewed after the transaction began.
      await run("SET TRANSACTION ISOLATION LEVEL READ COMMITTED");
      await run("BEGIN");
      const result = await work(connection);
      await run("COMMIT");
      close(false);
      return result;
    } catch (error) {
      if (isOpen) await run("ROLLBACK").then(() => close(false), cancel);
      else await endInServer(signal, () => transaction((other) => other.query({ sql: kill, timeout: timeoutMs }), timeoutMs));
      throw error;
    } finally {
      signal?.removeEventListener("abort", cancel);
    }
  };
  return {
    // The worker needs one connection more than its handlers.
    maxConcurrency: (pool.pool?.config?.connectionLimit ?? 10) - 1,
    inSchema: (other) => inbox(pool, other),
    claim: (parameters, timeoutMs) =>
      transaction(async (connection) => {
        let rows: any;
        for (const sql of statements.claim.split(";\n")) [rows] = await connection.query(query(sql, parameters, timeoutMs));
        // The column has no zone.
        return rows.map((row: any) => ({ ...row, created_at: `${row.created_at.replace(" ", "T")}Z` }));
      }, timeoutMs),
    execute: async (statement, parameters, timeoutMs) => {
      const connection = await pool.getConnection();
      try {
        const changed = await change(connection, statements[statement], parameters, timeoutMs);
        connection.release();
        return changed;
      } catch (error) {
        // After a timeout it would still wait for the response.
        connection.destroy();
        throw error;
      }
    },
    transaction: (work, signal, timeoutMs) =>
      transaction(
        (connection) =>
          guard(
            rawSession("mysql", (sql) => connection.query({ sql, timeout: timeoutMs })),
            signal,
            (checked) => untilTimeout(work(connection, checked), signal),
            (parameters: Parameters) => change(connection, statements.complete, parameters, timeoutMs),
          ),
        timeoutMs,
        signal,
      ),
  };
}

/** Values as the server writes them, whatever the application has set. MySQL marks JSON as binary, although it is UTF-8. */
const typeCast = (field: { type: string; string(encoding?: string): string | null }) =>
  field.type === "JSON" ? field.string("utf8") : field.string();

function query(sql: string, parameters: Parameters, timeout: number) {
  const values: (string | number)[] = [];
  const text = sql.replace(/:([a-z_]+)/g, (_, name) => {
    values.push(parameters[name]!);
    return "?";
  });
  return { sql: text, values, typeCast, timeout };
}
