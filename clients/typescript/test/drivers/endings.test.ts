// Contract tests 31 to 34 for each driver and ORM.
import assert from "node:assert/strict";
import { suite, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import type { Knex } from "knex";

import { type InboxOptions, InboxWorker, type OutboxTransaction, publish } from "../../dist/index.js";
import { databases, eventually, namedSessions, receive } from "../databases.ts";
import { inbox as columns, effects } from "../processes.ts";
import { type Driver, drivers } from "./drivers.ts";
import type { PrismaClient } from "./generated/postgresql/client.ts";

const never = new Promise<never>(() => {});

async function testDriver(t: TestContext, kind: keyof typeof drivers, name: string, connect: (database: string) => Driver): Promise<void> {
  const database = await databases[kind]();
  const { inbox, pool, write, run, nest } = connect(database.address);
  const worker = (options: Partial<InboxOptions> = {}): InboxWorker<OutboxTransaction> =>
    new InboxWorker(inbox, { source: "orders", leaseMs: 600_000, maxAttempts: 1, log: () => {}, ...options });
  const within: NonNullable<Driver["nest"]> = nest ?? ((tx, work) => work(tx));
  t.beforeEach(() => database.sql("DELETE FROM inbox; DELETE FROM effects"));
  t.afterEach(() => eventually("no session has kept its name", async () => (await namedSessions(database)) === 0));

  await t.test("31 the transaction of an earlier attempt refuses calls", async () => {
    await receive(database, null, null, null);
    const kept: OutboxTransaction[] = [];
    const handling = worker().handleDue(async ({ idempotencyKey }, tx) => {
      for (const earlier of kept) {
        await assert.rejects(async () => write(earlier, "late"));
        await assert.rejects(publish(earlier, { topic: "late", payload: 1 }));
      }
      await within(tx, async (inner) => void kept.push(tx, inner));
      await write(tx, idempotencyKey);
      if (idempotencyKey === "k0") throw new Error("no stock");
    });
    await assert.rejects(handling, /no stock/);
    assert.deepEqual([await effects(database), await database.sql("SELECT 1 FROM outbox")], [["k1", "k2"], []]);
  });

  await t.test("31 a branch that keeps writing during the rollback leaves nothing", async () => {
    await receive(database, null, null, null, null);
    const branches: Promise<unknown>[] = [];
    const handling = worker().handleDue(async ({ payload }, tx) => {
      const begun = Promise.withResolvers<void>();
      const keepWriting = async (on: OutboxTransaction): Promise<void> => {
        for (let count = 0; count < 50; count++) await write(on, "late").then(() => begun.resolve());
      };
      branches.push((payload.n % 2 ? within(tx, keepWriting) : keepWriting(tx)).catch(() => {}));
      await begun.promise;
      throw new Error("no stock");
    });
    await assert.rejects(handling, /no stock/);
    await Promise.all(branches);
    assert.deepEqual(await effects(database), []);
  });

  await t.test("31 a nested transaction that fails late does not roll another message back", async () => {
    await receive(database, null, null);
    const go = Promise.withResolvers<void>();
    let late: Promise<unknown> | undefined;
    const handling = worker().handleDue(async (_, tx) => {
      if (!late) {
        await new Promise<void>((begun) => {
          late = within(tx, () => Promise.resolve(begun()).then(() => go.promise)).catch(() => {});
        });
        throw new Error("no stock");
      }
      await within(tx, async (inner) => {
        await write(inner, "kept");
        go.reject(new Error("late"));
        await late;
      });
    });
    await assert.rejects(handling, /no stock/);
    assert.deepEqual(await effects(database), ["kept"]);
  });

  if (name === "Prisma" && kind === "postgresql") {
    await t.test("31 an operation with several statements does not outlast the rollback", async () => {
      await receive(database, null);
      let operation: Promise<unknown> | undefined;
      const handling = worker().handleDue(async (_, tx) => {
        // Prisma splits these rows, because a statement cannot have that many parameters.
        operation = (tx as PrismaClient).effects.createMany({ data: Array(33_000).fill({ effect: "late" }) }).catch(() => {});
        throw new Error("no stock");
      });
      await assert.rejects(handling, /no stock/);
      await operation;
      assert.equal((await effects(database)).length, 0);
    });
  }

  await t.test("32 handlers that hang, in a query or not, are released at the end of the grace period", async () => {
    await receive(database, null, null, null);
    const stop = new AbortController();
    let begun = 0;
    await worker({ maxConcurrency: 3, shutdownGraceMs: 100 }).run(async ({ payload }, tx) => {
      await write(tx, "cancelled");
      if (++begun === 3) stop.abort();
      if (payload.n === 0) await run(tx, kind === "mysql" ? "SELECT SLEEP(600)" : "SELECT pg_sleep(600)");
      await (payload.n === 1 ? within(tx, () => never) : never);
    }, stop.signal);
    assert.deepEqual([await columns(database, "state, attempt, crashes"), await effects(database)], [Array(3).fill(["pending", 0, 0]), []]);
  });

  await t.test("32 the time limit frees a pool that two workers have exhausted", async () => {
    await receive(database, ...Array(10).fill(null));
    const full = Promise.withResolvers<void>();
    let begun = 0;
    const handler = async (): Promise<void> => {
      if (++begun === 10) full.resolve();
      await full.promise;
      await run(pool, "SELECT 1");
      await never;
    };
    await Promise.allSettled([1, 2].map(() => worker({ maxConcurrency: 5, handlerTimeoutMs: 1000 }).handleDue(handler)));
    assert.deepEqual(await columns(database, "state, crashes"), Array(10).fill(["dead", 0]));
  });

  await t.test("33 a handler that ends after its lease completes", async () => {
    await receive(database, "a");
    assert.equal(await worker().handleDue(async () => void (await database.sql("UPDATE inbox SET lease_expires_at = scheduled_at"))), 1);
  });

  // The other adapters can withdraw a claim that is late.
  if (kind === "postgresql" && name !== "pg") {
    await t.test("33 a late claim does not take over the worker's own message", async () => {
      await receive(database, "a", "a");
      const handling = worker().handleDue(async () => {
        await database.sql("UPDATE inbox SET lease_expires_at = now() WHERE state = 'processing'");
        assert.deepEqual(await inbox.claim({ source: "orders", batch: 2, lease_ms: 600_000, cand_limit: 50 }, 600_000), []);
      });
      assert.equal(await handling, 2);
    });
  }

  if (name === "Knex" && kind === "mysql") {
    await t.test("32 a cancellation that comes too late does not cost the connection", async () => {
      await receive(database, null);
      let id: unknown;
      const interrupt = ({ sql }: { sql: string }): void => {
        if (!sql.includes("RELEASE_LOCK")) return;
        (pool as Knex).off("query", interrupt);
        throw new Error("Query execution was interrupted");
      };
      await worker().handleDue(async (_, tx) => {
        [[{ id }]] = await (tx as Knex).raw("SELECT CONNECTION_ID() AS id");
        (pool as Knex).on("query", interrupt);
      });
      assert.equal((await database.sql(`SELECT 1 FROM information_schema.processlist WHERE id = ${id}`)).length, 1);
    });
  }

  if (name.includes("postgres.js")) {
    await t.test("a session that the server has ended is not blamed on the handler", async () => {
      await receive(database, null);
      const handling = worker().handleDue(async (_, tx) => {
        await database.sql(`SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
          WHERE datname = current_database() AND state = 'idle in transaction'`);
        await sleep(100);
        await write(tx, "lost");
      });
      await assert.rejects(handling);
      assert.match(`${await columns(database, "last_error")}`, /connection/i);
    });
  }

  await t.test("34 a silent session is ended once it has lost its lease", async () => {
    await receive(database, null);
    let evicted = 0;
    const handling = worker().handleDue(async (_, tx) => {
      await write(tx, "lost");
      await database.sql("UPDATE inbox SET lease_expires_at = scheduled_at");
      evicted = await eventually("it is evicted", async () => (await inbox.evict?.({ source: "orders", lease_ms: 100 }, 600_000))?.length);
    });
    await assert.rejects(handling);
    assert.deepEqual([evicted, await effects(database)], [1, []]);
  });
}

suite("endings", { concurrency: 5 }, () => {
  for (const kind of ["postgresql", "mysql"] as const) {
    for (const [name, connect] of Object.entries(drivers[kind])) {
      test(`${kind}, ${name}`, { concurrency: 1 }, (t) => testDriver(t, kind, name, connect));
    }
  }
});
