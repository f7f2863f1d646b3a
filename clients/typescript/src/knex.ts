import type { InboxDatabase } from "./database.js";
import { fromDriver } from "./driver.js";
import { listenBesideKnex } from "./listen.js";
import { dialectOf, property, rawSession, type Session, type Value } from "./session.js";

/** What Knex can do, in a transaction too. */
export interface KnexClient {
  client: unknown;
  raw(sql: string, values: Value[]): PromiseLike<unknown>;
}

interface KnexPool<Tx> extends KnexClient {
  transaction(work: (tx: Tx) => Promise<void>, config?: { isolationLevel?: "read committed"; connection?: unknown }): Promise<unknown>;
}

interface KnexConnections {
  acquireConnection(): Promise<unknown>;
  releaseConnection(connection: unknown): Promise<unknown>;
}

interface KnexQuery extends PromiseLike<unknown> {
  connection(connection: unknown): PromiseLike<unknown>;
}

/** The inbox in PostgreSQL, MySQL or MariaDB, through Knex. */
export function fromKnex<Tx extends KnexClient>(knex: KnexPool<Tx>): InboxDatabase<Tx> {
  const pool = knexSession(knex);
  const config = pool.dialect === "mysql" ? ({ isolationLevel: "read committed" } as const) : {};
  return fromDriver<Tx>({
    connections: Number(property(knex.client, "pool", "max") ?? 10),
    pool,
    listen: listenBesideKnex(knex.client),
    session: knexSession,
    transaction: (work) => knex.transaction(work, config),
    async reserve(work) {
      const client = knex.client as KnexConnections;
      const connection = await client.acquireConnection();
      try {
        const session = rawSession(pool.dialect, (sql, values) => (knex.raw(sql, values) as KnexQuery).connection(connection));
        await work(session, (inside) => knex.transaction(inside, { ...config, connection }));
      } finally {
        await client.releaseConnection(connection);
      }
    },
  });
}

export function knexSession(knex: KnexClient): Session {
  return rawSession(dialectOf("Knex", property(knex.client, "dialect")), (sql, values) => knex.raw(sql, values));
}
