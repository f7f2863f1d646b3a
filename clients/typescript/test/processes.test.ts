// The contract tests of clients/README.md with several workers, and with workers that are killed, for all languages.
import assert from "node:assert/strict";
import { suite } from "node:test";

import { eventually, settled } from "./databases.ts";
import { effects, everyDatabase, insert, keys, shortLeaseMs, testEach, testTogether } from "./processes.ts";

suite("worker processes", { concurrency: 4 }, () => {
  testTogether("18 workers of all languages share a source while they are killed", everyDatabase, async ({ database, processes, languages }) => {
    const start = (language: (typeof languages)[number]) => processes.start(language, database, { leaseMs: shortLeaseMs });
    const running = [start("typescript"), ...languages.map(start)];
    let count = 0;
    for (let kill = 0; kill < 3 * languages.length; kill++) {
      const victim = running.shift() ?? assert.fail();
      const before = victim.messages().length;
      await eventually(`the worker in ${victim.language} begins a message`, async () => {
        if (victim.messages().length > before) return true;
        if ((await database.sql("SELECT 1 FROM inbox WHERE state = 'pending' AND aggregate_id IS NULL")).length > 0) return false;
        // A killed worker holds its aggregates up for a lease, so there are always new ones.
        const size = database.kind === "sqlite" ? 4 : 40;
        await insert(database, Array.from({ length: size }, (_, n) => ({ aggregate: n % 3 ? `a${kill}-${n % 5}` : undefined })), count);
        count += size;
        return false;
      });
      await victim.kill();
      running.push(start(victim.language));
    }
    await settled(database, "processed");
    await processes.finish();
    assert.deepEqual(await effects(database), keys(count));
    const last = new Map<string, number>();
    const events = processes.workers.flatMap((worker) => worker.events).filter(({ event }) => event === "begin");
    for (const { message } of events.sort((a, b) => a.timeMs - b.timeMs)) {
      const [aggregate, n] = [message.aggregateId || message.id, Number(message.idempotencyKey.slice(1))];
      assert.ok(n >= (last.get(aggregate) ?? 0), `k${n} of ${aggregate} was passed`);
      last.set(aggregate, n);
    }
  });

  testEach("10 a message that kills its process becomes a dead letter, and no other one does", everyDatabase, async ({ database, start }) => {
    await insert(database, [{}, {}, { steps: [{ do: "crash" }] }, {}, {}, {}]);
    const isSettled = async () => (await database.sql("SELECT 1 FROM inbox WHERE state NOT IN ('processed', 'dead')")).length === 0;
    for (let starts = 0; !(await isSettled()); starts++) {
      assert.ok(starts < 4, "three crashes are the limit");
      // The server may still run a claim of the dead worker, which the update would not wait for.
      if (database.kind === "postgresql") {
        const others = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()";
        await eventually("the sessions of the dead worker have ended", async () => (await database.sql(others)).length === 0);
      }
      await database.sql("UPDATE inbox SET lease_expires_at = scheduled_at WHERE state = 'processing'");
      const worker = start({ maxCrashes: 3 });
      await eventually("the worker dies or settles all messages", () => worker.outcome !== undefined || isSettled());
    }
    assert.deepEqual(await effects(database), ["k0", "k1", "k3", "k4", "k5"]);
    const dead = await database.sql("SELECT idempotency_key, crashes, attempt, last_error FROM inbox WHERE state = 'dead'");
    assert.deepEqual(dead.map((row) => [row.idempotency_key, row.crashes, row.attempt]), [["k2", 3, 0]]);
    assert.match(dead[0].last_error, /^crashes: /);
  });

  testEach("7 two workers share a source, one message of an aggregate at a time and in order", everyDatabase, async ({ database, processes, start }) => {
    await insert(database, Array.from({ length: 40 }, (_, n) => ({ aggregate: n % 4 ? `a${n % 4}` : undefined })));
    const workers = [start(), start()];
    await settled(database, "processed");
    await processes.finish();
    assert.deepEqual(await effects(database), keys(40));
    const begun = workers.flatMap(({ events }) => events).filter(({ event }) => event === "begin");
    const time = (n: number) => begun.find(({ message }) => message.idempotencyKey === `k${n}`)?.timeMs ?? Number.NaN;
    for (let n = 4; n < 40; n++) assert.ok(n % 4 === 0 || time(n - 4) <= time(n), `k${n} has passed k${n - 4}`);
  });

  testEach("19 renamed tables and columns work through a view", ["postgresql"], async ({ database, start }) => {
    const columns = (await database.sql(
      "SELECT column_name AS name FROM information_schema.columns WHERE table_name = 'inbox' ORDER BY ordinal_position",
    )).map(({ name }) => (name === "source" ? "origin AS source" : name));
    await database.sql("ALTER TABLE inbox RENAME TO received");
    await database.sql("ALTER TABLE received RENAME source TO origin");
    await database.sql(`CREATE VIEW inbox AS SELECT ${columns} FROM received`);
    await insert(database, [{ aggregate: "a" }, { aggregate: "a" }, {}]);
    start();
    await settled(database, "processed");
    assert.deepEqual(await effects(database), keys(3));
  });
});
