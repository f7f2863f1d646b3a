// Databases for tests: each has the tables of QueueBox, and a table `effects` for what handlers write.
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { after } from "node:test";

import { fromMysql, fromPg, fromSqlite, type InboxDatabase } from "@alternayte/queuebox-inbox";
import mysql from "mysql2/promise";
import pg from "pg";

export interface TestDatabase {
  kind: "postgresql" | "sqlite" | "mysql";
  /** How a process of its own reaches it. */
  address: string;
  /** Variables that such a process needs in addition. */
  env?: Record<string, string>;
  /** What a worker gets; each call opens connections of its own. */
  inbox(): InboxDatabase<any>;
  /** Runs SQL beside every worker. */
  sql(text: string): Promise<any[]>;
  /** What handlers do: writes to `effects` in their transaction. */
  write(tx: any, effect: string): Promise<unknown>;
}

const effects = "CREATE TABLE effects (effect TEXT NOT NULL)";

async function postgresql(): Promise<TestDatabase> {
  const database = `test_${process.pid}_${Math.random().toString(36).slice(2)}`;
  const admin = new pg.Client();
  await admin.connect();
  await admin.query(`CREATE DATABASE ${database}`);
  await admin.end();
  const pools: pg.Pool[] = [];
  const open = (options: pg.PoolConfig = {}) => {
    const pool = new pg.Pool({ database, ...options });
    pool.on("error", () => {});
    pools.push(pool);
    return pool;
  };
  after(() => Promise.all(pools.map((pool) => pool.end())));
  // These sessions outlive a fail-over of the proxy, so the statement `gone` must not take them for those of a worker.
  const own = open({ application_name: "test" });
  await own.query(effects);
  return {
    kind: "postgresql",
    address: database,
    inbox: () => fromPg(open()),
    sql: async (text) => (await own.query(text)).rows,
    write: (tx: pg.PoolClient, effect) => tx.query("INSERT INTO effects VALUES ($1)", [effect]),
  };
}

async function sqlite(): Promise<TestDatabase> {
  const folder = mkdtempSync(join(tmpdir(), "queuebox-"));
  const address = join(folder, "test.db");
  const opened: DatabaseSync[] = [];
  const open = () => {
    const database = new DatabaseSync(address, { timeout: 60_000 });
    opened.push(database);
    return database;
  };
  after(() => {
    for (const database of opened) database.close();
    rmSync(folder, { recursive: true });
  });
  const own = open();
  own.exec(`PRAGMA journal_mode = WAL; ${readFileSync(process.env.QUEUEBOX_TEST_SQLITE_TABLES!, "utf8")} ${effects}`);
  return {
    kind: "sqlite",
    address,
    inbox: () => fromSqlite(open()),
    sql: async (text) => own.prepare(text).all(),
    write: async (tx: DatabaseSync, effect) => tx.prepare("INSERT INTO effects VALUES (?)").run(effect),
  };
}

async function mariadb(): Promise<TestDatabase> {
  const database = `test_${process.pid}_${Math.random().toString(36).slice(2)}`;
  const pools: mysql.Pool[] = [];
  const open = (options: mysql.PoolOptions = { database }) => {
    const socketPath = process.env.QUEUEBOX_TEST_MYSQL_SOCKET!;
    pools.push(mysql.createPool({ socketPath, user: "root", timezone: "Z", multipleStatements: true, ...options }));
    return pools.at(-1)!;
  };
  after(() => Promise.all(pools.map((pool) => pool.end())));
  await open({}).query(`CREATE DATABASE ${database}`);
  const own = open();
  await own.query(`${readFileSync(process.env.QUEUEBOX_TEST_MYSQL_TABLES!, "utf8")} ${effects}`);
  return {
    kind: "mysql",
    address: database,
    inbox: () => fromMysql(open()),
    sql: async (text) => (await own.query(text))[0] as any[],
    write: (tx: mysql.PoolConnection, effect) => tx.query("INSERT INTO effects VALUES (?)", [effect]),
  };
}

export const databases = { postgresql, sqlite, mysql: mariadb };

/** Inserts a message per aggregate; `null` is one without. Their keys are k0, k1 and so on, their source is `orders`. */
export async function receive(database: TestDatabase, ...aggregates: (string | null)[]): Promise<void> {
  for (const [n, aggregate] of aggregates.entries()) {
    const name = aggregate === null ? "NULL" : `'${aggregate}'`;
    await database.sql(
      `INSERT INTO inbox (source, idempotency_key, aggregate_id, payload, consumption)
       VALUES ('orders', 'k${n}', ${name}, '{"n": ${n}}', 'pull')`,
    );
  }
}

/** Waits until `probe` gives something. */
export async function eventually<T>(what: string, probe: () => Promise<T | undefined | false> | T | undefined | false): Promise<T> {
  const end = performance.now() + 180_000;
  // A long wait leaves the processor to the workers that it waits for.
  for (let pauseMs = 10; performance.now() < end; pauseMs = Math.min(pauseMs + 2, 50)) {
    const found = await probe();
    if (found) return found;
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
  throw new Error(`not within three minutes: ${what}`);
}

/** Waits until all messages are in one of these states. */
export async function settled(database: TestDatabase, ...states: string[]): Promise<void> {
  const others = `SELECT 1 FROM inbox WHERE state NOT IN (${states.map((state) => `'${state}'`)})`;
  await eventually(`all messages are ${states.join(" or ")}`, async () => (await database.sql(others)).length === 0);
}

/** Counts the sessions that `evict` could take for those of a worker of the source `orders`. */
export async function namedSessions({ kind, sql }: TestDatabase): Promise<number> {
  if (kind === "postgresql") {
    const isNamed = "application_name LIKE 'queuebox %-%' OR pid IN (SELECT pid FROM pg_locks WHERE classid = 1902273404)";
    return (await sql(`SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND (${isNamed})`)).length;
  }
  const evict = readFileSync(new URL("../../sql/mysql/evict.sql", import.meta.url), "utf8");
  return (await sql(evict.replaceAll(":source", "'orders'").replaceAll(":lease_ms", "-86400000"))).length;
}
