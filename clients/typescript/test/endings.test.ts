// The contract tests of clients/README.md about how an attempt ends, for all languages.
import assert from "node:assert/strict";
import { suite } from "node:test";

import { eventually, namedSessions, settled, type TestDatabase } from "./databases.ts";
import { addPgBouncer } from "./pgbouncer.ts";
import { effects, everyDatabase, exists, inbox, insert, keys, type Step, servers, shortLeaseMs, testEach } from "./processes.ts";

const wait: Step = { do: "wait" };
const hang: Step = { do: "hang" };
const late: Step = { do: "late", text: "INSERT INTO effects VALUES ('late')" };
const sell = (item: number): Step => ({ do: "sql", text: `UPDATE stock SET sold = sold + 1 WHERE item = ${item}` });

async function createStock(database: TestDatabase): Promise<void> {
  await database.sql("CREATE TABLE stock (item INT PRIMARY KEY, sold INT)");
  await database.sql("INSERT INTO stock VALUES (1, 0), (2, 0)");
}

async function sold(database: TestDatabase): Promise<number[]> {
  return (await database.sql("SELECT sold FROM stock ORDER BY item")).map((row) => row.sold);
}

function now({ kind }: TestDatabase): string {
  return kind === "mysql" ? "UTC_TIMESTAMP(6)" : "now()";
}

