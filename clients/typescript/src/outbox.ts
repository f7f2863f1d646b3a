import { randomUUID } from "node:crypto";

import { type DrizzleDatabase, drizzleDialect, drizzlePoolSize, drizzleSession } from "./drizzle.js";
import { type KnexClient, knexSession } from "./knex.js";
import { type MssqlTransaction, mssqlSession } from "./mssql.js";
import type { MysqlConnection } from "./mysql.js";
import type { PgClient } from "./pg.js";
import { type PostgresSql, postgresSession } from "./postgres.js";
import { type PrismaClient, prismaSession } from "./prisma.js";
import { type Dialect, numberParameters, property, type Session, type Value } from "./session.js";
import { type SqliteDatabase, sqliteSession } from "./sqlite.js";
import { tableName } from "./statements.js";

/** A message for the outbox. */
export interface OutboxMessage {
  /** What happened, up to 255 characters. Routes match it. */
  topic: string;
  /** Anything that can be written as JSON. */
  payload: unknown;
  /** Messages with the same key are delivered in order. */
  key?: string;
  headers?: Record<string, string>;
  /** Deliver not before this time. */
  scheduledAt?: Date;
  /** Give up after this number of failed attempts. */
  maxAttempts?: number;
  /** A UUID that receivers get as `X-Message-Id`. Default a new one. */
  id?: string;
  /** W3C trace context. */
  traceParent?: string;
  /** The schema of the outbox; on MySQL its database. Default: that of the connection. */
  schema?: string;
}

/** A message whose payload is sent unchanged. */
export interface BinaryOutboxMessage extends Omit<OutboxMessage, "payload"> {
  payloadBytes: Uint8Array;
  /** Such as `application/x-protobuf`. */
  contentType: string;
}

/** A message without a payload, which deletes its key from a compacted Kafka topic. */
export interface OutboxTombstone extends Omit<OutboxMessage, "payload"> {
  tombstone: true;
}

type AnyMessage = OutboxMessage | BinaryOutboxMessage | OutboxTombstone;

/** An open transaction of `pg`, postgres.js, `mysql2/promise`, `node:sqlite`, `mssql`, Prisma, Drizzle or Knex. */
export type OutboxTransaction =
  | PgClient
  | PostgresSql
  | MysqlConnection
  | SqliteDatabase
  | MssqlTransaction
  | PrismaClient
  | DrizzleDatabase
  | KnexClient;

/** Writes a message to the outbox in your open transaction and returns its id. QueueBox delivers it after you have committed. */
export async function publish(tx: OutboxTransaction, message: AnyMessage): Promise<string> {
  const { dialect, execute, needsCasts } = writerOf(tx);
  if (!message.topic) throw new TypeError("topic: required");
  const content = contentOf(message);
  // An application may only insert, so it cannot ask the database for the id.
  const id = message.id ?? newId();
  // SQLite compares times as text, with six decimals.
  const time = message.scheduledAt?.toISOString().replace("Z", "000Z");
  const hasZone = dialect === "postgresql" || dialect === "sqlite";
  const columns = Object.entries({
    id,
    topic: message.topic,
    ...content,
    key: message.key,
    headers: message.headers && JSON.stringify(message.headers),
    scheduled_at: hasZone ? time : time?.replace("T", " ").replace("Z", ""),
    max_attempts: message.maxAttempts,
    trace_parent: message.traceParent,
  }).filter((column): column is [string, Value] => column[1] !== undefined);
  const places = columns.map(([name]) => {
    if (name === "payload_bytes") return FROM_HEX[dialect];
    return needsCasts && TYPES[name] ? `CAST(CAST(? AS text) AS ${TYPES[name]})` : "?";
  });
  // The column "key" has a name that MySQL and SQL Server reserve.
  const names = columns.map(([name]) => (dialect === "mysql" ? `\`${name}\`` : dialect === "sqlserver" ? `[${name}]` : name));
  const sql = `INSERT INTO ${tableName(dialect, message.schema, "outbox")} (${names}) VALUES (${places})`;
  await execute(sql, columns.map(([, value]) => value));
  return id;
}

