import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";

import { fromSqlite, type InboxTracer, InboxWorker, publish } from "@alternayte/queuebox-inbox";

import { databases, receive, settled } from "./databases.ts";

test("a failure is one line of the log, whatever its error contains", async () => {
  const database = await databases.sqlite();
  await receive(database, null);
  const lines: string[] = [];
  const stop = new AbortController();
  const worker = new InboxWorker(database.inbox(), { source: "orders", maxAttempts: 1, log: (line) => void lines.push(line) });
  await worker.run(() => {
    stop.abort();
    throw new Error("one\r\nqueuebox: two\u2028three\u202e");
  }, stop.signal);
  assert.equal(lines.length, 1);
  assert.ok(lines[0].endsWith(String.raw`one\r\nqueuebox: two\u{2028}three\u{202e}`), lines[0]);
});

test("on SQLite a schema is an attached database", async (t) => {
  const database = await databases.sqlite();
  await receive(database, null);
  const connection = new DatabaseSync(":memory:", { timeout: 5000 });
  t.after(() => connection.close());
  connection.prepare("ATTACH ? AS queue").run(database.address);
  connection.exec("CREATE TABLE inbox (other); CREATE TABLE outbox (other)");
  const stop = new AbortController();
  await new InboxWorker(fromSqlite(connection), { source: "orders", schema: "queue" }).run(async (_, tx) => {
    stop.abort();
    await publish(tx, { schema: "queue", topic: "next", payload: 1 });
  }, stop.signal);
  await settled(database, "processed");
  assert.equal((await database.sql("SELECT 1 FROM outbox")).length, 1);
});

test("an invalid schema or transaction is refused before any SQL", async () => {
  const connection = { exec: () => assert.fail("no SQL"), prepare: () => assert.fail("no SQL") };
  for (const schema of ["", 'a"b', "a.b", "a\n", "a:source"]) {
    assert.throws(() => new InboxWorker(fromSqlite(connection), { source: "orders", schema }), /^TypeError: schema: invalid value/);
    await assert.rejects(publish(connection, { schema, topic: "next", payload: 1 }), /^TypeError: schema: invalid value/);
  }
  const { inSchema: _, ...own } = fromSqlite(connection);
  assert.throws(() => new InboxWorker(own, { source: "orders", schema: "queue" }), /^TypeError: schema: this database has no/);
  await assert.rejects(publish({} as never, { topic: "next", payload: 1 }), /^TypeError: tx: must be a transaction of/);
});

for (const kind of ["postgresql", "mysql"] as const) {
  test(`a handler that never returns gives up its place at the time limit (${kind})`, async () => {
    const database = await databases[kind]();
    await receive(database, null, null);
    const worker = new InboxWorker(database.inbox(), { source: "orders", handlerTimeoutMs: 20, maxAttempts: 1, log: () => {} });
    let abandoned: unknown;
    const hang = (_: unknown, tx: unknown): Promise<void> => {
      abandoned ??= tx;
      return new Promise(() => {});
    };
    await assert.rejects(worker.handleDue(hang), /^TimeoutError: exceeded its time limit of 20ms$/);
    assert.equal((await database.sql("SELECT 1 FROM inbox WHERE state = 'dead'")).length, 2);
    await assert.rejects(database.write(abandoned, "late"));
  });
}

test("a faulty tracer neither repeats a handler nor hides a failure", async () => {
  const tracers: [InboxTracer, RegExp, number][] = [
    [async () => {}, /tracer: must call/, 0],
    [() => assert.fail("broken"), /broken/, 0],
    [async (_, attempt) => void attempt(), /no stock/, 1],
    [(_, attempt) => attempt().catch(attempt), /no stock/, 1],
  ];
  for (const [tracer, error, calls] of tracers) {
    const database = await databases.sqlite();
    await receive(database, null);
    const handler = test.mock.fn(() => assert.fail("no stock"));
    await assert.rejects(new InboxWorker(database.inbox(), { source: "orders", maxAttempts: 1, tracer, log: () => {} }).handleDue(handler), error);
    assert.equal(handler.mock.callCount(), calls);
  }
});

test("an isolation level that cannot be applied is refused", () => {
  const own = { maxConcurrency: 1, claim: async () => [], execute: async () => 0, evict: async () => [], isGone: async () => false, transaction: async () => {} };
  assert.throws(() => new InboxWorker(own, { source: "orders", isolation: "snapshot" as never }), /isolation: unsupported value "snapshot"/);
  assert.throws(() => new InboxWorker(own, { source: "orders", isolation: "serializable" }), /isolation: this database has no/);
});
