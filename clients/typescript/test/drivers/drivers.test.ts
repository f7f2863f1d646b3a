import assert from "node:assert/strict";
import { once } from "node:events";
import { after, suite, type TestContext, test } from "node:test";

import { drizzle } from "drizzle-orm/node-postgres";
import knex from "knex";
import pg from "pg";
import postgres from "postgres";

import {
  fromDrizzle,
  fromKnex,
  fromPg,
  fromPostgres,
  type InboxDatabase,
  type InboxHandler,
  type InboxMessage,
  type InboxOptions,
  InboxWorker,
  outsideOfTransaction,
  publish,
} from "../../dist/index.js";
import { databases, eventually, receive, settled, type TestDatabase } from "../databases.ts";
import { type Driver, drivers } from "./drivers.ts";

const ENDED = /^handler: ended the worker's transaction/;
const STRAY = (error: Error): boolean => /writes outside of the worker's transaction/.test(`${error} ${error.cause}`);

/** Runs a worker until `until` is ready. */
async function work<Tx>(
  inbox: InboxDatabase<Tx>,
  handler: InboxHandler<Tx>,
  until: () => Promise<unknown>,
  options: Partial<InboxOptions> = {},
): Promise<void> {
  const stop = new AbortController();
  const lines: string[] = [];
  const log = (line: string): void => void lines.push(line);
  const ended = new InboxWorker(inbox, { source: "orders", pollIntervalMs: 20, log, ...options }).run(handler, stop.signal);
  try {
    await until();
  } catch (cause) {
    throw new Error(`the worker logged: ${lines.slice(0, 3).join("\n")}`, { cause });
  } finally {
    stop.abort();
    await ended;
  }
}

async function column(database: TestDatabase, query: string): Promise<unknown[]> {
  return (await database.sql(query)).map((row) => Object.values(row)[0]);
}

const effects = (database: TestDatabase): Promise<unknown[]> => column(database, "SELECT effect FROM effects ORDER BY effect");
const hasFailed = (database: TestDatabase) => (): Promise<unknown> =>
  eventually("a failed attempt", async () => (await column(database, "SELECT 1 FROM inbox WHERE last_error IS NOT NULL")).length > 0);

