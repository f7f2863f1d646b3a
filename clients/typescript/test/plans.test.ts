// What the published statements of PostgreSQL read with plans from a small inbox, and that `take` agrees with `claim`.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { suite, test } from "node:test";

import { databases, type TestDatabase } from "./databases.ts";

const ID = "'00000000-0000-0000-0000-000000000000'";
const VALUES = { source: "'orders'", batch: 3, lease_ms: 3_600_000, cand_limit: 50, aggregate: "'500'", id: ID, token: ID, delay_ms: 1, error: "''" };
const CHANGES = ["complete", "renew", "retry", "hold", "dead", "block", "release", "postpone"];

/** Prepares a file under its name, and returns the statement that runs it. */
async function prepare(database: TestDatabase, file: string): Promise<string> {
  const text = readFileSync(new URL(`../../sql/postgresql/${file}.sql`, import.meta.url), "utf8");
  const used = Object.entries(VALUES).filter(([name]) => text.includes(`:${name}`));
  await database.sql(`PREPARE ${file} AS ${used.reduce((sql, [name], index) => sql.replaceAll(`:${name}`, () => `$${index + 1}`), text)}`);
  return `EXECUTE ${file}(${used.map(([, value]) => value)})`;
}

function add(database: TestDatabase, count: number, state = "pending"): Promise<unknown> {
  return database.sql(`INSERT INTO inbox (source, idempotency_key, aggregate_id, payload, consumption, state, scheduled_at)
    SELECT 'orders', gen_random_uuid(), n, '{}', 'pull', '${state}', now() - n * interval '1 second' FROM generate_series(1, ${count}) n`);
}

suite("plans", { skip: Boolean(process.env.QUEUEBOX_TEST_ONCE) }, () => {
  for (const [count, state] of [[2, "pending"], [2, "processed"], [30, "processing"], [30, "dead"], [300, "pending"], [300, "processed"]] as const) {
    test(`plans that were made for ${count} ${state} messages are kept, and do not read a burst`, async () => {
      const database = await databases.postgresql();
      await add(database, count, state);
      // The transaction keeps statistics from changing.
      await database.sql("BEGIN; ANALYZE inbox");
      const statements: string[] = [];
      for (const file of ["take", "claim", "next", ...CHANGES]) statements.push(await prepare(database, file));
      for (const sql of statements) await database.sql(`EXPLAIN ${sql};`.repeat(6));
      assert.deepEqual(await database.sql("SELECT name FROM pg_prepared_statements WHERE generic_plans = 0"), []);
      await add(database, 10_000);
      const read = async (): Promise<number> => {
        const sum = "SELECT sum(pg_stat_get_xact_tuples_returned(oid)) AS rows FROM pg_class WHERE relname LIKE '%inbox%'";
        return Number((await database.sql(sum))[0].rows);
      };
      for (const sql of statements) {
        const before = await read();
        await database.sql(sql);
        const rows = (await read()) - before;
        assert.ok(rows < 200, `${sql} has read ${rows} rows`);
      }
    });
  }

  for (const tables of ["new", "old"]) {
    test(`take returns what claim returns, or nothing, in ${tables} tables`, async () => {
      const database = await databases.postgresql();
      if (tables === "old") await database.sql("DROP INDEX idx_inbox_pull_aggregate, idx_inbox_pull_blocked");
      const take = await prepare(database, "take");
      const claim = await prepare(database, "claim");
      const tryOut = async (sql: string): Promise<object[]> => {
        await database.sql("BEGIN");
        const rows = await database.sql(sql);
        await database.sql("ROLLBACK");
        return rows.sort((a, b) => a.id.localeCompare(b.id)).map((row) => ({ ...row, claim_token: 0, claimed_at: 0, lease_expires_at: 0 }));
      };
      let found = 0;
      for (let seed = 0; seed < 200; seed++) {
        await database.sql(`DELETE FROM inbox; SELECT setseed(${seed / 200});
          INSERT INTO inbox (source, idempotency_key, aggregate_id, payload, consumption, state, scheduled_at, lease_expires_at)
          SELECT CASE WHEN random() < 0.9 THEN 'orders' ELSE 'other' END, n, NULLIF(floor(random() * 5), 0), '{}', 'pull',
                 CASE WHEN random() < 0.15 THEN 'processing' WHEN random() < 0.05 THEN 'dead' ELSE 'pending' END,
                 now() + floor(random() * 8 - 6) * interval '1 day', now() + floor(random() * 5) * interval '1 day'
            FROM generate_series(1, 12) n`);
        const taken = await tryOut(take);
        if (taken.length === 0) continue;
        found++;
        assert.deepEqual(taken, await tryOut(claim), `seed ${seed}`);
      }
      assert.ok(found > 50, `${found} results`);
    });
  }

  test("take skips a locked message, and with it its aggregate", async () => {
    const database = await databases.postgresql();
    await add(database, 3);
    await database.sql("UPDATE inbox SET aggregate_id = '3' WHERE aggregate_id = '2'");
    await database.sql("BEGIN; SELECT FROM inbox ORDER BY scheduled_at LIMIT 1 FOR UPDATE");
    // The third argument is no part of the public interface.
    const inbox: { claim(parameters: object, timeoutMs: number, hasBacklog: boolean): Promise<Record<string, unknown>[]> } = database.inbox();
    const rows = await inbox.claim({ source: "orders", batch: 3, lease_ms: 60_000, cand_limit: 50 }, 60_000, true);
    assert.deepEqual(rows.map((row) => row.aggregate_id), ["1"]);
  });
});
