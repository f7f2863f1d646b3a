// Contract test 44 for the ORMs. Prisma and postgres.js hide their connections, and rely on their own time-outs.
import assert from "node:assert/strict";
import { suite, test } from "node:test";

import { InboxWorker } from "../../dist/index.js";
import { databases, eventually, settled } from "../databases.ts";
import { effects, insert, keys, shortLeaseMs } from "../processes.ts";
import { SilentProxy, silentAtCommit, silentAtNextStatement } from "../proxy.ts";
import { drivers } from "./drivers.ts";

const hangs: Record<string, string[]> = {
  k0: [silentAtNextStatement, "SELECT 1"],
  k1: [silentAtNextStatement],
  k2: [silentAtCommit],
};

suite("44 a worker goes on after a fail-over whose old connections stay silent", { concurrency: 6 }, () => {
  for (const [kind, name] of [
    ["postgresql", "Drizzle on pg"],
    ["postgresql", "Knex"],
    ["postgresql", "Kysely"],
    ["mysql", "Drizzle"],
    ["mysql", "Knex"],
    ["mysql", "Kysely"],
  ] as const) {
    test(`${kind}, ${name}`, async () => {
      const database = await databases[kind]();
      const proxy = await SilentProxy.add(database);
      const { inbox, run, write, transaction } = drivers[kind][name]?.(database.address, database.env) ?? assert.fail(name);
      // This leaves idle connections in the pool.
      await Promise.all(Array.from({ length: 7 }, () => transaction(async () => {})));
      await insert(database, [{}, {}, {}]);
      const stop = new AbortController();
      const worker = new InboxWorker(inbox, { source: "orders", maxConcurrency: 4, pollIntervalMs: 200, leaseMs: shortLeaseMs, log: () => {} });
      let wentOnAt = Infinity;
      const ended = worker.run(async ({ idempotencyKey }, tx) => {
        if (idempotencyKey === "k3") wentOnAt = performance.now();
        await write(tx, idempotencyKey);
        for (const sql of hangs[idempotencyKey] ?? []) await run(tx, sql);
      }, stop.signal);
      try {
        await eventually("the attempts hang", () => proxy.silent === 3);
        proxy.failOver();
        const failedOverAt = performance.now();
        await insert(database, [{}], 3);
        await settled(database, "processed");
        assert.ok(wentOnAt - failedOverAt < 3 * shortLeaseMs);
        await eventually("the worker has closed all silent connections", () => proxy.silent === 0);
      } finally {
        stop.abort();
        await ended;
      }
      assert.deepEqual(await effects(database), keys(4));
    });
  }
});
