import { randomUUID } from "node:crypto";

import { type DrizzleDatabase, drizzleDialect, drizzlePoolSize, drizzleSession } from "./drizzle.js";
import { refuseUnknown } from "./fields.js";
import { original } from "./gate.js";
import { toJson } from "./json.js";
import { type KnexClient, knexSession } from "./knex.js";
import { type KyselyDatabase, kyselySession } from "./kysely.js";
import { type MssqlTransaction, mssqlSession } from "./mssql.js";
import type { MysqlConnection } from "./mysql.js";
import { storableTraceParent } from "./opentelemetry.js";
import type { PgClient } from "./pg.js";
import { type PostgresSql, postgresSession } from "./postgres.js";
import { type PrismaClient, prismaSession } from "./prisma.js";
import { type Dialect, numberParameters, property, rawSession, type Session, type Value } from "./session.js";
import { type SqliteDatabase, sqliteSession } from "./sqlite.js";
import { tableName } from "./statements.js";

/** A message for the outbox. */
export interface OutboxMessage {
  /** What happened, up to 255 characters. Routes match it. */
  topic: string;
  /** Anything that can be written as JSON, or a `JsonText`. */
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
  /** W3C trace context. Default: the current span of OpenTelemetry. */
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

/** The `content_type` of a tombstone. */
export const TOMBSTONE = "tombstone";

type WithAnyKey<Message> = Omit<Message, "key"> & { key?: string | number | bigint };
type AnyMessage = WithAnyKey<OutboxMessage> | WithAnyKey<BinaryOutboxMessage> | WithAnyKey<OutboxTombstone>;

const CONTENT = ["payload", "payloadBytes", "contentType", "tombstone"];
const FIELDS = ["topic", ...CONTENT, "key", "headers", "scheduledAt", "maxAttempts", "id", "traceParent", "schema"];

/** An open transaction of `pg`, postgres.js, `mysql2/promise`, `node:sqlite`, `mssql`, Prisma, Drizzle, Knex or Kysely. */
export type OutboxTransaction =
  | PgClient
  | PostgresSql
  | MysqlConnection
  | SqliteDatabase
  | MssqlTransaction
  | PrismaClient
  | DrizzleDatabase
  | KnexClient
  | KyselyDatabase;

/** Writes a message to the outbox in your open transaction and returns its id. QueueBox delivers it after you have committed. */
export async function publish(tx: OutboxTransaction, message: AnyMessage): Promise<string> {
  const writer = writerOf(tx);
  const { dialect, execute, needsCasts } = writer;
  refuseUnknown(message, FIELDS);
  if (!message.topic) throw new TypeError("topic: required");
  if (typeof message.topic !== "string") throw new TypeError("topic: must be a string");
  const content = contentOf(message);
  const pending = storableTraceParent(original(tx), writer, message.schema);
  const current = pending && (await pending);
  // An application may only insert, so it cannot ask the database for the id.
  const id = message.id ?? newId();
  // SQLite compares times as text, with six decimals.
  const time = message.scheduledAt?.toISOString().replace("Z", "000Z");
  const hasZone = dialect === "postgresql" || dialect === "sqlite";
  const columns = Object.entries({
    id,
    topic: message.topic,
    ...content,
    key: keyOf(message),
    headers: message.headers && toJson(message.headers, "headers"),
    scheduled_at: hasZone ? time : time?.replace("T", " ").replace("Z", ""),
    max_attempts: message.maxAttempts,
    trace_parent: message.traceParent ?? current,
  }).filter((column): column is [string, Value] => column[1] !== undefined);
  // On MySQL, text beyond ASCII would depend on the connection's character set.
  const isEncoded = (value: Value): value is string => dialect === "mysql" && typeof value === "string" && /\P{ASCII}/u.test(value);
  const places = columns.map(([name, value]) => {
    if (isEncoded(value)) return "CONVERT(FROM_BASE64(?) USING utf8mb4)";
    if (name === "payload_bytes") return FROM_HEX[dialect];
    return needsCasts && TYPES[name] ? `CAST(CAST(? AS text) AS ${TYPES[name]})` : "?";
  });
  // The column "key" has a name that MySQL and SQL Server reserve.
  const names = columns.map(([name]) => (dialect === "mysql" ? `\`${name}\`` : dialect === "sqlserver" ? `[${name}]` : name));
  const sql = `INSERT INTO ${tableName(dialect, message.schema, "outbox")} (${names}) VALUES (${places})`;
  await execute(sql, columns.map(([, value]) => (isEncoded(value) ? Buffer.from(value).toString("base64") : value)));
  return id;
}

/** A driver would write any object, such as a promise, as a text that the keys of other messages have too. */
function keyOf({ key }: AnyMessage): string | undefined {
  if (key === undefined || key === null) return undefined;
  if (typeof key === "string" || typeof key === "bigint" || Number.isFinite(key)) return String(key);
  throw new TypeError("key: must be a string, a finite number or a bigint");
}

/** The columns of the payload. Only messages that need the newer ones name them. */
function contentOf(message: AnyMessage): Record<string, string | undefined> {
  const given: Partial<WithAnyKey<OutboxMessage & BinaryOutboxMessage & OutboxTombstone>> = message;
  const { payload, payloadBytes, contentType, tombstone } = given;
  if (payloadBytes === undefined && !tombstone) return { payload: toJson(payload) };
  if (payload !== undefined || (tombstone && payloadBytes !== undefined)) {
    throw new TypeError("payload: set only one of payload, payloadBytes and tombstone");
  }
  if (tombstone) return { payload: "null", payload_bytes: "", content_type: TOMBSTONE };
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

export interface Writer extends Pick<Session, "dialect" | "query"> {
  execute(sql: string, values: Value[]): Promise<unknown>;
  needsCasts?: boolean;
}

/** Tells the packages apart. Those that also have a `query` or an `execute` come first. */
export function writerOf(tx: OutboxTransaction, { takesPool = false }: { takesPool?: boolean } = {}): Writer {
  const has = (name: string) => typeof property(tx, name) === "function";
  const unless = (isPool: boolean, writer: Writer): Writer => {
    if (isPool && !takesPool) throw new TypeError("tx: a pool has no transaction: pass the connection that began yours");
    return writer;
  };
  const casting = (session: Session): Writer => ({ ...session, needsCasts: session.dialect === "postgresql" });
  if (has("$executeRawUnsafe")) return unless(has("$connect"), casting(prismaSession(tx as PrismaClient)));
  if (has("unsafe")) return unless(has("listen"), casting(postgresSession(tx as PostgresSql)));
  if (has("raw") && has("queryBuilder")) return unless(!property(tx, "isTransaction"), casting(knexSession(tx as KnexClient)));
  if (has("selectFrom")) return unless(!property(tx, "isTransaction"), casting(kyselySession(tx as KyselyDatabase)));
  if (drizzleDialect(tx)) {
    const database = tx as DrizzleDatabase;
    return unless(drizzlePoolSize(database) !== undefined, casting(drizzleSession(database)));
  }
  if (has("request")) return unless(!has("commit"), mssqlSession(tx as MssqlTransaction));
  if (has("prepare") && !has("execute")) return sqliteSession(tx as SqliteDatabase);
  if (has("query")) {
    const dialect = has("execute") ? "mysql" : "postgresql";
    const execute = (sql: string, values: Value[]) => (tx as PgClient).query(numberParameters(dialect, sql), values);
    return unless("idleCount" in tx || "getConnection" in tx, { ...rawSession(dialect, execute), execute });
  }
  throw new TypeError("tx: must be a transaction of pg, postgres.js, mysql2/promise, node:sqlite, mssql, Prisma, Drizzle, Knex or Kysely");
}

/** A UUID of version 7. It begins with the time, so that new messages are neighbours in the primary key. */
function newId(): string {
  const time = Date.now().toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
}
