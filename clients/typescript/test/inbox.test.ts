// The contract tests of clients/README.md that every database passes, by their numbers.
import assert from "node:assert/strict";
import { once } from "node:events";
import { suite, test } from "node:test";

import { DeadLetterError, type InboxHandler, type InboxMessage, type InboxOptions, InboxWorker } from "@alternayte/queuebox-inbox";

import { databases, eventually, receive, settled, type TestDatabase } from "./databases.ts";
import { shortLeaseMs } from "./processes.ts";

/** Starts a worker with short times; returns what stops it and waits for its end. */
function start(database: TestDatabase, handler: InboxHandler<any>, options: Partial<InboxOptions> = {}) {
  const stop = new AbortController();
  const all = { source: "orders", pollIntervalMs: 20, log: () => {}, ...options };
  const ended = new InboxWorker(database.inbox(), all).run(handler, stop.signal);
  return () => {
    stop.abort();
    return ended;
  };
}

for (const [kind, open] of Object.entries(databases)) {
  suite(kind, { concurrency: 4 }, () => {
    test("1 every field reaches the handler", async () => {
      const database = await open();
      await database.sql(
        `INSERT INTO inbox (source, idempotency_key, aggregate_id, event_type, payload, headers, correlation_id, trace_parent, consumption)
         VALUES ('orders', 'key "1" 🐘 ', 'a', 'created', '{"id": 12345678901234567890}', '{"x-a": "b", "n": 1, "none": null}', 'c', 't', 'pull')`,
      );
      await receive(database, null);
      const messages = new Map<string, InboxMessage>();
      const stop = start(database, (message) => void messages.set(message.idempotencyKey, message));
      await settled(database, "processed");
      await stop();
      const [row] = await database.sql("SELECT id, created_at FROM inbox WHERE aggregate_id = 'a'");
      const { payload, payloadText, ...message } = messages.get('key "1" 🐘 ')!;
      assert.deepEqual(message, {
        id: row.id,
        source: "orders",
        idempotencyKey: 'key "1" 🐘 ',
        aggregateId: "a",
        eventType: "created",
        headers: { "x-a": "b", n: "1" },
        correlationId: "c",
        traceParent: "t",
        createdAt: new Date(row.created_at),
        attempt: 0,
      });
      assert.equal(payload.id, "12345678901234567890");
      assert.match(payloadText, /12345678901234567890/);
      const { aggregateId, eventType, correlationId, traceParent, headers } = messages.get("k0")!;
      assert.deepEqual([aggregateId, eventType, correlationId, traceParent, headers], [null, null, null, null, {}]);
    });

    test("2 writes of the handler and the end of the message are one commit", async () => {
      const database = await open();
      await receive(database, null);
      const stop = start(database, async (_, tx) => {
        await database.write(tx, "done");
        const [seen] = await database.sql("SELECT (SELECT count(*) FROM effects) AS effects, state FROM inbox");
        assert.deepEqual([Number(seen.effects), seen.state], [0, "processing"]);
      });
      await settled(database, "processed");
      await stop();
      assert.equal((await database.sql("SELECT * FROM effects")).length, 1);
    });

    test("3 a failed attempt leaves nothing and is repeated later", async () => {
      const database = await open();
      await receive(database, null);
      const stop = start(database, async (message, tx) => {
        await database.write(tx, `attempt ${message.attempt}`);
        if (message.attempt === 0) throw new Error("no \0 stock 🐘", { cause: "password=hunter2" });
      });
      const [failed] = await eventually("an attempt fails", async () => {
        const rows = await database.sql("SELECT * FROM inbox WHERE attempt = 1");
        return rows.length > 0 && rows;
      });
      assert.equal(failed.last_error, "handler: Error: no \ufffd stock 🐘; caused by: password=[REDACTED]");
      assert.ok(new Date(failed.scheduled_at) > new Date(failed.created_at));
      await settled(database, "processed");
      await stop();
      assert.deepEqual((await database.sql("SELECT effect FROM effects")).map((row) => row.effect), ["attempt 1"]);
    });

    test("4 the last attempt and a DeadLetterError make a dead letter", async () => {
      const database = await open();
      await receive(database, null, null);
      let attempts = 0;
      const handler = (message: InboxMessage) => {
        if (message.payload.n === 0) throw new DeadLetterError("unknown order");
        attempts++;
        return Promise.reject("no stock");
      };
      const stop = start(database, handler, { maxAttempts: 2 });
      await settled(database, "dead");
      await stop();
      const rows = await database.sql("SELECT last_error FROM inbox ORDER BY idempotency_key");
      assert.deepEqual(rows.map((row) => row.last_error), ["handler: DeadLetterError: unknown order", "handler: no stock"]);
      assert.equal(attempts, 2);
    });

    test("6 a message that another worker took over is not completed", async () => {
      const database = await open();
      await receive(database, null);
      const takenOver = Promise.withResolvers<void>();
      const handler: InboxHandler<any> = async (_, tx, signal) => {
        await database.write(tx, "lost");
        const takeOver = "UPDATE inbox SET claim_token = '22222222-2222-4222-8222-222222222222'";
        // On SQLite nobody else can write now.
        await (kind === "sqlite" ? tx.exec(takeOver) : database.sql(takeOver));
        takenOver.resolve();
        if (kind === "sqlite") return;
        await once(signal, "abort");
        throw new Error("whatever a cancelled handler throws is no failed attempt");
      };
      const stop = start(database, handler, { leaseMs: shortLeaseMs });
      await takenOver.promise;
      await stop();
      const [row] = await database.sql("SELECT state, attempt FROM inbox");
      assert.deepEqual({ ...row }, { state: "processing", attempt: 0 });
      assert.equal((await database.sql("SELECT * FROM effects")).length, 0);
    });

    test("8 a stop lets running handlers finish and starts no others", async () => {
      const database = await open();
      await receive(database, null, null);
      const begun = Promise.withResolvers<void>();
      const goOn = Promise.withResolvers<void>();
      const stop = start(database, async () => {
        begun.resolve();
        await goOn.promise;
      });
      await begun.promise;
      const stopped = stop();
      goOn.resolve();
      await stopped;
      const states = await database.sql("SELECT state FROM inbox ORDER BY state");
      assert.deepEqual(states.map((row) => row.state), ["pending", "processed"]);
    });

    test("9 handlers that outlast the grace are cancelled, and no attempt is counted", async () => {
      const database = await open();
      await receive(database, null);
      const begun = Promise.withResolvers<void>();
      const handler: InboxHandler<any> = async (_, tx, signal) => {
        await database.write(tx, "cancelled");
        begun.resolve();
        // A query that is running ends too.
        const sleep = { postgresql: "SELECT pg_sleep(60)", mysql: "SELECT SLEEP(60)", sqlite: "" }[database.kind];
        await (sleep ? tx.query(sleep) : once(signal, "abort"));
      };
      const stop = start(database, handler, { shutdownGraceMs: 0 });
      await begun.promise;
      await stop();
      const [row] = await database.sql("SELECT state, attempt, crashes FROM inbox");
      assert.deepEqual({ ...row }, { state: "pending", attempt: 0, crashes: 0 });
      assert.equal((await database.sql("SELECT * FROM effects")).length, 0);
    });

    test("11 an idle worker looks into the inbox once per interval", async () => {
      const inbox = (await open()).inbox();
      let claims = 0;
      const counting = { ...inbox, claim: (...given: Parameters<typeof inbox.claim>) => (claims++, inbox.claim(...given)) };
      const stop = new AbortController();
      const begun = performance.now();
      const ended = new InboxWorker(counting, { source: "orders", pollIntervalMs: 50 }).run(() => {}, stop.signal);
      await eventually("it polls", () => claims >= 5);
      stop.abort();
      await ended;
      assert.ok(claims <= 1 + (performance.now() - begun) / 45);
    });
  });
}

test("a bad option is an error that names it", async () => {
  const inbox = (await databases.sqlite()).inbox();
  const make = (options: object) => () => new InboxWorker(inbox, { source: "orders", ...options });
  assert.throws(make({ source: " " }), { name: "TypeError", message: "source: required" });
  assert.throws(make({ maxConcurrency: 2 }), { name: "RangeError", message: /^maxConcurrency: invalid value 2/ });
  assert.throws(make({ leaseMs: NaN }), /^RangeError: leaseMs: /);
  make({ leaseMs: undefined })();
});
