// Contract tests of clients/README.md about what only a database server does.
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, test } from "node:test";

import { fromPg, type InboxDatabase, type InboxHandler, InboxWorker } from "@alternayte/queuebox-inbox";
import pg from "pg";

import { databases, receive, settled, type TestDatabase } from "./databases.ts";

async function open() {
  const database = await databases.postgresql();
  return { database, inbox: database.inbox() as InboxDatabase<pg.PoolClient> };
}

/** Runs a worker until every message is processed; returns what it logged. */
async function work(database: TestDatabase, inbox: InboxDatabase<pg.PoolClient>, handler: InboxHandler<pg.PoolClient>, leaseMs: number) {
  const stop = new AbortController();
  const lines: string[] = [];
  const log = (line: string) => void lines.push(line);
  const options = { source: "orders", maxConcurrency: 2, pollIntervalMs: 20, leaseMs, log };
  const ended = new InboxWorker(inbox, options).run(handler, stop.signal);
  await settled(database, "processed");
  stop.abort();
  await ended;
  return lines;
}

test("14 many messages of one aggregate hold no other one up", async () => {
  const { database, inbox } = await open();
  await database.sql(
    `INSERT INTO inbox (source, idempotency_key, aggregate_id, payload, consumption, scheduled_at)
     SELECT 'orders', n::text, 'a', '{}', 'pull', now() - interval '1 hour' FROM generate_series(1, 200) n`,
  );
  await receive(database, "b");
  const other = Promise.withResolvers<void>();
  await work(database, inbox, (message) => (message.aggregateId === "b" ? other.resolve() : other.promise), 30_000);
});

test("15 a commit whose response is lost is no failure", async () => {
  const { database, inbox } = await open();
  await receive(database, null);
  const losing = { ...inbox };
  const { transaction } = losing;
  let isLost = false;
  losing.transaction = async (...given) => {
    await transaction(...given);
    if (!isLost) {
      isLost = true;
      throw new Error("connection lost");
    }
  };
  const lines = await work(database, losing, (_, tx) => database.write(tx, "once") as Promise<void>, 30_000);
  assert.match(lines.join(), /connection lost/);
  const [row] = await database.sql("SELECT attempt, (SELECT count(*)::int FROM effects) AS effects FROM inbox");
  assert.deepEqual(row, { attempt: 0, effects: 1 });
});

test("16 a worker outlives an outage of its database, and nothing is done twice", async () => {
  const { database, inbox } = await open();
  await receive(database, null, null, null);
  const admin = new pg.Client();
  await admin.connect();
  after(() => admin.end());
  let outages = 0;
  const handler: InboxHandler<pg.PoolClient> = async (message, tx, signal) => {
    await database.write(tx, message.idempotencyKey);
    if (outages++ > 0) return;
    await admin.query(`ALTER DATABASE ${database.address} ALLOW_CONNECTIONS false`);
    await admin.query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = $1", [database.address]);
    // Nobody renews the lease meanwhile, so the message is lost.
    if (!signal.aborted) await once(signal, "abort");
    await admin.query(`ALTER DATABASE ${database.address} ALLOW_CONNECTIONS true`);
  };
  // The test itself looks into the database again only after the outage.
  const retrying = { ...database, sql: (text: string) => database.sql(text).catch(() => [{}]) };
  await work(retrying, inbox, handler, 3000);
  const effects = await database.sql("SELECT effect FROM effects ORDER BY effect");
  assert.deepEqual(effects.map((row) => row.effect), ["k0", "k1", "k2"]);
});

test("the callbacks of another request may write on a connection that a handler's read has opened", async (t) => {
  const database = await databases.postgresql();
  const pool = new pg.Pool({ database: database.address });
  t.after(() => pool.end());
  await receive(database, null);
  const hasRead = Promise.withResolvers<void>();
  const write = (done: (error?: Error) => void) => pool.query("SELECT 1", () => pool.query("INSERT INTO effects VALUES ('other')", done));
  const others = hasRead.promise.then(() => Promise.all([1, 2, 3].map(() => new Promise(write))));
  await new InboxWorker(fromPg(pool), { source: "orders" }).handleDue(async () => {
    await Promise.all([1, 2, 3].map(() => pool.query("SELECT 1")));
    hasRead.resolve();
    assert.deepEqual(await others, [undefined, undefined, undefined]);
    assert.match(String(await new Promise((done) => pool.query("-- note\nDELETE FROM effects", done))), /writes outside/);
  });
  assert.equal((await database.sql("SELECT * FROM effects")).length, 3);
});
