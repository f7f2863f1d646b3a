// Contract test 44 for the ORMs and postgres.js.
import assert from "node:assert/strict";
import { suite, test } from "node:test";

import type { Knex } from "knex";

import { InboxWorker } from "../../dist/index.js";
import { databases, eventually, settled } from "../databases.ts";
import { inbox as columns, effects, exists, insert, keys, shortLeaseMs } from "../processes.ts";
import { SilentProxy, silentAtCommit, silentAtNextStatement } from "../proxy.ts";
import { drivers } from "./drivers.ts";

const hangsInHandler = [silentAtNextStatement, "SELECT 1"];
const hangs: Record<string, string[]> = { k1: [silentAtNextStatement], k2: [silentAtCommit] };
/** `left` is the number of silent connections that the driver lets nobody close. */
async function failOver(kind: keyof typeof drivers, name: string, hanging: number, left: number): Promise<void> {
  const database = await databases[kind]();
  const proxy = await SilentProxy.add(database);
  const { inbox, run, write, transaction } = drivers[kind][name]?.(database.address, database.env) ?? assert.fail(name);
  // This leaves idle connections in the pool.
  await Promise.all(Array.from({ length: 10 }, () => transaction(async () => {})));
  await insert(database, Array(hanging).fill({}));
  const stop = new AbortController();
  const maxConcurrency = Math.min(hanging + 1, inbox.maxConcurrency);
  const worker = new InboxWorker(inbox, { source: "orders", maxConcurrency, pollIntervalMs: 200, leaseMs: shortLeaseMs, log: () => {} });
  let failedOverAt = Infinity;
  let wentOnAt = Infinity;
  const ended = worker.run(async ({ idempotencyKey }, tx) => {
    const hasFailedOver = failedOverAt < Infinity;
    await write(tx, idempotencyKey);
    if (hasFailedOver) wentOnAt = Math.min(wentOnAt, performance.now());
    else for (const sql of hangs[idempotencyKey] ?? hangsInHandler) await run(tx, sql);
  }, stop.signal);
  try {
    await eventually("the attempts hang", () => proxy.silent === hanging);
    // With this, no connection of a full pool is idle.
    if (hanging === inbox.maxConcurrency) {
      proxy.silenceAt(/inbox/);
      await eventually("a statement of the worker hangs", () => proxy.silent > hanging);
    }
    proxy.failOver();
    failedOverAt = performance.now();
    await insert(database, [{}], hanging);
    await settled(database, "processed");
    assert.ok(wentOnAt - failedOverAt < 3 * shortLeaseMs, `it went on after ${wentOnAt - failedOverAt} ms`);
    await eventually("the worker has closed the silent connections", () => proxy.silentAfterLogin <= left);
  } finally {
    stop.abort();
    await ended;
  }
  assert.deepEqual(await effects(database), keys(hanging + 1));
}

suite("44 a worker goes on after a fail-over whose old connections stay silent", { concurrency: 12 }, () => {
  for (const [kind, name, left] of [
    ["postgresql", "Drizzle on pg", 0],
    ["postgresql", "Knex", 0],
    ["postgresql", "Kysely", 0],
    ["postgresql", "Prisma", 0],
    // The one that listens, and the one that commits.
    ["postgresql", "postgres.js", 2],
    ["postgresql", "Drizzle on postgres.js", 2],
    // The one that listens, and those of handlers.
    ["postgresql", "postgres.js 3", 10],
    ["mysql", "Drizzle", 0],
    ["mysql", "Knex", 0],
    ["mysql", "Kysely", 0],
    ["mysql", "Prisma", 0],
  ] as const) {
    test(`${kind}, ${name}`, () => failOver(kind, name, 3, Math.min(left, 4)));
    // The pool of `mariadb` cannot open a connection beyond its limit.
    if (kind === "mysql" && name === "Prisma") continue;
    test(`${kind}, ${name}, with all connections in use`, () => failOver(kind, name, 9, left));
  }

  test("22 but not with a message whose handler has committed a transaction of Knex, which gives its connection back", async () => {
    const database = await databases.mysql();
    const { inbox, write } = drivers.mysql.Knex?.(database.address) ?? assert.fail();
    await insert(database, [{}]);
    const handling = new InboxWorker(inbox, { source: "orders", leaseMs: shortLeaseMs, log: () => {} }).handleDue(async (_, tx) => {
      await write(tx, "k0");
      await (tx as Knex.Transaction).commit();
      await exists(database, `SELECT 1 FROM inbox WHERE attempt > 0 OR lease_expires_at > claimed_at + INTERVAL ${(2 * shortLeaseMs) / 1000} SECOND`);
    });
    await assert.rejects(handling, /ended the worker's transaction/);
    assert.deepEqual([await columns(database, "state"), await effects(database)], [[["dead"]], ["k0"]]);
  });
});
