// The contract tests of clients/README.md about the work that a backlog gives PostgreSQL.
import assert from "node:assert/strict";
import { suite } from "node:test";

import { settled, type TestDatabase } from "./databases.ts";
import { addPgBouncer } from "./pgbouncer.ts";
import { effects, exists, insert, keys, testEach } from "./processes.ts";

const BURST = 20_000;
const NOTE_PREPARED = "INSERT INTO effects SELECT 'prepared' FROM pg_prepared_statements";

function handled(database: TestDatabase, count: number): Promise<void> {
  return exists(database, `SELECT 1 FROM effects HAVING count(*) >= ${count}`);
}

suite("backlogs", { concurrency: 3, skip: Boolean(process.env.QUEUEBOX_TEST_ONCE) }, () => {
  testEach("40 the plans of a small inbox do not read a burst", ["postgresql"], async ({ database, start }) => {
    await insert(database, Array(60).fill({}));
    await database.sql("ALTER TABLE inbox SET (autovacuum_enabled = false); ANALYZE inbox");
    const worker = start({ maxConcurrency: 1 });
    await handled(database, 60);
    await database.sql(`INSERT INTO inbox (source, idempotency_key, aggregate_id, payload, consumption)
                        SELECT 'orders', n, n, '{}', 'pull' FROM generate_series(1, ${BURST}) n`);
    await handled(database, 90);
    await worker.stop();
    // Sessions report their counters late. Each message has had two updates.
    const counters = "FROM pg_stat_user_tables WHERE relname = 'inbox'";
    await exists(database, `SELECT 1 ${counters} AND n_tup_upd >= (SELECT 2 * count(*) FROM effects)`);
    const [{ rows }] = await database.sql(`SELECT (seq_tup_read + idx_tup_fetch) / (n_tup_upd / 2) AS rows ${counters}`);
    assert.ok(rows < 500, `${rows} rows for each message`);
  });

  testEach("40 a backlog needs few full claims, also behind PgBouncer", ["postgresql"], async ({ database, start, language }) => {
    const pooled = language !== "rust" && !process.env.QUEUEBOX_TEST_NO_PGBOUNCER;
    if (pooled) await addPgBouncer(database);
    await database.sql("CREATE EXTENSION pg_stat_statements");
    await insert(database, Array.from({ length: 30 }, (_, n) => ({ aggregate: `a${n % 3}` })));
    const worker = start({ pooled, handleDue: true, maxConcurrency: 1 });
    await worker.exited();
    assert.deepEqual(worker.messages().map((message) => message.idempotencyKey), Array.from({ length: 30 }, (_, n) => `k${n}`));
    const [{ claims }] = await database.sql(`SELECT sum(calls) AS claims FROM pg_stat_statements JOIN pg_database ON oid = dbid
                                              WHERE datname = current_database() AND query LIKE '%RECURSIVE%'`);
    assert.ok(claims < 10, `${claims} full claims`);
  });

  // The other libraries leave preparing to their drivers.
  const others = { go: [], rust: [], python: [], java: [], csharp: [] };
  for (const pooled of process.env.QUEUEBOX_TEST_NO_PGBOUNCER ? [false] : [false, true]) {
    testEach(`40 a worker prepares ${pooled ? "nothing behind PgBouncer" : "its claim, and outlives the loss of that"}`, ["postgresql"], async ({ database, start }) => {
      if (pooled) await addPgBouncer(database);
      await insert(database, [NOTE_PREPARED, "DEALLOCATE ALL"].flatMap((text) => Array(10).fill({ steps: [{ do: "sql", text }] })));
      assert.match(await start({ pooled, handleDue: true, maxConcurrency: 1 }).exited(), /due processed: 20$/m);
      assert.equal((await effects(database)).includes("prepared"), !pooled);
    }, others);
  }

  // The plan for an empty table would read all of a later burst.
  testEach("40 a worker prepares nothing before it has found a message", ["postgresql"], async ({ database, start }) => {
    await insert(database, [{ steps: [{ do: "sql", text: NOTE_PREPARED }] }]);
    await start({ handleDue: true, maxConcurrency: 1 }).exited();
    assert.deepEqual(await effects(database), keys(1));
  }, others);

  testEach("40 a backlog is claimed through a view in another schema", ["postgresql"], async ({ database, start }) => {
    await insert(database, Array(10).fill({}));
    await database.sql("ALTER TABLE inbox RENAME TO received; CREATE SCHEMA shop; CREATE VIEW shop.inbox AS SELECT * FROM received");
    assert.match(await start({ schema: "shop", handleDue: true, maxConcurrency: 1 }).exited(), /due processed: 10$/m);
  });

  testEach("40 a busy worker finds what waits behind a held aggregate", ["postgresql"], async ({ database, start }) => {
    await insert(database, [...Array(10).fill({}), ...Array(60).fill({ aggregate: "held" }), ...Array(10).fill({})]);
    await database.sql("UPDATE inbox SET state = 'processing', lease_expires_at = '2999-01-01' WHERE idempotency_key = 'k10'");
    assert.match(await start({ handleDue: true, maxConcurrency: 1 }).exited(), /due processed: 20$/m);
  });

  testEach("40 busy workers keep order", ["postgresql"], async ({ database, processes, start }) => {
    await insert(database, Array.from({ length: 400 }, (_, n) => ({ aggregate: `a${(n >> 1) % 12}` })));
    await database.sql("ALTER TABLE effects ADD position serial");
    start({ maxConcurrency: 2 });
    await handled(database, 1);
    processes.start("typescript", database, { maxConcurrency: 2 });
    processes.start("typescript", database, { maxConcurrency: 2 });
    await settled(database, "processed");
    await processes.finish();
    const by = (order: string): Promise<unknown[]> =>
      database.sql(`SELECT effect FROM effects JOIN inbox ON effect = idempotency_key ORDER BY aggregate_id, ${order}`);
    assert.deepEqual([await effects(database), await by("position")], [keys(400), await by("scheduled_at")]);
  });
});