/** The columns of the payload. Only messages that need the newer ones name them. */
function contentOf(message: AnyMessage): Record<string, string | undefined> {
  const given: Partial<OutboxMessage & BinaryOutboxMessage & OutboxTombstone> = message;
  const { payload, payloadBytes, contentType, tombstone } = given;
  if (payloadBytes === undefined && !tombstone) {
    const text = JSON.stringify(payload);
    if (text === undefined) throw new TypeError("payload: required, and must be writable as JSON");
    return { payload: text };
  }
  if (payload !== undefined || (tombstone && payloadBytes !== undefined)) {
    throw new TypeError("payload: set only one of payload, payloadBytes and tombstone");
  }
  if (tombstone) return { payload: "null", payload_bytes: "" };
  if (!(payloadBytes instanceof Uint8Array)) throw new TypeError("payloadBytes: must be a Uint8Array");
  if (!contentType) throw new TypeError("contentType: required with payloadBytes");
  return { payload: "null", payload_bytes: Buffer.from(payloadBytes).toString("hex"), content_type: contentType };
}

/** Bytes travel as hex: drivers differ in the type that they want for them, and some take an empty value for NULL. */
const FROM_HEX: Record<Dialect, string> = {
  postgresql: "decode(CAST(? AS text), 'hex')",
  mysql: "UNHEX(?)",
  sqlite: "unhex(?)",
  sqlserver: "CONVERT(VARBINARY(MAX), CONVERT(VARCHAR(MAX), ?), 2)",
};

/** The types on PostgreSQL. A driver that knows that a parameter is JSON would encode its text once more. */
const TYPES: Record<string, string> = { id: "uuid", payload: "jsonb", headers: "jsonb", scheduled_at: "timestamptz" };

interface Writer {
  dialect: Dialect;
  execute(sql: string, values: Value[]): Promise<unknown>;
  needsCasts?: boolean;
}

/** Tells the packages apart. Those that also have a `query` or an `execute` come first. */
function writerOf(tx: OutboxTransaction): Writer {
  const has = (name: string) => typeof property(tx, name) === "function";
  const unless = (isPool: boolean, writer: Writer): Writer => {
    if (isPool) throw new TypeError("tx: a pool has no transaction: pass the connection that began yours");
    return writer;
  };
  const casting = (session: Session): Writer => ({ ...session, needsCasts: session.dialect === "postgresql" });
  if (has("$executeRawUnsafe")) return unless(has("$connect"), casting(prismaSession(tx as PrismaClient)));
  if (has("unsafe")) return unless(has("listen"), casting(postgresSession(tx as PostgresSql)));
  if (has("raw") && has("queryBuilder")) return unless(!property(tx, "isTransaction"), casting(knexSession(tx as KnexClient)));
  if (drizzleDialect(tx)) {
    const database = tx as DrizzleDatabase;
    return unless(drizzlePoolSize(database) !== undefined, casting(drizzleSession(database)));
  }
  if (has("request")) return unless(!has("commit"), mssqlSession(tx as MssqlTransaction));
  if (has("prepare") && !has("execute")) return sqliteSession(tx as SqliteDatabase);
  if (has("query")) {
    const dialect = has("execute") ? "mysql" : "postgresql";
    const execute = (sql: string, values: Value[]) => (tx as PgClient).query(numberParameters(dialect, sql), values);
    return unless("idleCount" in tx || "getConnection" in tx, { dialect, execute });
  }
  throw new TypeError("tx: must be a transaction of pg, postgres.js, mysql2/promise, node:sqlite, mssql, Prisma, Drizzle or Knex");
}

/** A UUID of version 7. It begins with the time, so that new messages are neighbours in the primary key. */
function newId(): string {
  const time = Date.now().toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
}