/** One database serves the tests of a driver, one after the other. */
async function testDriver(t: TestContext, kind: keyof typeof drivers, connect: (database: string) => Driver): Promise<void> {
  const database = await databases[kind]();
  const { inbox, pool, transaction, write, run, nest } = connect(database.address);
  t.beforeEach(async () => {
    for (const table of ["inbox", "outbox", "effects"]) await database.sql(`DELETE FROM ${table}`);
  });

  await t.test("a message is published with the transaction, or not at all", async () => {
    const message = {
      topic: "order.paid?",
      payload: { order: 7, note: "it's $1 \\ ?" },
      key: "customer-7 🐘",
      headers: { "x-tenant": "acme" },
      scheduledAt: new Date("2030-01-02T03:04:05.678Z"),
      maxAttempts: 3,
      id: "11111111-1111-4111-8111-111111111111",
      traceParent: "00-1-1-01",
    };
    const failing = transaction(async (tx) => {
      await publish(tx, { topic: "never", payload: 1 });
      throw new Error("no");
    });
    await assert.rejects(failing, /^Error: no$/);
    await assert.rejects(publish(pool, message), /^TypeError: tx: a pool has no transaction/);
    await transaction(async (tx) => void (await publish(tx, message)));
    const rows = await database.sql("SELECT * FROM outbox");
    assert.equal(rows.length, 1);
    const { topic, payload, key, headers, scheduled_at, max_attempts, id, trace_parent } = rows[0];
    assert.deepEqual(
      { topic, payload, key, headers, scheduledAt: scheduled_at, maxAttempts: max_attempts, id, traceParent: trace_parent },
      message,
    );
  });

  await t.test("a claim that fails says why", async () => {
    await database.sql("ALTER TABLE inbox RENAME TO elsewhere");
    const lines: string[] = [];
    await work(inbox, () => {}, () => eventually("a failure", () => lines.length > 0), { log: (line) => void lines.push(line) });
    await database.sql("ALTER TABLE elsewhere RENAME TO inbox");
    assert.match(lines[0] ?? "", /inbox.* does(n't| not) exist/);
  });

  await t.test("a handler's write with the pool is refused, unless it is meant to repeat", async () => {
    await receive(database, null);
    // The request of another user writes while the handler runs.
    const begun = Promise.withResolvers<void>();
    const other = begun.promise.then(() => write(pool, "of another request"));
    await new InboxWorker(inbox, { source: "orders" }).handleDue(async (_, tx) => {
      begun.resolve();
      await run(pool, "SELECT 1");
      await assert.rejects(async () => run(pool, "/* note */ INSERT INTO effects VALUES ('stray')"), STRAY);
      await assert.rejects(async () => transaction(async (own) => void (await write(own, "stray"))), STRAY);
      // A tagged template of postgres.js calls the pool itself, which the library cannot watch.
      if (typeof pool !== "function" || "client" in pool) await assert.rejects(async () => write(pool, "stray"), STRAY);
      await outsideOfTransaction(() => write(pool, "may repeat"));
      await other;
      await write(tx, "once");
    });
    assert.deepEqual(await effects(database), ["may repeat", "of another request", "once"]);
  });

  await t.test("a handler gets every field, and its writes are committed with the end of the message", async () => {
    await database.sql(
      `INSERT INTO inbox (source, idempotency_key, aggregate_id, event_type, payload, headers, trace_parent, consumption)
       VALUES ('orders', 'key 🐘', 'a', 'created', '{"ü🐘": 12345678901234567890}', '{"x_a": "b"}', 't', 'pull')`,
    );
    const messages: InboxMessage[] = [];
    await work(
      inbox,
      async (message, tx) => {
        messages.push(message);
        await write(tx, "done");
        await publish(tx, { topic: "next", payload: "text" });
      },
      () => settled(database, "processed"),
    );
    const [{ id, created_at }] = await database.sql("SELECT id, created_at FROM inbox");
    const payloadText = '{"ü🐘": 12345678901234567890}';
    assert.deepEqual(messages, [
      {
        id,
        source: "orders",
        idempotencyKey: "key 🐘",
        aggregateId: "a",
        eventType: "created",
        payload: { "ü🐘": "12345678901234567890" },
        payloadText,
        headers: { x_a: "b" },
        correlationId: null,
        traceParent: "t",
        createdAt: created_at,
        attempt: 0,
      },
    ]);
    assert.deepEqual(await effects(database), ["done"]);
    assert.deepEqual(await column(database, "SELECT payload FROM outbox"), ["text"]);
  });

  await t.test("a failed statement leaves nothing, also of a nested transaction, and order is kept", async () => {
    await receive(database, "a", "a");
    const handled: string[] = [];
    await work(
      inbox,
      async ({ idempotencyKey, attempt }, tx) => {
        const effect = `${idempotencyKey}/${attempt}`;
        handled.push(effect);
        await (nest ? nest(tx, async (inner) => void (await write(inner, effect))) : write(tx, effect));
        if (effect === "k0/0") await run(tx, "DELETE FROM missing");
      },
      () => settled(database, "processed"),
      { keepOrder: true },
    );
    assert.deepEqual(handled, ["k0/0", "k0/1", "k1/0"]);
    assert.deepEqual(await effects(database), ["k0/1", "k1/0"]);
  });

  await t.test("a handler whose lease was renewed completes, unless another worker has taken over", async () => {
    await receive(database, null, null);
    const lease = async (id: string): Promise<number> =>
      Number((await column(database, `SELECT lease_expires_at FROM inbox WHERE id = '${id}'`))[0]);
    let isTaken = false;
    await work(
      inbox,
      async ({ id, idempotencyKey }, tx) => {
        await write(tx, idempotencyKey);
        await run(tx, "SELECT 1 FROM inbox");
        if (idempotencyKey === "k1") {
          await database.sql(`UPDATE inbox SET claim_token = id, lease_expires_at = '2100-01-01' WHERE id = '${id}'`);
          isTaken = true;
          return;
        }
        const first = await lease(id);
        await eventually("a renewal", async () => (await lease(id)) > first);
      },
      () => eventually("both are handled", async () => isTaken && (await effects(database)).length > 0),
      { leaseMs: 9000 },
    );
    assert.deepEqual(await effects(database), ["k0"]);
  });

  await t.test("a cancelled handler leaves nothing", async () => {
    await receive(database, null);
    const begun = Promise.withResolvers<void>();
    await work(
      inbox,
      async (_, tx, signal) => {
        await write(tx, "cancelled");
        begun.resolve();
        await once(signal, "abort");
      },
      () => begun.promise,
      { shutdownGraceMs: 0 },
    );
    assert.deepEqual(await column(database, "SELECT state FROM inbox WHERE attempt = 0"), ["pending"]);
    assert.deepEqual(await effects(database), []);
  });

  await t.test("a handler that returns after its time limit leaves nothing", async () => {
    await receive(database, null);
    const worker = new InboxWorker(inbox, { source: "orders", handlerTimeoutMs: 50, maxAttempts: 1, log: () => {} });
    const late = worker.handleDue(async (_, tx, signal) => void (await Promise.all([write(tx, "late"), once(signal, "abort")])));
    await assert.rejects(late, /exceeded its time limit/);
    assert.deepEqual([await column(database, "SELECT state FROM inbox"), await effects(database)], [["dead"], []]);
  });

  await t.test("a handler that ends the transaction makes a dead letter at once", async () => {
    await receive(database, null, null, null);
    await work(
      inbox,
      async ({ idempotencyKey }, tx) => {
        await write(tx, idempotencyKey);
        await run(tx, idempotencyKey === "k2" ? "ROLLBACK" : "COMMIT");
        if (idempotencyKey === "k1") throw new Error("its own error");
      },
      () => settled(database, "dead"),
    );
    const errors = await column(database, "SELECT last_error FROM inbox WHERE attempt = 0 ORDER BY idempotency_key");
    assert.deepEqual(errors.map((error) => ENDED.test(String(error))), [true, true, true]);
    assert.match(String(errors[1]), /: Error: its own error$/);
    assert.deepEqual(await effects(database), ["k0", "k1"]);
  });

  const waysToFail: Record<string, Driver["run"]> = {
    "with the driver's error": run,
    "with an error of the handler's own": (tx, sql) => run(tx, sql).then(undefined, () => Promise.reject(new Error("cannot reserve"))),
    ...(nest && { "in a nested transaction": (tx, sql) => nest(tx, async (inner) => void (await run(inner, sql))) }),
  };
  for (const [way, update] of kind === "mysql" ? Object.entries(waysToFail) : []) {
    await t.test(`a deadlock ${way} is an ordinary failure`, async () => {
      await database.sql("CREATE TABLE IF NOT EXISTS locks (id INT PRIMARY KEY, n INT); REPLACE INTO locks VALUES (0, 0), (1, 0)");
      await receive(database, null, null);
      const locked = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      await work(
        inbox,
        async ({ payload: { n } }, tx) => {
          await run(tx, `UPDATE locks SET n = n + 1 WHERE id = ${n}`);
          locked[n].resolve();
          await locked[1 - n].promise;
          await update(tx, `UPDATE locks SET n = n + 1 WHERE id = ${1 - n}`);
        },
        () => settled(database, "processed", "dead"),
        { maxConcurrency: 2 },
      );
      assert.deepEqual(await column(database, "SELECT attempt FROM inbox WHERE state = 'processed' ORDER BY 1"), [0, 1]);
      assert.deepEqual(await column(database, "SELECT n FROM locks"), [2, 2]);
    });
  }

  // With Prisma the worker does not notice this commit, as the README says.
  if (kind === "mysql" && nest && !("$transaction" in pool)) {
    await t.test("a commit in a nested transaction is not taken for a deadlock", async () => {
      await receive(database, null);
      await work(inbox, async (_, tx) => void (await nest(tx, async (inner) => void (await run(inner, "COMMIT")))), hasFailed(database));
      assert.deepEqual(await column(database, "SELECT state FROM inbox"), ["dead"]);
    });
  }

  await t.test("the tables are found in the schema of the option", async () => {
    const schema = `${database.address}-Other`;
    const quoted = kind === "mysql" ? `\`${schema}\`` : `"${schema}"`;
    await receive(database, null);
    await database.sql(`CREATE SCHEMA ${quoted}`);
    for (const table of ["inbox", "outbox"]) {
      await database.sql(kind === "mysql" ? `RENAME TABLE ${table} TO ${quoted}.${table}` : `ALTER TABLE ${table} SET SCHEMA ${quoted}`);
    }
    await work(
      inbox,
      async (_, tx) => void (await publish(tx, { schema, topic: "next", payload: 1 })),
      () => eventually("it is published", async () => (await database.sql(`SELECT 1 FROM ${quoted}.outbox`)).length > 0),
      { schema },
    );
    assert.deepEqual(await column(database, `SELECT state FROM ${quoted}.inbox`), ["processed"]);
  });
}

suite("drivers", { concurrency: 5 }, () => {
  for (const kind of ["postgresql", "mysql"] as const) {
    for (const [name, connect] of Object.entries(drivers[kind])) {
      test(`${kind}, ${name}`, { concurrency: 1 }, (t) => testDriver(t, kind, connect));
    }
  }
});

suite("ways to end the worker's transaction without writing COMMIT", () => {
  async function expectDeadLetter<Tx>(connect: (database: string) => InboxDatabase<Tx>, end: (tx: Tx) => Promise<unknown>): Promise<void> {
    const database = await databases.postgresql();
    await receive(database, null);
    await work(connect(database.address), async (_, tx) => void (await end(tx)), hasFailed(database));
    const [{ state, last_error }] = await database.sql("SELECT state, last_error FROM inbox");
    assert.equal(state, "dead");
    assert.match(last_error, ENDED);
  }

  test("a transaction of Drizzle on the handler's client of pg", () =>
    expectDeadLetter(
      (database) => {
        const pool = new pg.Pool({ database });
        after(() => pool.end());
        return fromPg(pool);
      },
      async (tx) => {
        await drizzle(tx).transaction((inner) => inner.execute("INSERT INTO effects VALUES ('early')"));
        throw new Error("fails afterwards");
      },
    ));

  test("commit of Knex", () =>
    expectDeadLetter(
      (database) => {
        const pool = knex({ client: "pg", connection: { database } });
        after(() => pool.destroy());
        return fromKnex(pool);
      },
      async (tx) => tx.commit(),
    ));

  test("rollback of postgres.js", () =>
    expectDeadLetter(
      (database) => {
        const pool = postgres({ database });
        after(() => pool.end());
        return fromPostgres(pool);
      },
      async (tx) => tx.rollback(),
    ));
});

test("what cannot serve a worker is refused", () => {
  assert.throws(() => fromDrizzle(drizzle(new pg.Client())), /^TypeError: Drizzle: the worker needs a pool/);
  assert.throws(() => fromKnex(knex({ client: "mssql" })), /^TypeError: Knex: unsupported database "mssql"/);
  const small = fromDrizzle(drizzle(new pg.Pool({ max: 3 })));
  assert.throws(() => new InboxWorker(small, { source: "orders", maxConcurrency: 3 }), /^RangeError: maxConcurrency: .* from 1 to 2/);
});
