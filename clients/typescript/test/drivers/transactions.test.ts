// Contract tests 36 to 38 for each driver and ORM.
import assert from "node:assert/strict";
import { suite, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { type InboxOptions, InboxWorker, type OutboxTransaction } from "../../dist/index.js";
import { databases, eventually, receive, settled } from "../databases.ts";
import { inbox as columns, effects } from "../processes.ts";
import { type Driver, drivers } from "./drivers.ts";

const writeSetting = (name: string): string => `INSERT INTO effects SELECT current_setting('${name}')`;

async function testDriver(t: TestContext, kind: keyof typeof drivers, connect: (database: string) => Driver): Promise<void> {
  const database = await databases[kind]();
  const { inbox, write, run, nest } = connect(database.address);
  const worker = (options: Partial<InboxOptions> = {}): InboxWorker<OutboxTransaction> =>
    new InboxWorker(inbox, { source: "orders", leaseMs: 600_000, pollIntervalMs: 20, log: () => {}, ...options });
  const handleAll = async (options: Partial<InboxOptions>, handler: Parameters<InboxWorker<OutboxTransaction>["run"]>[0]): Promise<void> => {
    const stop = new AbortController();
    await Promise.all([worker(options).run(handler, stop.signal), settled(database, "processed", "dead").finally(() => stop.abort())]);
  };
  await database.sql("CREATE TABLE account (id INT PRIMARY KEY, balance INT)");
  t.beforeEach(() => database.sql("DELETE FROM inbox; DELETE FROM effects; DELETE FROM account; INSERT INTO account VALUES (1, 0)"));

  // The second test gets the connections of the first.
  for (const options of [{ isolation: "serializable" }, {}] as const) {
    await t.test(`36 two credits conflict only if they are serializable: ${JSON.stringify(options)}`, async () => {
      await receive(database, null, null);
      let readers = 0;
      await handleAll({ ...options, maxConcurrency: 2 }, async (_, tx) => {
        await run(tx, "SELECT balance FROM account");
        readers++;
        await eventually("both have read", () => readers >= 2);
        await run(tx, "UPDATE account SET balance = balance + 100");
      });
      assert.deepEqual([await database.sql("SELECT balance FROM account"), readers > 2], [[{ balance: 200 }], "isolation" in options]);
    });
  }

  if (kind === "postgresql") {
    await t.test("36 a handler may begin with SET TRANSACTION", async () => {
      await receive(database, null);
      await worker({ maxAttempts: 1 }).handleDue(async (_, tx) => {
        await run(tx, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE");
        await run(tx, writeSetting("transaction_isolation"));
      });
      assert.deepEqual(await effects(database), ["serializable"]);
    });

    await t.test("36 a late SET TRANSACTION costs no attempt if the handler hides its error, unlike an error that it passes on", async () => {
      await receive(database, null, null, null);
      let calls = 0;
      await handleAll({ maxAttempts: 1, maxConcurrency: 1 }, async (_, tx) => {
        if (++calls === 1) return;
        if (calls === 2) await run(tx, "SELECT 1 / 0");
        await Promise.resolve(run(tx, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")).catch(() => Promise.reject(new Error("cannot refund")));
        await run(tx, writeSetting("transaction_isolation"));
      });
      assert.deepEqual([await effects(database), calls], [["serializable"], 4]);
    });

    await t.test("41 a handler that waits before its first statement holds no snapshot", async () => {
      await receive(database, null);
      let sessions: unknown[] = [];
      await worker({ isolation: "read committed" }).handleDue(async () => {
        sessions = await database.sql(`SELECT DISTINCT backend_xmin FROM pg_stat_activity JOIN pg_locks USING (pid)
          WHERE datname = current_database() AND locktype = 'advisory'`);
      });
      assert.deepEqual(sessions, [{ backend_xmin: null }]);
    });

    await t.test("36 a renewal fails a handler at repeatable read, and the advised lease cures that", async () => {
      await receive(database, null);
      const lease = async (): Promise<number> => Number((await columns(database, "lease_expires_at"))[0][0]);
      await handleAll({ isolation: "repeatable read", leaseMs: 9000, maxAttempts: 1 }, async () => {
        const first = await lease();
        await eventually("a renewal", async () => (await lease()) > first);
      });
      assert.match(`${await columns(database, "last_error")}`, /more than three times the handler's duration\)$/);
      await database.sql("UPDATE inbox SET state = 'pending'");
      assert.equal(await worker({ isolation: "repeatable read" }).handleDue(() => sleep(3500)), 1);
    });

    await t.test("40 a backlog is handled in order", async () => {
      await receive(database, ...Array(8).fill("a"));
      const seen: number[] = [];
      await worker().handleDue((message) => void seen.push(message.payload.n));
      assert.deepEqual(seen, [0, 1, 2, 3, 4, 5, 6, 7]);
    });

    await t.test("37 attempts have no session name of their own", async () => {
      await receive(database, null, null);
      await worker({ isolation: "read committed" }).handleDue(async (_, tx) => void (await run(tx, writeSetting("application_name"))));
      assert.equal(new Set(await effects(database)).size, 1);
    });
  }

  await t.test("38 a handler that goes on after the loss of its connection writes nothing", async () => {
    await receive(database, null);
    const ignore = (): void => {};
    const goOn = async (tx: OutboxTransaction): Promise<void> => {
      await run(tx, kind === "mysql" ? "KILL CONNECTION_ID()" : "SELECT pg_terminate_backend(pg_backend_pid())").then(ignore, ignore);
      // At once, and after the pool has had time to connect again.
      for (const pauseMs of [0, 100, 300, 0]) {
        await write(tx, "outside").then(ignore, ignore);
        await nest?.(tx, async (inner) => void (await write(inner, "outside"))).catch(ignore);
        await sleep(pauseMs);
      }
    };
    let lost: Promise<void> | undefined;
    await handleAll({ maxConcurrency: 2, leaseMs: 12_000 }, async (_, tx) => {
      await write(tx, "inside");
      lost ??= goOn(tx);
      await lost;
    });
    assert.deepEqual([await columns(database, "state, attempt"), await effects(database)], [[["processed", 1]], ["inside"]]);
  });
}

suite("transactions", { concurrency: 5 }, () => {
  for (const kind of ["postgresql", "mysql"] as const) {
    for (const [name, connect] of Object.entries(drivers[kind])) {
      test(`${kind}, ${name}`, { concurrency: 1 }, (t) => testDriver(t, kind, connect));
    }
  }
});

test("the worker waits for a slow completion, however many leases that takes", async () => {
  const database = await databases.postgresql();
  await database.sql(`CREATE FUNCTION linger() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(9); RETURN NULL; END';
    CREATE TRIGGER slow AFTER UPDATE ON inbox FOR EACH ROW WHEN (NEW.state = 'processed') EXECUTE FUNCTION linger()`);
  await receive(database, null);
  const { inbox } = drivers.postgresql.Kysely(database.address);
  assert.equal(await new InboxWorker({ ...inbox, evict: async () => [] }, { source: "orders", leaseMs: 4000 }).handleDue(() => {}), 1);
});
