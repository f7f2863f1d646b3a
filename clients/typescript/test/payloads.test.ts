// What an application passes is published as it is, or refused.
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

import { fromSqlite, type InboxMessage, InboxWorker, publish, TestTables } from "@alternayte/queuebox-inbox";

async function open(): Promise<{ database: DatabaseSync; tables: TestTables }> {
  const database = new DatabaseSync(":memory:");
  const tables = new TestTables(database);
  await tables.create();
  return { database, tables };
}

class Money {
  readonly #cents = 1990;

  add(other: Money): number {
    return this.#cents + other.#cents;
  }
}

test("a value that would be written as {} or null is refused", async () => {
  const { database, tables } = await open();
  const refused: [unknown, string][] = [
    [Promise.resolve(7), "is a promise"],
    [new Error("no stock"), "is an Error"],
    [Object.assign(new Error("no stock"), { code: 7 }), "is an Error"],
    [new Date("soon"), "is an invalid date"],
    [Number.NaN, "is NaN"],
    [1 / 0, "is Infinity"],
    [new Map([[{ id: 1 }, 7]]), "is a Map with objects as keys"],
    [new Money(), "(Money) would be written as {}"],
    [new (class extends Money {})(), "would be written as {}"],
    [new ArrayBuffer(1), "(ArrayBuffer) would be written as {}"],
    [new Headers({ a: "b" }), "(Headers) would be written as {}"],
    [new Response("7"), "(Response) would be written as {}"],
    [/a/, "(RegExp) would be written as {}"],
    [[1].values(), "would be written as {}"],
  ];
  for (const [value, reason] of refused) {
    for (const [payload, place] of [[value, "the value"], [{ order: value }, '"order"'], [{ all: [value] }, '"0"']]) {
      const isExplained = ({ message }: Error): boolean => message.startsWith(`payload: ${place} `) && message.includes(reason);
      await assert.rejects(publish(database, { topic: "t", payload }), isExplained, reason);
    }
  }
  await assert.rejects(publish(database, { topic: "t", payload: [Date.now] }), /"0" is a function/);
  await assert.rejects(publish(database, { topic: "t", payload: 1, headers: new Headers({ a: "b" }) as never }), /^TypeError: headers: /);
  for (const key of [Promise.resolve("a"), { id: 7 }, Number.NaN]) {
    await assert.rejects(publish(database, { topic: "t", payload: 1, key: key as never }), /^TypeError: key: must be/);
  }
  assert.deepEqual(await tables.published(), []);
});

test("ordinary values are written as JSON.stringify writes them", async () => {
  const { database } = await open();
  class Ping {
    describe(): string {
      return "ping";
    }
  }
  class Order {
    readonly id = 7;
    readonly total = (): number => this.#total.add(this.#total);
    readonly #total = new Money();
  }
  const payload = {
    empty: [{}, [], null, undefined, "", Object.create(null), new Ping(), new Uint8Array(), runInNewContext("({})")],
    objects: [new Order(), new Date(0), Buffer.of(1), Uint8Array.of(1), new URL("https://shop.example/"), Object(7), Object("7")],
    converted: [Object.assign(new Money(), { toJSON: () => "19.90" }), Object.assign(new Error("x"), { toJSON: () => ({ code: 7 }) })],
    none: { toJSON: () => null },
    absent: undefined,
  };
  await publish(database, { topic: "t", payload });
  await publish(database, { topic: "t", payload: [new Map([[1, new Set()]]), new Map(), 7n], headers: new Map([["a", "b"]]) as never });
  assert.deepEqual(database.prepare("SELECT payload, headers FROM outbox ORDER BY sequence").all().map(Object.values), [
    [JSON.stringify(payload), "{}"],
    ['[{"1":[]},{},"7"]', '{"a":"b"}'],
  ]);
});

test("an unknown field or option is refused", async () => {
  const { database, tables } = await open();
  await assert.rejects(publish(database, { topic: "t", payload: 1, aggregateId: "c" } as never), /aggregateId: unknown field: .* key, /);
  await assert.rejects(tables.receive({ source: "orders", payload: 1, key: "c" } as never), /key: unknown field/);
  assert.throws(() => new InboxWorker(fromSqlite(database), { source: "orders", concurrency: 8 } as never), /concurrency: unknown field/);
});

test("a message can be cloned, and its headers match in any case", async () => {
  const { database, tables } = await open();
  await tables.receive({ source: "orders", payload: { order: 7 }, headers: { "X-Tenant": "acme" } });
  const processed = await new InboxWorker(fromSqlite(database), { source: "orders" }).handleDue((message: InboxMessage) => {
    const { headers } = message;
    assert.deepEqual(structuredClone(message), message);
    assert.deepEqual([headers["x-tenant"], "X-TENANT" in headers, headers.other, "other" in headers], ["acme", true, undefined, false]);
    headers["x-tenant"] = "other";
    headers.added = "1";
    assert.deepEqual(headers, { "X-Tenant": "other", added: "1" });
    return publish(database, { topic: "t", payload: 1, headers }).then(() => {});
  });
  assert.equal(processed, 1);
  assert.deepEqual((await tables.published())[0]?.headers, { "X-Tenant": "other", added: "1" });
});

test("a source has one handler, which any number of workers may run", async () => {
  const { database } = await open();
  const stop = new AbortController();
  const worker = (source: string): InboxWorker<DatabaseSync> => new InboxWorker(fromSqlite(database), { source });
  const refund = (): void => assert.fail("refund");
  const running = [1, 2].map((number) => worker("orders").run(() => assert.fail(`ship ${number}`), stop.signal));
  running.push(worker("refunds").run(refund, stop.signal));
  const second = worker("orders").run(refund, stop.signal);
  stop.abort();
  await assert.rejects(second, /source orders has two handlers/);
  await Promise.all(running);
  await worker("orders").run(refund, stop.signal);
});
