import { watchPgPool } from "./connections.js";
import type { InboxDatabase } from "./database.js";
import { fromDriver } from "./driver.js";
import { type Gate, gateConnection } from "./gate.js";
import type { IsolationLevel } from "./isolation.js";
import { listenBeside } from "./listen.js";
import { begin, gatePostgres, type PostgresPool, type PostgresSql, postgresPool } from "./postgres.js";
import { dialectOf, numberParameters, poolSize, property, rawSession, type Session } from "./session.js";

/** What a database of Drizzle can do, in a transaction too. */
export interface DrizzleDatabase {
  select: unknown;
  execute(query: never): PromiseLike<unknown>;
}

interface DrizzlePool<Tx> extends DrizzleDatabase {
  transaction(work: (tx: Tx) => Promise<void>, config?: { isolationLevel: IsolationLevel }): Promise<unknown>;
}

interface MysqlPool {
  getConnection(): Promise<{ release(): void }>;
}

/** The inbox in PostgreSQL, MySQL or MariaDB, through Drizzle on a pool of `pg`, postgres.js or `mysql2`. */
export function fromDrizzle<Tx extends DrizzleDatabase>(database: DrizzlePool<Tx>): InboxDatabase<Tx> {
  const pool = drizzleSession(database);
  const connections = drizzlePoolSize(database);
  if (connections === undefined) throw new TypeError("Drizzle: the worker needs a pool of pg, postgres.js or mysql2");
  if (pool.dialect === "postgresql") watchPgPool(property(database, "$client"));
  // Drizzle has no public way to refuse the calls of a transaction that has ended.
  if (!property(database, "session", "client")) throw new TypeError("Drizzle: unsupported version: use one that this package's README lists");
  const postgres = property(database, "$client") as PostgresPool<PostgresSql>;
  const beginning = "unsafe" in postgres ? withClient(database, { begin: begin.bind(null, postgres) }) : database;
  return fromDriver<Tx>({
    origin: postgres,
    connections,
    pool,
    ...("unsafe" in postgres ? postgresPool(postgres) : { innerPool: () => postgres }),
    sharedPool: () => postgres,
    listen: listenBeside(property(database, "$client")),
    session: (tx) => ({ ...drizzleSession(tx), hidesDeadlocks: pool.dialect === "mysql" }),
    transaction: (work, _, level) => beginning.transaction(work, level && { isolationLevel: level }),
    async reserve(work) {
      const connection = await (property(database, "session", "client") as MysqlPool).getConnection();
      try {
        const reserved = withClient(database, connection);
        await work(drizzleSession(reserved), (inside, _, level) => reserved.transaction(inside, level && { isolationLevel: level }));
      } finally {
        connection.release();
      }
    },
    gate: gateDrizzle,
  });
}

/** A copy of a database or transaction that sends its statements to another client. */
function withClient<Database extends object>(database: Database, client: object): Database {
  const copy = (of: unknown, changes: object) => Object.assign(Object.create(Object.getPrototypeOf(of)), of, changes);
  return copy(database, { session: copy(property(database, "session"), { client }) });
}

/** Queries that are built early and nested transactions keep the session, so the gate is at the session's client. */
function gateDrizzle<Tx extends object>(tx: Tx, gate: Gate): Tx {
  const client = property(tx, "session", "client") as object;
  const gated = withClient(tx, "unsafe" in client ? gatePostgres(client as PostgresSql, gate) : gateConnection(client, gate));
  const session = property(gated, "session");
  for (const relational of Object.values(property(tx, "query") ?? {})) Object.assign(relational as object, { session });
  return gated;
}

/** Undefined for a transaction and for a single connection. */
export function drizzlePoolSize(database: DrizzleDatabase): number | undefined {
  return poolSize(property(database, "$client"));
}

/** The name of Drizzle's dialect, or undefined for anything else. */
export function drizzleDialect(value: unknown): unknown {
  return property(value, "dialect", "constructor", Symbol.for("drizzle:entityKind"));
}

export function drizzleSession(database: DrizzleDatabase): Session {
  const dialect = dialectOf("Drizzle", drizzleDialect(database));
  return rawSession(dialect, (sql, params) => {
    // What Drizzle's `sql` makes, without this package depending on Drizzle.
    const query = { getSQL: () => ({ toQuery: () => ({ sql: numberParameters(dialect, sql), params }) }) };
    return database.execute(query as never);
  });
}
