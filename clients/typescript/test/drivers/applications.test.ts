// The testing module, everyday values, traces and time limits, with each driver and ORM.
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { suite, test } from "node:test";

import { context, propagation, trace } from "@opentelemetry/api";
import { NodeTracerProvider } from "@opentelemetry/sdk-trace-node";

import { fromSqlite, type InboxDatabase, InboxWorker, JsonText, type OutboxTransaction, publish, TestTables } from "../../dist/index.js";
import { databases, eventually, receive } from "../databases.ts";
import { drivers } from "./drivers.ts";

new NodeTracerProvider().register();
const tracer = trace.getTracer("shop");
const options = { source: "orders", leaseMs: 600_000, maxAttempts: 1 };

async function testTables(pool: OutboxTransaction, inbox: InboxDatabase<OutboxTransaction>, schema?: string): Promise<void> {
  const tables = new TestTables(pool, schema);
  const received = { source: "orders", payload: [7], idempotencyKey: "k", aggregateId: "a", eventType: "e", headers: { h: "i" } };
  const binary = { topic: "binary", payloadBytes: new Uint8Array([0, 255]), contentType: "avro/binary" };
  for (let run = 0; run < 2; run++) {
    await tables.create();
    await tables.clear();
    await tables.receive(received);
    await new InboxWorker(inbox, { ...options, schema }).handleDue(async (message, tx) => {
      assert.deepEqual({ ...message, ...received }, message);
      await publish(tx, { schema, topic: "values", key: 0, payload: [2n ** 64n, new Map([["a", new Set([1])]])], headers: { b: "🐘" } });
      await publish(tx, { schema, topic: "text", key: 7n, payload: new JsonText('{"n": 1}') });
      await publish(tx, { schema, ...binary });
      await publish(tx, { schema, topic: "gone", tombstone: true });
    });
    assert.deepEqual(await tables.published(), [
      { topic: "values", key: "0", payload: ["18446744073709551616", { a: [1] }], headers: { b: "🐘" } },
      { topic: "text", key: "7", payload: { n: 1 } },
      binary,
      { topic: "gone", tombstone: true },
    ]);
  }
}

test("tables are created, filled, listed and emptied on SQLite", async () => {
  const sqlite = new DatabaseSync(":memory:");
  await testTables(sqlite, fromSqlite(sqlite));
});

test("only handlers make spans", async () => {
  const database = await databases.sqlite();
  const inbox = database.inbox();
  const recorded: boolean[] = [];
  const record = (): void => void recorded.push(tracer.startSpan("query").isRecording());
  const claim: typeof inbox.claim = (...given) => {
    record();
    return inbox.claim(...given);
  };
  await receive(database, null);
  await new InboxWorker({ ...inbox, claim }, options).handleDue(record);
  assert.deepEqual(recorded, [false, true, false]);
});

suite("applications", { concurrency: 3 }, () => {
  for (const kind of ["postgresql", "mysql"] as const) {
    for (const [name, connect] of Object.entries(drivers[kind])) {
      test(`${name}, ${kind}`, { concurrency: 1 }, async (t) => {
        const database = await databases[kind]();
        const { inbox, pool, transaction, run } = connect(database.address);
        const schema = `${database.address}_own`;

        await t.test("tables are created, filled, listed and emptied", () => testTables(pool, inbox, schema));

        await t.test("publish takes the current trace, where the outbox has a column for it", async () => {
          const carrier: Record<string, string> = {};
          await database.sql(`ALTER TABLE ${schema}.outbox DROP COLUMN trace_parent`);
          await transaction((tx) =>
            tracer.startActiveSpan("request", async () => {
              propagation.inject(context.active(), carrier);
              await Promise.all([publish(tx, { topic: "current", payload: 1 }), publish(tx, { topic: "own", payload: 1, traceParent: "own" })]);
              await publish(tx, { schema, topic: "no column", payload: 1 });
            }),
          );
          const rows = await database.sql("SELECT trace_parent FROM outbox ORDER BY sequence");
          assert.deepEqual(rows.map((row) => row.trace_parent), [carrier.traceparent, "own"]);
        });

        await t.test("the time limit ends a query in the server", { timeout: 240_000 }, async () => {
          const sleep = kind === "mysql" ? "SELECT SLEEP(600)" : "SELECT pg_sleep(600)";
          const running = {
            mysql: `SELECT 1 FROM information_schema.processlist WHERE db = DATABASE() AND info = '${sleep}'`,
            postgresql: "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'",
          }[kind];
          await receive(database, null);
          const lines: string[] = [];
          const worker = new InboxWorker(inbox, { ...options, handlerTimeoutMs: 200, log: (line) => lines.push(line) });
          await assert.rejects(worker.handleDue(async (_, tx) => void (await run(tx, sleep))), /time limit/);
          await eventually("the query has ended", async () => (await database.sql(running)).length === 0);
          assert.doesNotMatch(lines.join(), /cannot/);
        });
      });
    }
  }
});
