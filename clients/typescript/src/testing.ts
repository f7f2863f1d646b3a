import { randomUUID } from "node:crypto";

import { refuseUnknown } from "./fields.js";
import { toJson } from "./json.js";
import { parseJson } from "./numbers.js";
import { type OutboxTransaction, TOMBSTONE, type Writer, writerOf } from "./outbox.js";
import type { Row } from "./session.js";
import { tableName } from "./statements.js";
import tables from "./testing.sql.js";

/** A message as a Source would store it. */
export interface ReceivedMessage {
  source: string;
  payload: unknown;
  /** Default a new one. */
  idempotencyKey?: string;
  aggregateId?: string;
  eventType?: string;
  headers?: Record<string, string>;
}

/** The content of a message in the outbox. It has only the fields that were set. */
export interface PublishedMessage {
  topic: string;
  key?: string;
  payload?: unknown;
  headers?: Record<string, string>;
  payloadBytes?: Uint8Array;
  contentType?: string;
  tombstone?: true;
}

/** Inbox and outbox for the tests of your application, without QueueBox itself. Use it only on a test database. */
export class TestTables {
  readonly #session: Writer;
  readonly #schema: string | undefined;

  /** Takes a pool, or anything that `publish` takes. */
  constructor(database: OutboxTransaction, schema?: string) {
    this.#session = writerOf(database, { takesPool: true });
    this.#schema = schema;
    if (this.#session.dialect === "sqlserver") throw new TypeError("database: must be PostgreSQL, MySQL, MariaDB or SQLite");
    if (this.#session.dialect === "sqlite" && schema) throw new TypeError("schema: not supported for tests on SQLite: remove it");
  }

  /** Creates the schema and the tables, unless they exist. On MySQL that commits an open transaction. */
  async create(): Promise<void> {
    const { dialect, execute } = this.#session;
    if (this.#schema) await execute(`CREATE SCHEMA IF NOT EXISTS ${this.#qualify("inbox").split(".")[0]}`, []);
    for (const sql of tables[dialect as keyof typeof tables].split(";\n")) await execute(this.#qualify(sql), []);
  }

  /** Deletes all messages of inbox and outbox. */
  async clear(): Promise<void> {
    for (const table of ["inbox", "outbox"]) await this.#session.execute(this.#qualify(`DELETE FROM ${table}`), []);
  }

  /** Inserts a message. The worker's `handleDue` then runs your handler. */
  async receive(message: ReceivedMessage): Promise<void> {
    refuseUnknown(message, ["source", "payload", "idempotencyKey", "aggregateId", "eventType", "headers"]);
    const { source, payload, idempotencyKey = randomUUID(), aggregateId = "", eventType = "", headers = {} } = message;
    const json = this.#session.dialect === "postgresql" ? "CAST(CAST(? AS text) AS jsonb)" : "?";
    const sql = `INSERT INTO inbox (consumption, source, idempotency_key, aggregate_id, event_type, payload, headers)
      VALUES ('pull', ?, ?, NULLIF(?, ''), NULLIF(?, ''), ${json}, ${json})`;
    await this.#session.execute(this.#qualify(sql), [source, idempotencyKey, aggregateId, eventType, toJson(payload), toJson(headers, "headers")]);
  }

  /** Lists the outbox in order. */
  async published(): Promise<PublishedMessage[]> {
    const { dialect, query } = this.#session;
    const hex = dialect === "postgresql" ? "encode(payload_bytes, 'hex')" : "CASE WHEN payload_bytes IS NOT NULL THEN hex(payload_bytes) END";
    const columns = ["topic", "o.key", "payload", "headers", hex, "content_type"].map(
      (column, index) => `CAST(${column} AS ${dialect === "mysql" ? "char" : "text"}) AS c${index}`,
    );
    return (await query(this.#qualify(`SELECT ${columns} FROM outbox o ORDER BY sequence`), [])).map(decode);
  }

  #qualify(sql: string): string {
    return sql.replace(/\b(inbox|outbox|outbox_sequence_seq)\b/g, (name) => tableName(this.#session.dialect, this.#schema, name));
  }
}

function decode(row: Row): PublishedMessage {
  const [topic, key, payload, headers, hex, contentType] = Object.values(row) as [string, string | null, string, string, string | null, string | null];
  const message = { topic, ...(key !== null && { key }), ...(headers !== "{}" && { headers: JSON.parse(headers) }) };
  if (hex === null) return { ...message, payload: parseJson(payload).value };
  if (!contentType || contentType === TOMBSTONE) return { ...message, tombstone: true };
  return { ...message, payloadBytes: new Uint8Array(Buffer.from(hex, "hex")), contentType };
}
