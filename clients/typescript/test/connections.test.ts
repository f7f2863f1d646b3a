// The contract tests of clients/README.md about what an application's connections bring along, for all languages and frameworks.
import assert from "node:assert/strict";
import { suite } from "node:test";

import { settled } from "./databases.ts";
import { makeSerializable, noteLevels, raiseConflicts } from "./levels.ts";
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
});
