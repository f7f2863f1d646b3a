// The contract tests of clients/README.md about a fail-over whose old connections stay silent, for all languages and frameworks.
import assert from "node:assert/strict";
import { suite } from "node:test";

import { eventually, settled, type TestDatabase } from "./databases.ts";
import { addPgBouncer } from "./pgbouncer.ts";
import { effects, exists, inbox, insert, type Kind, keys, type Step, servers, shortLeaseMs, testEach, testFrameworks, type Worker } from "./processes.ts";
import { SilentProxy, silentAtCommit, silentAtNextStatement } from "./proxy.ts";

const sql = (text: string): Step => ({ do: "sql", text });
const hangsInHandler = [sql(silentAtNextStatement), sql("SELECT 1")];
const hangsInCompletion = [sql(silentAtNextStatement)];
const hangsInCommit = [sql(silentAtCommit)];
const hangsInRollback: Step[] = [sql(silentAtNextStatement), { do: "fail", text: "no stock", attempt: 0 }];
const failedOrRenewedForLong = `attempt > 0 OR lease_expires_at > claimed_at + INTERVAL '${(2 * shortLeaseMs) / 1000}' SECOND`;

function testAll(name: string, body: Parameters<typeof testEach>[2], exceptions?: Parameters<typeof testEach>[3]): void {
  testEach(name, servers, body, exceptions);
  testFrameworks(name, ["spring", "django", "sqlalchemy", "async-sqlalchemy", "psycopg", "pgx"], body);
}

/** Inserts a message after the given number of earlier ones, right after a fail-over. */
async function goesOn(database: TestDatabase, worker: Worker, earlier: number): Promise<void> {
  const from = worker.events.length;
  const failedOverAt = Date.now();
  await insert(database, [{}], earlier);
  const { timeMs } = await eventually("the worker goes on", () => worker.events.slice(from).find(({ event, timeMs }) => event === "begin" && timeMs > failedOverAt));
  assert.ok(timeMs - failedOverAt < 3 * shortLeaseMs, `it went on after ${timeMs - failedOverAt} ms`);
  await settled(database, "processed");
  assert.deepEqual(await effects(database), keys(earlier + 1));
}

async function recovers(database: TestDatabase, proxy: SilentProxy, worker: Worker, earlier: number): Promise<void> {
  proxy.failOver();
  await goesOn(database, worker, earlier);
  await eventually("the worker has closed all silent connections", () => proxy.silentAfterLogin === 0);
  await worker.stop();
}

