import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";

import { bytesOf, fromMysql, InboxWorker, publish } from "@alternayte/queuebox-inbox";
import mysql from "mysql2/promise";
import pg from "pg";

import { databases, receive, type TestDatabase } from "./databases.ts";

async function connect({ kind, address }: TestDatabase) {
  if (kind === "sqlite") return new DatabaseSync(address);
  const socketPath = process.env.QUEUEBOX_TEST_MYSQL_SOCKET!;
  if (kind === "mysql") return mysql.createConnection({ socketPath, user: "root", database: address });
  const client = new pg.Client({ database: address });
  await client.connect();
  return client;
}

for (const [kind, open] of Object.entries(databases)) {
  test(`13 ${kind}: a message is published with the transaction, or not at all`, async (t) => {
    const database = await open();
    const tx = await connect(database);
    t.after(() => (tx instanceof DatabaseSync ? tx.close() : tx.end()));
    const run = async (sql: string) => (tx instanceof DatabaseSync ? tx.exec(sql) : (tx as pg.Client).query(sql));
    if (kind === "postgresql") {
      // With the permissions of docs/guide/publish.md.
      const role = database.address;
      await database.sql(`CREATE ROLE ${role}; GRANT INSERT ON outbox TO ${role}`);
      await database.sql(`GRANT USAGE ON SEQUENCE outbox_sequence_seq TO ${role}`);
      await run(`SET ROLE ${role}`);
    }

    await run("BEGIN");
    await publish(tx, { topic: "order.created", payload: 1 });
    await run("ROLLBACK");
    await run("BEGIN");
    const first = await publish(tx, { topic: "order.created", payload: "text" });
    const message = {
      topic: "order.paid",
      payload: { order: 7 },
      key: "customer-7 🐘",
      headers: { "x-tenant": "acme" },
      scheduledAt: new Date("2030-01-02T03:04:05.678Z"),
      maxAttempts: 3,
      id: "11111111-1111-4111-8111-111111111111",
      traceParent: "00-1-1-01",
    };
    assert.equal(await publish(tx, message), message.id);
    assert.equal((await database.sql("SELECT * FROM outbox")).length, 0);
    await run("COMMIT");

    const rows = await database.sql("SELECT * FROM outbox ORDER BY sequence");
    const json = (value: unknown) => (kind === "sqlite" ? JSON.parse(value as string) : value);
    assert.equal(rows.length, 2);
    assert.deepEqual([rows[0].id, rows[0].key, rows[0].state], [first, null, "pending"]);
    assert.deepEqual([json(rows[0].payload), json(rows[0].headers)], ["text", {}]);
    const { id, topic, key, max_attempts, trace_parent, scheduled_at, payload, headers } = rows[1];
    assert.deepEqual(
      { id, topic, key, maxAttempts: max_attempts, traceParent: trace_parent, scheduledAt: new Date(scheduled_at) },
      (({ payload, headers, ...others }) => others)(message),
    );
    assert.deepEqual([json(payload), json(headers)], [message.payload, message.headers]);

    await run("BEGIN");
    await publish(tx, { topic: "binary", payloadBytes: Uint8Array.of(8, 0, 255), contentType: "avro/binary" });
    await publish(tx, { topic: "binary", tombstone: true });
    await run("COMMIT");
    const binary = await database.sql("SELECT * FROM outbox WHERE topic = 'binary' ORDER BY sequence");
    assert.deepEqual(
      binary.map((row) => [[...row.payload_bytes], row.content_type]),
      [[[8, 0, 255], "avro/binary"], [[], "tombstone"]],
    );
  });
}

test("a message without topic, payload or transaction is refused before any SQL", async () => {
  const tx = { query: () => assert.fail("no SQL") };
  await assert.rejects(publish(tx, { topic: "", payload: 1 }), /^TypeError: topic: required/);
  await assert.rejects(publish(tx, { topic: "order", payload: undefined }), /^TypeError: payload: required/);
  const payloadBytes = Uint8Array.of(1);
  await assert.rejects(publish(tx, { topic: "order", payloadBytes, contentType: "" }), /^TypeError: contentType: required/);
  await assert.rejects(publish(tx, { topic: "order", payload: 1, tombstone: true }), /^TypeError: payload: set only one/);
  await assert.rejects(publish(new pg.Pool(), { topic: "order", payload: 1 }), /^TypeError: tx: a pool has no transaction/);
});

test("received bytes are decoded, and JSON is no bytes", () => {
  const avro = bytesOf({ payload: { contentType: "avro/binary", payloadBase64: "CAD/" } });
  assert.deepEqual(avro, { bytes: Buffer.of(8, 0, 255), contentType: "avro/binary" });
  assert.deepEqual(bytesOf({ payload: { contentType: null, payloadBase64: null } }), { bytes: null, contentType: null });
  assert.throws(() => bytesOf({ payload: { order: 7 } }), /payloadFormat/);
});

test("47 a worker claims nothing through a character set that would garble it, on mysql", async (t) => {
  const database = await databases.mysql();
  await receive(database, "Zoë 🐘");
  for (const charset of ["latin1_swedish_ci", "utf8_general_ci"]) {
    const pool = mysql.createPool({ socketPath: process.env.QUEUEBOX_TEST_MYSQL_SOCKET ?? "", user: "root", database: database.address, charset });
    t.after(() => pool.end());
    const handling = new InboxWorker(fromMysql(pool), { source: "orders" }).handleDue(() => {});
    await assert.rejects(handling, /'utf8mb4_bin' is not valid for CHARACTER SET '(latin1|utf8)/);
  }
  const pool = mysql.createPool({ socketPath: process.env.QUEUEBOX_TEST_MYSQL_SOCKET ?? "", user: "root", database: database.address });
  t.after(() => pool.end());
  pool.pool.on("connection", (connection) => connection.query("SET character_set_results = latin1"));
  await assert.rejects(new InboxWorker(fromMysql(pool), { source: "orders" }).handleDue(() => {}), /out of range/);
  assert.deepEqual(await database.sql("SELECT state FROM inbox"), [{ state: "pending" }]);
});
