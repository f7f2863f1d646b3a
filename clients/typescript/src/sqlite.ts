import type { InboxDatabase, Parameters } from "./database.js";
import { gateConnection } from "./gate.js";
import { guard } from "./guard.js";
import type { Row, Session } from "./session.js";
import { statementsFor } from "./statements.js";

/** What a `DatabaseSync` of `node:sqlite` can do. */
export interface SqliteDatabase {
  exec(sql: string): unknown;
  prepare(sql: string): {
    all(...parameters: any[]): unknown[];
    get(...parameters: any[]): unknown;
    run(...parameters: any[]): { changes: number | bigint };
  };
}

/**
 * The inbox in a SQLite file, through `node:sqlite`. The connection must be the worker's own: whatever else used it while a
 * handler waits would be part of the handler's transaction.
 */
export function fromSqlite<Database extends SqliteDatabase>(database: Database): InboxDatabase<Database> {
  return { ...inbox(database), origin: database };
}

export function sqliteSession(database: SqliteDatabase): Session {
  return {
    dialect: "sqlite",
    query: async (sql, values) => database.prepare(sql).all(...values) as Row[],
    execute: async (sql, values) => Number(database.prepare(sql).run(...values).changes),
  };
}

function inbox<Database extends SqliteDatabase>(database: Database, schema?: string): InboxDatabase<Database> {
  const statements = statementsFor("sqlite", schema);
  const run = (sql: string, parameters: object) => Number(database.prepare(sql).run(parameters).changes);
  return {
    maxConcurrency: 1,
    inSchema: (other) => inbox(database, other),
    // Its transactions are always serializable.
    withIsolation: () => inbox(database, schema),
    claim: async (parameters) => database.prepare(statements.claim).all(parameters) as Record<string, unknown>[],
    execute: async (statement, parameters) => run(statements[statement], parameters),
    // A file has no sessions that could outlive their process.
    evict: async () => [],
    isGone: async () => false,

    async transaction(work, signal) {
      // Nobody else can write until it ends, so nobody can take over the message either.
      database.exec("BEGIN IMMEDIATE");
      try {
        const complete = async (parameters: Parameters): Promise<number> => run(statements.complete, parameters);
        await guard(sqliteSession(database), signal, undefined, (gate, checked) => work(gateConnection(database, gate), checked), complete);
        signal.throwIfAborted();
        database.exec("COMMIT");
      } catch (error) {
        try {
          database.exec("ROLLBACK");
        } catch {
          // The transaction has ended already, and `error` says why.
        }
        throw error;
      }
    },
  };
}
