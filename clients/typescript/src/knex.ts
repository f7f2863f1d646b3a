import type { EventEmitter } from "node:events";
import type { Writable } from "node:stream";

import type { InboxDatabase } from "./database.js";
import { fromDriver } from "./driver.js";
import type { Gate } from "./gate.js";
import type { IsolationLevel } from "./isolation.js";
import { listenBesideKnex } from "./listen.js";
import { dialectOf, property, rawSession, type Session, type Value } from "./session.js";
import { endStream, ignore } from "./streams.js";

/** What Knex can do, in a transaction too. */
export interface KnexClient {
  client: unknown;
  raw(sql: string, values: Value[]): PromiseLike<unknown>;
}

interface KnexPool<Tx> extends KnexClient {
  transaction(work: (tx: Tx) => Promise<void>, config?: { isolationLevel?: IsolationLevel; connection?: unknown }): Promise<unknown>;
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
  const config = (isolationLevel?: IsolationLevel): object => (isolationLevel ? { isolationLevel } : {});
  return fromDriver<Tx>({
    origin: knex,
    connections: Number(property(knex.client, "pool", "max") ?? 10),
    pool,
    innerPool: () => property(knex.client, "pool"),
    sharedPool: () => knex.client,
    listen: listenBesideKnex(knex.client),
    session: knexSession,
    transaction: (work, _, level) => knex.transaction(work, config(level)),
    async reserve(work) {
      const client = knex.client as KnexConnections;
      const connection = await client.acquireConnection();
      try {
        const session = rawSession(pool.dialect, (sql, values) => (knex.raw(sql, values) as KnexQuery).connection(connection));
        await work(session, (inside, _, level) => knex.transaction(inside, { ...config(level), connection }));
      } finally {
        await client.releaseConnection(connection);
      }
    },
    gate: gateKnex,
  });
}

interface StreamingConnection {
  query(...given: unknown[]): EventEmitter;
}

/** Each transaction has a client of its own. These methods are part of Knex's type `Client`. */
interface TransactionClient {
  transaction(work: (inner: KnexClient) => unknown, ...rest: unknown[]): unknown;
  stream(connection: StreamingConnection, query: unknown, stream: Writable, options: unknown): Promise<unknown>;
}

/** Ends streams with the handler. Knex itself refuses later queries. */
function gateKnex<Tx extends KnexClient>(tx: Tx, gate: Gate): Tx {
  const client = tx.client as TransactionClient;
  // The transaction's own `stream` would refuse a stand-in for its connection.
  const { transaction, stream } = Object.getPrototypeOf(client) as TransactionClient;
  client.transaction = (work, ...rest) =>
    gate.isOpen ? transaction.call(client, (inner) => work(gateKnex(inner, gate)), ...rest) : Promise.reject(gate.refusal());
  client.stream = (connection, query, output, options) =>
    new Promise((resolve, reject) => {
      const end = (error: Error): void => {
        endStream(output.on("error", ignore), error);
        reject(error);
      };
      const isOpen = gate.isOpen && !(tx as Tx & { isCompleted(): boolean }).isCompleted();
      if (isOpen) stream.call(client, watched(connection, gate), query, output, options).then(resolve, reject);
      else end(gate.refusal());
      gate.afterHandler(end);
    });
  return tx;
}

function watched(connection: StreamingConnection, gate: Gate): StreamingConnection {
  const query: StreamingConnection["query"] = (...given) => {
    // A query of mysql2 may still fail when its stream has stopped listening.
    const sent = connection.query(...given).on("error", ignore);
    // A stream of pg that waits for its turn would open even after it was destroyed.
    gate.afterHandler((error) => Object.assign(sent, { submit: () => error }));
    return sent;
  };
  return { ...connection, query };
}

export function knexSession(knex: KnexClient): Session {
  return rawSession(dialectOf("Knex", property(knex.client, "dialect")), (sql, values) => knex.raw(sql, values));
}