// The first tests mostly wait for leases.
suite("endings", { concurrency: 12 }, () => {
  testEach("34 the locks of a lost worker end with its lease, and no other session does", servers, async ({ database, start }) => {
    const pooled = database.kind === "postgresql" && !process.env.QUEUEBOX_TEST_NO_PGBOUNCER;
    if (pooled) await addPgBouncer(database);
    await createStock(database);
    await insert(database, [{ steps: [wait] }]);
    // With a level of its own, a worker names even its first transactions by locks.
    const isolation = "read committed";
    const slow = start({ pooled, isolation, maxConcurrency: 1 });
    await slow.waiting();
    await insert(database, [{ steps: [sell(1), wait, sell(2)] }, { steps: [wait] }], 1);
    const lost = start({ pooled, isolation, maxConcurrency: 2, leaseMs: shortLeaseMs });
    await lost.waiting(2);
    // It is lost in the handler of k1, and between `complete` and the commit of k2, whose row no claim can lock then.
    const blocked =
      database.kind === "mysql"
        ? "SELECT 1 FROM information_schema.processlist WHERE db = DATABASE() AND id <> CONNECTION_ID() AND info"
        : "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock' AND query";
    const freeze = async (tx: { query(sql: string): Promise<unknown> }): Promise<void> => {
      await tx.query("SELECT 1 FROM stock WHERE item = 2 FOR UPDATE");
      await tx.query("SELECT state FROM inbox WHERE source = 'orders' AND idempotency_key = 'k2' FOR UPDATE");
      lost.send("go");
      await exists(database, `${blocked} LIKE '%UPDATE stock%'`);
      await exists(database, `${blocked} LIKE '%processed_at =%'`);
      lost.freeze();
    };
    await database.inbox().transaction(freeze, new AbortController().signal, 600_000);
    const successor = start({ pooled, maxConcurrency: 1, leaseMs: 3000, pollIntervalMs: 200 });
    successor.send("go");
    await eventually("the successor has handled both", async () => (await effects(database)).length === 2);
    await successor.logged("ended the session of a lost worker");
    lost.thaw();
    await lost.stop();
    slow.send("go");
    await settled(database, "processed");
    assert.deepEqual([await effects(database), await sold(database), (await inbox(database, "attempt"))[0]], [keys(3), [1, 1], [0]]);
    await eventually("no session has kept its name", async () => (await namedSessions(database)) === 0);
  });

  testEach("33 a worker that was frozen for longer than its lease goes on", servers, async ({ database, start }) => {
    await insert(database, [{ aggregate: "a", steps: [wait] }]);
    const worker = start({ maxConcurrency: 1, leaseMs: shortLeaseMs });
    await worker.waiting();
    worker.freeze();
    await exists(database, `SELECT 1 FROM inbox WHERE lease_expires_at < ${now(database)}`);
    worker.thaw();
    await exists(database, `SELECT 1 FROM inbox WHERE lease_expires_at > ${now(database)}`);
    worker.send("go");
    await settled(database, "processed");
    await worker.stop();
    assert.deepEqual([worker.messages().length, await effects(database)], [1, ["k0"]]);
  });

  // With the race detector, a claim of Go on SQLite takes longer than this lease.
  testEach("35 a worker whose places are all stuck says so", ["sqlite"], async ({ database, start }) => {
    await insert(database, [{ steps: [wait] }]);
    const worker = start({ maxConcurrency: 1, leaseMs: database.kind === "sqlite" ? 1000 : 2500 });
    await worker.logged("takes no messages");
    assert.match(await worker.health(), new RegExp(`takes no messages: all handlers .* ${await inbox(database, "id")}`));
    worker.send("go");
    await eventually("it is well again", async () => (await worker.health()) === "ok");
  }, { go: ["postgresql"] });

  testEach("33 a suspected message stops no others, and never runs next to another suspect", servers, async ({ database, start }) => {
    await insert(database, [...Array(4).fill({ steps: [wait] }), {}]);
    await database.sql("UPDATE inbox SET crashes = CASE WHEN idempotency_key < 'k2' THEN 2 ELSE 1 END WHERE idempotency_key < 'k4'");
    const worker = start({ maxConcurrency: 5, pollIntervalMs: 200 });
    await worker.waiting(3);
    await exists(database, "SELECT 1 FROM effects WHERE effect = 'k4'");
    await exists(database, "SELECT 1 FROM inbox WHERE crashes = 2 AND state = 'processing' AND claim_token IS NULL");
    assert.equal(worker.messages().filter(({ idempotencyKey }) => idempotencyKey < "k2").length, 1);
    worker.send("go");
    await settled(database, "processed");
    assert.deepEqual([await effects(database), (await inbox(database, "attempt")).flat()], [keys(5), [0, 0, 0, 0, 0]]);
  });

  testEach("33 a late handler completes unless its message or aggregate was taken, and is no crash", servers, async ({ database, start }) => {
    await insert(database, ["a", "b", "c"].map((aggregate) => ({ aggregate, steps: [wait] })));
    const worker = start({ maxConcurrency: 3 });
    await worker.waiting(3);
    await insert(database, [{ aggregate: "b" }, { aggregate: "a" }], 3);
    await database.sql(`UPDATE inbox SET lease_expires_at = scheduled_at WHERE idempotency_key IN ('k0', 'k1');
      UPDATE inbox SET claim_token = id, crashes = 1 WHERE idempotency_key = 'k2';
      UPDATE inbox SET state = 'processed', processed_at = ${now(database)} WHERE idempotency_key = 'k3'`);
    worker.send("stop", "go");
    await worker.stop();
    assert.deepEqual(await effects(database), ["k0"]);
    assert.deepEqual((await inbox(database, "state, attempt, crashes, CASE WHEN claim_token IS NULL THEN 'free' ELSE 'taken' END")).slice(0, 3), [
      ["processed", 0, 0, "free"],
      ["processing", 1, 0, "free"],
      ["processing", 1, 0, "taken"],
    ]);
  });

  testEach("33 a message that loses its lease in every attempt becomes a dead letter", ["sqlite"], async ({ database, start }) => {
    await insert(database, [{}]);
    await database.sql("UPDATE inbox SET state = 'processing', claim_token = id, lease_expires_at = scheduled_at, attempt = 15");
    await start({ handleDue: true }).exited();
    assert.match(String(await inbox(database, "state, last_error")), /^dead,handler: lost its lease/);
  });

  testEach("31 a transaction refuses calls after its attempt, whether that has failed or succeeded", everyDatabase, async ({ database, start, language }) => {
    // In Rust, a successful attempt lasts until its transaction is dropped.
    const afterSuccess = language === "rust" ? [] : [late];
    await insert(database, [{ steps: [late, { do: "dead", text: "no stock" }] }, { steps: afterSuccess }, { steps: [wait] }]);
    const worker = start({ maxConcurrency: 1 });
    await worker.waiting();
    worker.send("go");
    await worker.logged(/late calls failed: \d/, 1 + afterSuccess.length);
    await settled(database, "processed", "dead");
    assert.deepEqual([await effects(database), await database.sql("SELECT topic FROM outbox")], [["k1", "k2"], []]);
    assert.doesNotMatch(worker.log, /late calls failed: [01]/);
  }, { rust: servers });

  testEach("32 a handler that ignores its time limit loses its locks and its place, and is no crash", everyDatabase, async ({ database, start }) => {
    await createStock(database);
    await insert(database, [{ steps: [sell(1), { ...hang, attempt: 0 }, sell(2)] }, { steps: [sell(1)] }]);
    const worker = start({ maxConcurrency: 1, maxCrashes: 1, handlerTimeoutMs: 2000, isolation: "read committed" });
    await settled(database, "processed");
    worker.send("go");
    await worker.stop();
    assert.deepEqual([await effects(database), await sold(database)], [keys(2), [2, 1]]);
  });

  testEach("32 a handler that ignores the end of the grace period holds no stop up", everyDatabase, async ({ database, start }) => {
    await insert(database, [{ steps: [hang] }]);
    const worker = start({ shutdownGraceMs: 200 });
    await eventually("the handler runs", () => worker.messages().length > 0);
    await worker.stop();
    assert.deepEqual([await inbox(database, "state, attempt, crashes"), await effects(database)], [[["pending", 0, 0]], []]);
  });

  testEach(
    "35 a worker with 100 abandoned handlers takes no more messages, and says so",
    ["postgresql", "sqlite"],
    async ({ database, start }) => {
      // On a busy machine, some handlers reach their limit before they hang.
      await insert(database, Array(1000).fill({ steps: [hang] }));
      const worker = start({ handlerTimeoutMs: 100, maxAttempts: 1, leaseMs: shortLeaseMs });
      await worker.logged("takes no messages");
      await eventually("it reports them", async () => /\d{3} abandoned handlers .* message [\da-f-]{36}/.test(await worker.health()));
      await settled(database, "pending", "dead");
      await exists(database, "SELECT 1 FROM inbox WHERE state = 'pending'");
      worker.send("go");
      await exists(database, "SELECT 1 FROM effects");
      await eventually("it is well again", async () => (await worker.health()) === "ok");
    },
    // Rust drops a handler that it cancels.
    { rust: [] },
  );
});