// These tests mostly wait for leases.
suite("fail-over", { concurrency: 18 }, () => {
  testAll("44 a worker goes on when its pool and each step of an attempt fall silent", async ({ database, start }) => {
    const proxy = await SilentProxy.add(database);
    await insert(database, Array(8).fill({ steps: [{ do: "wait" }] }));
    const worker = start({ maxConcurrency: 8, leaseMs: shortLeaseMs, pollIntervalMs: 200 });
    await worker.waiting(8);
    worker.send("go");
    await settled(database, "processed");
    await insert(database, [hangsInHandler, hangsInCompletion, hangsInCommit, hangsInRollback].map((steps) => ({ steps })), 8);
    // A driver that has prepared its COMMIT sends no text that the proxy could know.
    await eventually("the attempts hang", () => worker.messages("end").length >= 10 && proxy.silent >= 3);
    await recovers(database, proxy, worker, 12);
  });

  testAll("44 a worker goes on after a fail-over under load", async ({ database, start }) => {
    const proxy = await SilentProxy.add(database);
    await insert(database, Array(200).fill({}));
    const worker = start({ maxConcurrency: 8, leaseMs: shortLeaseMs, pollIntervalMs: 200 });
    await proxy.failOverAfter(300);
    assert.ok(worker.messages("end").length < 200, "the worker was still busy");
    await goesOn(database, worker, 200);
    await worker.stop();
  });

  for (const [where, steps] of [["its handler", hangsInHandler], ["its commit", hangsInCommit]] as const) {
    testAll(`44 an attempt that hangs in ${where} keeps neither its lease nor the only place`, async ({ database, start }) => {
      const proxy = await SilentProxy.add(database);
      await insert(database, [{ steps }]);
      const worker = start({ maxConcurrency: 1, leaseMs: shortLeaseMs, pollIntervalMs: 200 });
      await eventually("the attempt hangs", () => proxy.silent > 0);
      await recovers(database, proxy, worker, 1);
    });
  }

  // JDBC reaches the MySQL of the tests through a socket factory that ignores the pool's time limit for logins.
  testAll("44 a worker goes on and stops after a fail-over during a login", async ({ database, start }) => {
    const proxy = await SilentProxy.add(database);
    await insert(database, [{}]);
    const worker = start({ maxConcurrency: 8, leaseMs: shortLeaseMs, pollIntervalMs: 1000 });
    await settled(database, "processed");
    const failedOver = proxy.failOverAtLogin();
    await insert(database, Array(8).fill({ steps: [{ do: "wait" }] }), 1);
    await failedOver;
    worker.send("go");
    await goesOn(database, worker, 9);
    await worker.stop();
  }, { java: ["postgresql"] });

  const closesAt = (at: RegExp, after?: RegExp): Parameters<typeof testEach>[2] => async ({ database, start }) => {
    const proxy = await SilentProxy.add(database);
    proxy.silenceAt(at, after);
    await insert(database, [{}]);
    const worker = start({ leaseMs: shortLeaseMs, pollIntervalMs: 1000 });
    await eventually("a connection falls silent", () => proxy.silent > 0);
    await eventually("the worker has closed it", () => proxy.silent === 0);
    await settled(database, "processed");
    await worker.stop();
  };
  testEach("44 a worker closes a connection that falls silent at BEGIN", ["postgresql"], closesAt(/begin/i));
  testEach("44 a worker closes a connection that falls silent after the commit", ["mysql"], closesAt(/DO RELEASE_LOCK/, /INSERT INTO effects/));
  // The check is the message Sync alone.
  testEach("44 a worker closes a connection that falls silent when sqlx checks it after a claim", [], closesAt(/^S.{4}$/, /SKIP LOCKED/), { rust: ["postgresql"] });

  testAll("22 a handler that commits and then outlasts its lease is not taken for one that hangs", async ({ database, start }) => {
    await insert(database, [{ steps: [sql("COMMIT"), { do: "wait" }] }]);
    const worker = start({ maxConcurrency: 1, leaseMs: shortLeaseMs, pollIntervalMs: 1000 });
    await worker.waiting();
    await exists(database, `SELECT 1 FROM inbox WHERE ${failedOrRenewedForLong}`);
    worker.send("go");
    await settled(database, "dead");
    assert.deepEqual(await effects(database), ["k0"]);
    assert.match(String(await inbox(database, "last_error")), /ended the worker's transaction/);
  });

  const behindPooler: Kind[] = process.env.QUEUEBOX_TEST_NO_PGBOUNCER ? [] : ["postgresql"];
  testEach("22 a handler that commits is not repeated when other attempts take its pooler's sessions", behindPooler, async ({ database, start }) => {
    await addPgBouncer(database);
    await insert(database, [{ steps: [sql("COMMIT"), { do: "wait" }] }]);
    const worker = start({ pooled: true, maxConcurrency: 8, leaseMs: shortLeaseMs, pollIntervalMs: 1000 });
    await worker.waiting();
    // A worker's first attempts change the `application_name` of the sessions that they get.
    // These write nothing, because in Rust the commit leaves a prepared statement behind, whose name theirs could have.
    await insert(database, Array(7).fill({ steps: [{ do: "skip" }, { do: "wait" }] }), 1);
    await worker.waiting(8);
    await exists(database, `SELECT 1 FROM inbox WHERE idempotency_key = 'k0' AND (${failedOrRenewedForLong})`);
    assert.deepEqual(await database.sql("SELECT last_error FROM inbox WHERE attempt > 0"), []);
    worker.send("go");
    await exists(database, "SELECT 1 FROM inbox HAVING bool_and(state = CASE idempotency_key WHEN 'k0' THEN 'dead' ELSE 'processed' END)");
    assert.deepEqual(await effects(database), ["k0"]);
  });

  testEach("44 a worker stops although its connections are silent", servers, async ({ database, start }) => {
    const proxy = await SilentProxy.add(database);
    await insert(database, [{ steps: hangsInHandler }]);
    const worker = start({ leaseMs: shortLeaseMs, pollIntervalMs: 200, shutdownGraceMs: 200 });
    await eventually("the attempt hangs", () => proxy.silent > 0);
    proxy.failOver();
    await worker.stop();
    assert.deepEqual(await effects(database), []);
  });
});
