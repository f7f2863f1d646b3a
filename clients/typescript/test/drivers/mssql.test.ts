// No SQL Server takes part. The requests of the real package are answered here, which tests what is sent and what is made of a response.
import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { type TestContext, test } from "node:test";

import mssql from "mssql";

import { fromMssql, type InboxHandler, type InboxOptions, InboxWorker, publish } from "../../dist/index.js";

const row = {
  id: "1111111a-1111-4111-8111-111111111111",
  source: "orders",
  idempotency_key: "k",
  aggregate_id: "a",
  event_type: null,
  payload: '{"order": 7}',
  headers: "{}",
  correlation_id: null,
  trace_parent: null,
  created_at: new Date("2030-01-02T03:04:05.678Z"),
  attempt: 0,
  crashes: 0,
  claim_token: "22222222-2222-4222-8222-222222222222",
};

/** Handles `row`, and returns what was sent, with the values in the place of their parameters. */
async function handle(t: TestContext, handler: InboxHandler<mssql.Transaction>, changed = 1, options: Partial<InboxOptions> = {}): Promise<string[]> {
  const sent: string[] = [];
  const stop = new AbortController();
  let transaction = 1;
  for (const name of ["begin", "commit", "rollback"] as const) {
    t.mock.method(mssql.Transaction.prototype, name, async (level?: number) => void sent.push(level ? `${name} ${level}` : name));
  }
  t.mock.method(mssql.Request.prototype, "batch", async (sql: string) => void sent.push(sql));
  t.mock.method(mssql.Request.prototype, "query", async function (this: mssql.Request, sql: string) {
    sent.push(sql.replace(/@(p\d+)/g, (_, name) => JSON.stringify(this.parameters[name].value)));
    if (/^(COMMIT|FAIL)$/.test(sql)) {
      transaction++;
      throw Object.assign(new mssql.RequestError("refused"), { number: sql === "COMMIT" ? 266 : 1205 });
    }
    // A server with NOCOUNT as its default reports no counts.
    const selected = sql.endsWith("SELECT @@ROWCOUNT AS changed") ? { changed } : { id: String(transaction) };
    return { recordset: [sql.includes("sp_getapplock") ? { ...row, id: row.id.toUpperCase() } : selected], rowsAffected: [] };
  });
  const pool = new mssql.ConnectionPool({ server: "unused.example" });
  const worker = new InboxWorker(fromMssql(pool), { source: "orders", schema: "shop", keepOrder: true, log: () => {}, ...options });
  await worker.run((message, tx, signal) => {
    stop.abort();
    return handler(message, tx, signal);
  }, stop.signal);
  await assert.rejects(publish(pool as never, { topic: "next", payload: 1 }), /a pool has no transaction/);
  return sent;
}

test("the claim is one command, and a handler's message is published before the commit", async (t) => {
  const [claim, ...others] = await handle(t, async ({ payload, createdAt }, tx) => {
    await publish(tx, { schema: "shop", id: row.id, topic: "next", key: "k", payload, scheduledAt: createdAt });
  });
  assert.match(claim, /^SET NOCOUNT.*@Resource = "orders".*TOP \(50\).*FROM \[shop\]\.inbox\n.*COMMIT TRANSACTION;/s);
  for (const column of Object.keys(row)) assert.match(claim.slice(claim.lastIndexOf("SELECT")), new RegExp(`i\\.${column}\\b`));
  assert.deepEqual(others.map((sql) => sql.split(/\s/)[0]), ["begin", "SELECT", "INSERT", "SELECT", "UPDATE", "commit"]);
  const values = `"${row.id}","next","{\\"order\\":7}","k","2030-01-02 03:04:05.678000"`;
  assert.equal(others[2].split(";")[0], `INSERT INTO [shop].outbox ([id],[topic],[payload],[key],[scheduled_at]) VALUES (${values})`);
  assert.match(others[4], new RegExp(`N'processed'.*id = "${row.id}".*claim_token = "${row.claim_token}"`, "s"));
});

test("36 the isolation level is set for the transaction, and reset before its end", async (t) => {
  for (const [changed, end] of ["rollback", "commit"].entries()) {
    const sent = await handle(t, () => {}, changed, { isolation: "serializable" });
    assert.equal(sent[1], `begin ${mssql.ISOLATION_LEVEL.SERIALIZABLE}`);
    assert.equal(sent[sent.indexOf(end) - 1], "SET TRANSACTION ISOLATION LEVEL READ COMMITTED");
  }
});

test("a completion that changes no row is rolled back", async (t) => {
  const sent = await handle(t, () => {}, 0);
  assert.equal(sent.at(-2), "rollback");
  assert.match(sent.at(-1) ?? "", /lost its lease/);
});

test("an error with which the server rolls back is an ordinary failure", async (t) => {
  const sent = await handle(t, async (_, tx) => void (await tx.request().query("FAIL")));
  assert.equal(sent.at(-2), "rollback");
  assert.match(sent.at(-1) ?? "", /SET attempt = attempt \+ 1.*"handler: RequestError: refused"/s);
});

test("44 a statement without a response closes the idle connections", async (t) => {
  t.mock.method(mssql.Request.prototype, "query", () => new Promise(() => {}));
  const socket = new PassThrough().on("error", () => {});
  const pool = Object.assign(new mssql.ConnectionPool({ server: "unused.example" }), { pool: { free: [{ resource: { socket } }] } });
  const worker = new InboxWorker(fromMssql(pool), { source: "orders", leaseMs: 100 });
  await assert.rejects(worker.handleDue(() => {}), /did not respond in time/);
  assert.ok(socket.destroyed);
});

test("a handler that commits makes a dead letter", async (t) => {
  const sent = await handle(t, async (_, tx) => void (await tx.request().query("COMMIT")));
  assert.match(sent.at(-1) ?? "", /N'dead', last_error = "handler: ended the worker's transaction/);
});
