// The contract tests of clients/README.md about one worker and its handler, for all languages.
import assert from "node:assert/strict";
import { suite } from "node:test";

import pg from "pg";

import { databases, eventually, settled } from "./databases.ts";
import { effects, everyDatabase, exists, inbox, insert, keys, type Step, servers, shortLeaseMs, testEach, testFrameworks } from "./processes.ts";

const wait: Step = { do: "wait" };
const sql = (text: string): Step => ({ do: "sql", text });
const failOnce: Step = { do: "fail", text: "no stock", attempt: 0 };

suite("contract", { concurrency: 6 }, () => {
  testEach("5 a handler that outlasts its lease keeps its message", everyDatabase, async ({ database, start }) => {
    await insert(database, [{ steps: [wait] }]);
    const worker = start({ leaseMs: shortLeaseMs });
    await worker.waiting();
    const other = start();
    // The first lease has ended a second ago, and a renewed one lasts. SQLite needs no renewal.
    const seconds = shortLeaseMs / 1000 + 1;
    const outlasted = {
      postgresql: `now() BETWEEN claimed_at + interval '${seconds} seconds' AND lease_expires_at`,
      mysql: `UTC_TIMESTAMP(6) BETWEEN claimed_at + INTERVAL ${seconds} SECOND AND lease_expires_at`,
      sqlite: "julianday(lease_expires_at) < julianday('now')",
    };
    await exists(database, `SELECT 1 FROM inbox WHERE ${outlasted[database.kind]}`);
    worker.send("go");
    await settled(database, "processed");
    assert.deepEqual([worker.messages().length, other.messages().length, await effects(database)], [1, 0, ["k0"]]);
  });

  testEach("1 every field reaches the handler, and 2 its writes and the end of the message are one commit", everyDatabase, async ({ database, start }) => {
    await insert(database, [{ steps: [wait] }]);
    if (database.kind === "mysql") await database.sql("ALTER TABLE effects CONVERT TO CHARACTER SET utf8mb4");
    const id = "0a1b2c3d-1111-4111-8111-111111111111";
    const createdAt = `2021-02-03T04:05:06.789000${database.kind === "mysql" ? "" : "Z"}`;
    await database.sql(
      `INSERT INTO inbox (id, source, idempotency_key, aggregate_id, event_type, payload, headers, correlation_id, trace_parent, created_at, consumption)
       VALUES ('${id}', 'orders', 'key "1" 🐘 ', 'a', 'created', '{"id": 12345678901234567890}', '{"x-a": "b", "n": 1, "none": null}',
               'c', 't', '${createdAt}', 'pull')`,
    );
    const worker = start({ maxConcurrency: 1 });
    await worker.waiting();
    assert.deepEqual([await effects(database), await inbox(database, "state")], [[], [["processing"], ["pending"]]]);
    worker.send("go");
    await settled(database, "processed");
    await worker.stop();
    assert.deepEqual(await effects(database), ["k0", 'key "1" 🐘 ']);
    const [bare, full] = worker.messages();
    assert.deepEqual(full, {
      id,
      source: "orders",
      idempotencyKey: 'key "1" 🐘 ',
      aggregateId: "a",
      eventType: "created",
      payload: '{"id": 12345678901234567890}',
      headers: { "x-a": "b", n: "1" },
      correlationId: "c",
      traceParent: "t",
      createdAtMs: Date.UTC(2021, 1, 3, 4, 5, 6, 789),
      attempt: 0,
    });
    assert.deepEqual([bare?.aggregateId, bare?.eventType, bare?.correlationId, bare?.traceParent, bare?.headers], ["", "", "", "", {}]);
  });

  testEach("3 a failed attempt leaves nothing and is repeated later, and 13 nothing of it is published", everyDatabase, async ({ database, start }) => {
    await insert(database, [{ steps: [{ do: "publish", text: "shipped" }, { ...failOnce, text: "no stock 🐘\nforged, password=hunter2" }, wait] }]);
    await database.sql(`UPDATE inbox SET headers = '{"x-tenant": "acme"}'`);
    const worker = start();
    await worker.waiting();
    const [[lastError] = []] = await inbox(database, "last_error");
    assert.match(String(lastError), /^handler: .*no stock 🐘\sforged, password=\[REDACTED\]$/);
    const [first, second] = worker.events.filter(({ event }) => event === "begin");
    assert.deepEqual([first?.message.attempt, second?.message.attempt], [0, 1]);
    assert.ok(Number(second?.timeMs) - Number(first?.timeMs) >= 790, "the first pause is 800 ms at least");
    worker.send("go");
    await settled(database, "processed");
    await worker.stop();
    assert.deepEqual(await effects(database), ["k0"]);
    const json = (value: unknown) => (typeof value === "string" ? JSON.parse(value) : value);
    assert.deepEqual(
      (await database.sql("SELECT * FROM outbox")).map((row) => [row.topic, row.key, json(row.payload), json(row.headers)]),
      [["shipped", "k0", { order: 7 }, { "x-tenant": "acme" }]],
    );
    assert.match(worker.log, /no stock.*forged/, "one failure is one line");
    assert.doesNotMatch(worker.log, /hunter2/);
  });

  testEach("4 the last attempt, or the handler's decision, makes a dead letter", everyDatabase, async ({ database, start }) => {
    await insert(database, [{ steps: [{ do: "dead", text: "unknown order" }] }, { steps: [{ do: "fail", text: "no stock" }] }]);
    const worker = start({ maxAttempts: 2 });
    await settled(database, "dead");
    await worker.stop();
    assert.match((await inbox(database, "last_error")).join("\n"), /^handler: .*unknown order.*\nhandler: .*no stock$/);
    assert.deepEqual(worker.messages().map((message) => message.idempotencyKey).sort(), ["k0", "k1", "k1"]);
    assert.deepEqual(await effects(database), []);
  });

  testEach("6 a message that another worker took over is not completed", everyDatabase, async ({ database, start }) => {
    const takeOver = "UPDATE inbox SET claim_token = '22222222-2222-4222-8222-222222222222'";
    // On SQLite nobody else can write while the handler runs.
    await insert(database, [{ steps: database.kind === "sqlite" ? [sql(takeOver), wait] : [wait] }]);
    const worker = start();
    await worker.waiting();
    if (database.kind !== "sqlite") await database.sql(takeOver);
    worker.send("stop", "go");
    await worker.stop();
    assert.deepEqual([await inbox(database, "state, attempt"), await effects(database)], [[["processing", 0]], []]);
    assert.match(worker.log, /another worker has taken over/);
  });

  testEach("6 the handler of a message that another worker took over is cancelled", servers, async ({ database, start }) => {
    await insert(database, [{ steps: [wait] }]);
    const worker = start({ leaseMs: shortLeaseMs });
    await worker.waiting();
    await database.sql("UPDATE inbox SET claim_token = '22222222-2222-4222-8222-222222222222', lease_expires_at = '2100-01-01'");
    await worker.stop();
    assert.deepEqual([await inbox(database, "state, attempt"), await effects(database)], [[["processing", 0]], []]);
  });

  testEach("8 a stop lets running handlers finish and starts no others", everyDatabase, async ({ database, start }) => {
    await insert(database, [{ steps: [wait] }, {}]);
    const worker = start({ maxConcurrency: 1 });
    await worker.waiting();
    worker.send("stop", "go");
    await worker.stop();
    assert.deepEqual([await inbox(database, "state"), await effects(database)], [[["processed"], ["pending"]], ["k0"]]);
  });

  testEach("9 handlers that outlast the grace period are cancelled, and no attempt is counted", everyDatabase, async ({ database, start }) => {
    // A query that is running does not hold the worker up either.
    const sleep = `SELECT ${database.kind === "mysql" ? "SLEEP" : "pg_sleep"}(600) AS ${database.address}`;
    await insert(database, [{ steps: [database.kind === "sqlite" ? wait : sql(sleep)] }]);
    const worker = start({ shutdownGraceMs: 1 });
    if (database.kind === "sqlite") await worker.waiting();
    else if (database.kind === "mysql") await exists(database, `SELECT 1 FROM information_schema.processlist WHERE info = '${sleep}'`);
    else await exists(database, `SELECT 1 FROM pg_stat_activity WHERE query = '${sleep}'`);
    await worker.stop();
    assert.deepEqual([await inbox(database, "state, attempt, crashes"), await effects(database)], [[["pending", 0, 0]], []]);
  });

  testEach("14 many messages of one aggregate hold no other one up", servers, async ({ database, start }) => {
    await insert(database, [...Array(200).fill({ aggregate: "a", steps: [wait] }), { aggregate: "b" }]);
    // The claim that finds the other aggregate must not wait for the next poll.
    start({ pollIntervalMs: 600_000 });
    await exists(database, "SELECT 1 FROM inbox WHERE aggregate_id = 'b' AND state = 'processed'");
    assert.deepEqual(await effects(database), ["k200"]);
  });

  testEach("16 a worker outlives an outage of its database, and nothing is done twice", ["postgresql"], async ({ database, start }) => {
    await insert(database, [{ steps: [wait] }, {}, {}]);
    const worker = start({ leaseMs: 3000, maxConcurrency: 1 });
    await worker.waiting();
    const admin = new pg.Client();
    await admin.connect();
    try {
      await admin.query(`ALTER DATABASE ${database.address} ALLOW_CONNECTIONS false`);
      await admin.query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = $1", [database.address]);
      await eventually("the worker cannot claim", () => worker.log.includes("cannot read the inbox"));
      worker.send("go");
      await admin.query(`ALTER DATABASE ${database.address} ALLOW_CONNECTIONS true`);
    } finally {
      await admin.end();
    }
    await settled(database, "processed");
    assert.deepEqual(await effects(database), keys(3));
  });

  testEach("20 by default, an aggregate waits while its message waits for the next attempt", everyDatabase, async ({ database, start }) => {
    await insert(database, [
      { aggregate: "a", steps: [failOnce] },
      { aggregate: "a", steps: [{ do: "dead", text: "a dead letter holds nothing" }] },
      { aggregate: "a" },
      { steps: [failOnce] },
    ]);
    // A message that was held has not crashed.
    const worker = start({ maxCrashes: 1 });
    await settled(database, "processed", "dead");
    await worker.stop();
    const order = worker.messages().filter(({ aggregateId }) => aggregateId === "a");
    assert.deepEqual(order.map((message) => message.idempotencyKey), ["k0", "k0", "k1", "k2"]);
    assert.deepEqual(await effects(database), ["k0", "k2", "k3"]);
  });

  testFrameworks("20 by default, an aggregate waits", ["pgx", "spring", "django", "sqlalchemy"], async ({ database, start }) => {
    await insert(database, [{ aggregate: "a", steps: [failOnce] }, { aggregate: "a" }]);
    const worker = start();
    await settled(database, "processed");
    await worker.stop();
    assert.deepEqual(worker.messages().map((message) => message.idempotencyKey), ["k0", "k0", "k1"]);
  });

  testEach("20 without keepOrder, later messages pass one that waits for its next attempt", ["sqlite"], async ({ database, start }) => {
    await insert(database, [{ aggregate: "a", steps: [{ do: "fail", text: "no stock" }] }, { aggregate: "a" }]);
    start({ keepOrder: false });
    await exists(database, "SELECT 1 FROM effects WHERE effect = 'k1'");
    assert.deepEqual(await inbox(database, "state = 'dead'"), [[0], [0]]);
  });

  testEach("46 a header is found in any letter case", ["sqlite"], async ({ database, start }) => {
    const finding = (...names: string[]) => ({ steps: names.map((text) => ({ do: "header" as const, text })) });
    await insert(database, [finding("X-Tenant-Id", "x-tenant-id", "eventname"), finding("X-Other")]);
    await database.sql(`UPDATE inbox SET headers = '{"x-tenant-id": "acme", "EventName": "paid"}'`);
    start({ maxAttempts: 1 });
    await settled(database, "processed", "dead");
    assert.deepEqual(await inbox(database, "state"), [["processed"], ["dead"]]);
  });

  testEach("47 published text arrives unchanged, whatever the connection's character set is", ["mysql"], async ({ database, start, language }) => {
    await insert(database, [{ steps: [{ do: "sql", text: "SET NAMES latin1" }, { do: "publish", text: "Zoë 🐘" }, { do: "sql", text: "SET NAMES utf8mb4" }] }]);
    start({ maxAttempts: 1 });
    await settled(database, "processed", "dead");
    // MariaDB's driver for Java refuses such a connection itself.
    const isRefused = language === "java" && (await effects(database)).length === 0;
    assert.deepEqual(await database.sql("SELECT topic FROM outbox"), isRefused ? [] : [{ topic: "Zoë 🐘" }]);
  });

  testEach("21 the tables may be in another schema", servers, async ({ database, start }) => {
    // On MySQL a schema is a database. The tables of the worker's own database stay, and must stay empty.
    const home = database.kind === "mysql" ? await databases.mysql() : database;
    const schema = database.kind === "mysql" ? home.address : "Queue-Box";
    const prefix = database.kind === "mysql" ? `${schema}.` : `"${schema}".`;
    await insert(home, [{ steps: [failOnce, { do: "publish", text: "shipped" }] }]);
    if (database.kind === "postgresql") {
      await database.sql(`CREATE SCHEMA "${schema}"; ALTER TABLE inbox SET SCHEMA "${schema}"; ALTER TABLE outbox SET SCHEMA "${schema}"`);
    }
    start({ schema });
    await exists(database, `SELECT 1 FROM ${prefix}inbox WHERE state = 'processed'`);
    assert.deepEqual((await database.sql(`SELECT topic FROM ${prefix}outbox`)).map((row) => row.topic), ["shipped"]);
    assert.deepEqual(await effects(database), ["k0"]);
  });

  testEach("22 a handler that ends the transaction makes a dead letter, and does not run again", everyDatabase, async ({ database, start }) => {
    await insert(database, [
      { steps: [sql("COMMIT")] },
      { steps: [sql("COMMIT"), failOnce] },
      { steps: [sql("COMMIT"), sql("BEGIN")] },
      { steps: [sql("ROLLBACK")] },
      // Its own savepoints end nothing, and no connection is left in a bad state.
      { steps: [sql("SAVEPOINT own"), sql("ROLLBACK TO SAVEPOINT own")] },
    ]);
    const worker = start({ maxConcurrency: 1 });
    await settled(database, "processed", "dead");
    await worker.stop();
    assert.deepEqual((await inbox(database, "state")).flat(), ["dead", "dead", "dead", "dead", "processed"]);
    const errors = (await inbox(database, "last_error")).flat().slice(0, 4);
    for (const error of errors) assert.match(String(error), /^handler: .*ended the worker's transaction/);
    assert.match(String(errors[1]), /no stock/);
    assert.deepEqual(await effects(database), ["k0", "k1", "k2", "k4"]);
    assert.equal(worker.log.match(/ended the worker's transaction/g)?.length, 4);
  });

  testEach("22 a deadlock, which ends the transaction too, is an ordinary failure", servers, async ({ database, start }) => {
    await database.sql("CREATE TABLE stock (id INT PRIMARY KEY, items INT); INSERT INTO stock VALUES (1, 0), (2, 0)");
    const lock = (id: number) => sql(`UPDATE stock SET items = items + 1 WHERE id = ${id}`);
    await insert(database, [{ steps: [lock(1), wait, lock(2)] }, { steps: [lock(2), wait, lock(1)] }]);
    const worker = start();
    await worker.waiting(2);
    worker.send("go");
    await settled(database, "processed", "dead");
    assert.deepEqual((await inbox(database, "state, attempt")).sort(), [["processed", 0], ["processed", 1]]);
    assert.deepEqual(await effects(database), keys(2));
  });

  testEach("22 an error of the handler's own hides neither a deadlock nor a commit", ["mysql"], async ({ database, start }) => {
    await database.sql("CREATE TABLE stock (id INT PRIMARY KEY, items INT); INSERT INTO stock VALUES (1, 0), (2, 0)");
    const lock = (id: number): Step => ({ do: "try", text: `UPDATE stock SET items = items + 1 WHERE id = ${id}` });
    await insert(database, [{ steps: [lock(1), wait, lock(2)] }, { steps: [lock(2), wait, lock(1)] }]);
    const worker = start({ maxConcurrency: 2 });
    await worker.waiting(2);
    // These run on the connections that have just had the deadlock.
    const duplicate: Step = { do: "try", text: "INSERT INTO stock VALUES (1, 0)", attempt: 0 };
    await insert(database, [{ steps: [sql("COMMIT"), failOnce] }, { steps: [sql("CREATE TABLE other (id INT)"), duplicate] }], 2);
    worker.send("go");
    await settled(database, "processed", "dead");
    assert.deepEqual((await inbox(database, "state, attempt")).sort(), [["dead", 0], ["dead", 0], ["processed", 0], ["processed", 1]]);
    assert.deepEqual(await effects(database), keys(4));
  });

  testEach("23 a handler is cancelled at its time limit, also in a query, and its attempt has failed", everyDatabase, async ({ database, start }) => {
    const sleep = sql(`SELECT ${database.kind === "mysql" ? "SLEEP" : "pg_sleep"}(600)`);
    await insert(database, [{ steps: [database.kind === "sqlite" ? wait : sleep] }]);
    const worker = start({ handlerTimeoutMs: 200, maxAttempts: 2 });
    await settled(database, "dead");
    await worker.stop();
    assert.match(String(await inbox(database, "attempt, last_error")), /^1,handler: .*exceeded its time limit of 200ms$/);
    assert.deepEqual(await effects(database), []);
  });

  testEach("23 handlers that reach their time limit behind a lock leave no session waiting", servers, async ({ database, start }) => {
    const isMysql = database.kind === "mysql";
    await database.sql("CREATE TABLE stock (item INT PRIMARY KEY)");
    const reserve = "INSERT INTO stock VALUES (1)";
    const steps = [...(isMysql ? [sql("SET innodb_lock_wait_timeout = 600")] : []), sql(reserve)];
    await insert(database, [{ steps }, { steps }]);
    const waiting = isMysql
      ? `SELECT 1 FROM information_schema.processlist WHERE db = DATABASE() AND info = '${reserve}'`
      : "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
    const whileLocked = async (tx: { query(sql: string): Promise<unknown> }): Promise<void> => {
      await tx.query(reserve);
      start({ handlerTimeoutMs: 1000, maxAttempts: 1 });
      await settled(database, "dead");
      await eventually("no session waits", async () => (await database.sql(waiting)).length === 0);
    };
    await database.inbox().transaction(whileLocked, new AbortController().signal, 600_000);
    for (const [error] of await inbox(database, "last_error")) assert.match(String(error), /exceeded its time limit/);
  });

  testEach("29 a constraint that is violated at the commit is named", ["postgresql"], async ({ database, start }) => {
    await database.sql("CREATE TABLE stock (item INT CONSTRAINT item_once UNIQUE DEFERRABLE INITIALLY DEFERRED)");
    await insert(database, [{ steps: [sql("INSERT INTO stock VALUES (1), (1)")] }]);
    await start({ handleDue: true, maxAttempts: 1 }).exited();
    assert.match(String(await inbox(database, "state, last_error")), /^dead,.*item_once/);
  });

  testEach("24 one call handles what is due, and returns", everyDatabase, async ({ database, start }) => {
    await insert(database, [{ aggregate: "a" }, { aggregate: "a" }, { aggregate: "a" }, {}, {}]);
    await database.sql(`UPDATE inbox SET scheduled_at = '2100-01-01T00:00:00.000000${database.kind === "mysql" ? "" : "Z"}' WHERE idempotency_key = 'k4'`);
    assert.match(await start({ handleDue: true, pollIntervalMs: 600_000, handlerTimeoutMs: 600_000 }).exited(), /due processed: 4$/m);
    assert.deepEqual(await effects(database), keys(4));
  });

  testEach("24 that call fails with the first error of a handler or of the database", ["sqlite"], async ({ database, start }) => {
    await insert(database, [{ steps: [{ do: "fail", text: "no stock" }] }, { steps: [{ do: "dead", text: "unknown order" }] }, {}]);
    assert.match(await start({ handleDue: true }).exited(), /due failed: .*no stock$/m);
    assert.deepEqual((await inbox(database, "state")).flat(), ["pending", "dead", "processed"]);
    await database.sql("DROP TABLE inbox");
    assert.match(await start({ handleDue: true }).exited(), /due failed: .*no such table/s);
  });

  testEach("25 a handler runs in the trace of its message, whose span gets the error without secrets", ["sqlite"], async ({ database, start }) => {
    const parent = `00-${"1".repeat(32)}-${"2".repeat(16)}-01`;
    await insert(database, [{ steps: [{ do: "dead", text: "password=hunter2" }] }]);
    await database.sql(`UPDATE inbox SET trace_parent = '${parent}'`);
    const worker = start({ trace: true });
    await settled(database, "dead");
    await worker.stop();
    assert.match(worker.log.split("\n").find((line) => line.includes("in trace")) ?? "", new RegExp(parent));
    assert.match(worker.log, new RegExp(`span.*${parent}.*password=\\[REDACTED\\]`));
    assert.doesNotMatch(worker.log, /hunter2/);
  });

  testEach("26 the next message of an aggregate follows after one claim, without a pause", ["postgresql"], async ({ database, start }) => {
    await database.sql(`CREATE TABLE claims ();
      CREATE FUNCTION count_claim() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO claims DEFAULT VALUES; RETURN NULL; END';
      CREATE TRIGGER counted AFTER UPDATE ON inbox WHEN (current_query() LIKE '%SKIP LOCKED%') EXECUTE FUNCTION count_claim()`);
    await insert(database, Array(20).fill({ aggregate: "a", steps: [wait] }));
    const worker = start({ pollIntervalMs: 600_000 });
    // The second claim looks for other aggregates, and the last one finds the inbox empty.
    await exists(database, "SELECT 1 FROM claims OFFSET 1");
    worker.send("go");
    await settled(database, "processed");
    await exists(database, "SELECT 1 FROM claims OFFSET 21");
    await worker.stop();
    // A worker claims once more when it begins to listen, and after a `next` that found nothing.
    const claims = (await database.sql("SELECT 1 FROM claims")).length;
    assert.ok(claims <= 24, `${claims} claims`);
  });

  testEach("26 a new aggregate is found behind the backlog of a busy one", ["postgresql"], async ({ database, start }) => {
    await insert(database, [...Array(5).fill({ aggregate: "a" }), ...Array(100).fill({ aggregate: "a", steps: [wait] })]);
    await start({ pollIntervalMs: 1000 }).waiting();
    await insert(database, [{ aggregate: "b" }], 105);
    await exists(database, "SELECT 1 FROM effects WHERE effect = 'k105'");
  });
});
