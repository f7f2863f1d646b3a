// The contract tests of clients/README.md about what an application's connections bring along, for all languages and frameworks.
import assert from "node:assert/strict";
import { suite, test } from "node:test";

import { settled } from "./databases.ts";
import { makeSerializable, noteLevels, raiseConflicts } from "./levels.ts";
import { addPgBouncer, canKeepStatements } from "./pgbouncer.ts";
import { effects, exists, inbox, insert, keys, type Step, shortLeaseMs, testEach, testFrameworks } from "./processes.ts";

const wait: Step = { do: "wait" };
const writeLevel: Step = { do: "sql", text: "INSERT INTO effects SELECT current_setting('transaction_isolation')" };

/** Declares a test on PostgreSQL for each language, and for each further framework and driver of its worker program. */
function testAll(name: string, body: Parameters<typeof testEach>[2]): void {
  testEach(name, ["postgresql"], body);
  testFrameworks(name, ["spring", "django", "sqlalchemy", "async-sqlalchemy", "psycopg", "pgx"], body);
}

suite("connections", { concurrency: 6 }, () => {
  testAll("42 the worker's own transactions run at read committed, and a handler at its connection's level", async ({ database, start, language }) => {
    await makeSerializable(database);
    const levels = await noteLevels(database);
    // By the last ones, drivers have prepared the worker's statements.
    await insert(database, [{ steps: [writeLevel] }, ...Array(12).fill({ steps: [{ do: "dead", text: "no" }] }), { steps: [wait] }]);
    const worker = start({ maxConcurrency: 1, leaseMs: shortLeaseMs });
    await worker.waiting();
    await exists(database, "SELECT 1 FROM levels WHERE change = 'processing to processing'");
    assert.deepEqual(await levels(), ["read committed"]);
    // In C#, a handler without the option has READ COMMITTED.
    assert.deepEqual(await effects(database), ["k0", language === "csharp" ? "read committed" : "serializable"]);
  });

  for (const place of ["completion", "commit"] as const) {
    testAll(`42 a serialization failure at the ${place} costs no attempt`, async ({ database, start }) => {
      await raiseConflicts(database, place, 3);
      await insert(database, [{ aggregate: "a" }, { aggregate: "a" }]);
      const worker = start({ isolation: "serializable", handleDue: true, maxAttempts: 1, maxCrashes: 1 });
      assert.match(await worker.exited(), /due processed: 2$/m);
      assert.deepEqual(worker.messages().map(({ idempotencyKey }) => idempotencyKey), ["k0", "k0", "k0", "k0", "k1"]);
      assert.deepEqual([await effects(database), await inbox(database, "attempt")], [keys(2), [[0], [0]]]);
    });
  }

  testEach("42 a message's eleventh serialization failure counts", ["postgresql"], async ({ database, start }) => {
    await raiseConflicts(database, "commit", 1000);
    await insert(database, [{}]);
    const worker = start({ isolation: "serializable", handleDue: true, maxAttempts: 1 });
    await worker.exited();
    assert.deepEqual([await inbox(database, "state"), worker.messages().length], [[["dead"]], 11]);
  });

  testEach("42 serializable handlers that only insert never fail each other", ["postgresql"], async ({ database, start }) => {
    await makeSerializable(database);
    await insert(database, Array.from({ length: 150 }, (_, n) => ({ aggregate: `a${n % 25}` })));
    const workers = [1, 2].map(() => start({ isolation: "serializable", maxAttempts: 1 }));
    await settled(database, "processed", "dead");
    assert.deepEqual(await effects(database), keys(150));
    for (const { log } of workers) assert.doesNotMatch(log, /cannot read|cannot write/);
  });

  for (const kept of [0, 200]) {
    const name = `43 behind a pooler that keeps ${kept} prepared statements, a driver's defaults handle each message once`;
    if (process.env.QUEUEBOX_TEST_NO_PGBOUNCER || (kept > 0 && !canKeepStatements())) {
      test(name, { skip: "needs PgBouncer, which keeps statements from version 1.21 on" });
      continue;
    }
    testAll(name, async ({ database, start, language }) => {
      await addPgBouncer(database, kept);
      // pgx needs a setting for a handler's statements with parameters.
      const publishes = language !== "go" || kept > 0;
      const steps: Step[] = [{ do: "sql", text: "SELECT 1" }, { do: publishes ? "publish" : "sql", text: "SELECT 2" }];
      await insert(database, [...Array(100).fill({ steps }), ...Array(20).fill({ steps: [...steps, { do: "dead", text: "no" }] })]);
      const workers = [1, 2].map(() => start({ maxAttempts: 1, handleDue: true }));
      for (const worker of workers) assert.doesNotMatch(await worker.exited(), /prepared statement|cannot read|cannot write/);
      assert.deepEqual(await effects(database), keys(100));
      const counts = await database.sql(`SELECT CAST(count(*) FILTER (WHERE state = 'processed') AS integer) AS processed,
        CAST(count(*) FILTER (WHERE state = 'dead') AS integer) AS dead, (SELECT CAST(count(*) AS integer) FROM outbox) AS published FROM inbox`);
      assert.deepEqual(counts, [{ processed: 100, dead: 20, published: publishes ? 100 : 0 }]);
    });
  }

  testEach("43 when a handler's prepared statement is missing, the log names the driver's setting once", ["postgresql"], async ({ database, start, language }) => {
    await insert(database, Array(3).fill({ steps: [{ do: "sql", text: "DEALLOCATE missing" }] }));
    const log = await start({ maxAttempts: 1, handleDue: true }).exited();
    const settings = {
      typescript: "prepare: false",
      go: "default_query_exec_mode=exec",
      rust: "statement_cache_capacity(0)",
      csharp: "Max Auto Prepare=0",
      python: "prepare_threshold=None",
      java: "prepareThreshold=0",
    };
    assert.equal(log.split(settings[language]).length - 1, 1);
  });
});
