// A handler gets the value that the sender wrote.
import assert from "node:assert/strict";
import { suite, test } from "node:test";

import { InboxWorker } from "@alternayte/queuebox-inbox";

import { databases, settled, type TestDatabase } from "./databases.ts";
import { everyDatabase, testEach } from "./processes.ts";

/** Integers and decimals of up to 40 digits, without an exponent or needless zeros, from a fixed seed. */
function generate(count: number): string[] {
  let state = 1;
  const below = (bound: number): number => {
    state = (state * 48_271) % 2_147_483_647;
    return state % bound;
  };
  const digits = (): string => Array.from({ length: below(19) }, () => below(10)).join("");
  const number = (): string => `${below(3) ? "" : "-"}${1 + below(9)}${digits()}${below(2) ? "" : `.${digits()}${1 + below(9)}`}`;
  return Array.from({ length: count }, number);
}

/** Stores JSON as a Source does. */
async function receive(database: TestDatabase, json: string): Promise<void> {
  const bytes = database.kind === "mysql" ? `'${json}'` : "NULL";
  await database.sql(
    `INSERT INTO inbox (source, idempotency_key, payload, payload_bytes, consumption) VALUES ('orders', 'k', '${json}', ${bytes}, 'pull')`,
  );
}

const numbers = generate(500);

suite("numbers", { concurrency: 2 }, () => {
  testEach("45 generated numbers reach the handler with their digits", everyDatabase, async ({ database, start }) => {
    await receive(database, `{"all": [${numbers.join(", ")}]}`);
    const worker = start();
    await settled(database, "processed");
    await worker.stop();
    assert.deepEqual(worker.messages()[0]?.payload.match(/[-\d.]+/g), numbers);
  });

  test("a number that JavaScript would round is a string", async () => {
    const database = await databases.sqlite();
    await receive(database, `{"all": [${numbers}], "edges": [9007199254740991, 9007199254740992, 19.90, 0.30000000000000004, 1e400, 1e-400, 1e21]}`);
    const processed = await new InboxWorker(database.inbox(), { source: "orders" }).handleDue(({ payload }) => {
      assert.deepEqual(payload.all.map(String), numbers);
      assert.deepEqual(payload.edges, [9007199254740991, "9007199254740992", 19.9, 0.30000000000000004, "1e400", "1e-400", 1e21]);
    });
    assert.equal(processed, 1);
  });
});
