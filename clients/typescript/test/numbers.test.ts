// A handler gets the value that the sender wrote.
import assert from "node:assert/strict";
import { suite, test } from "node:test";

import { InboxWorker, publish } from "@alternayte/queuebox-inbox";

import { databases, settled, type TestDatabase } from "./databases.ts";
import { everyDatabase, testEach } from "./processes.ts";

/** Returns a source of whole numbers below a bound, with a fixed seed. */
function seeded(): (bound: number) => number {
  let state = 1;
  return (bound) => {
    state = (state * 48_271) % 2_147_483_647;
    return state % bound;
  };
}

/** Integers and decimals of up to 40 digits, without an exponent or needless zeros. */
function generate(count: number): string[] {
  const below = seeded();
  const digits = (): string => Array.from({ length: below(19) }, () => below(10)).join("");
  const number = (): string => `${below(3) ? "" : "-"}${1 + below(9)}${digits()}${below(2) ? "" : `.${digits()}${1 + below(9)}`}`;
  return Array.from({ length: count }, number);
}

/** Prices, quotients, widened floats, and doubles of every size. */
function generateDoubles(count: number): number[] {
  const below = seeded();
  const price = (): number => (1 + below(1_000_000)) / 100;
  const kinds = [price, () => -price() / 7, () => Math.fround(price()), () => (price() / 7) * 10 ** (below(600) - 300)];
  return Array.from({ length: count }, (_, index) => kinds[index % kinds.length]());
}

/** Writes a double with this many digits, as `%g` of C does. Without a number of digits, it is the shortest form. */
function general(value: number, digits?: number): string {
  const [mantissa, exponent] = value.toExponential(digits && digits - 1).split("e");
  const trimmed = (text: string): string => (text.includes(".") ? text.replace(/\.?0*$/, "") : text);
  if (Number(exponent) < -4 || Number(exponent) >= 15) return `${trimmed(mantissa)}e${exponent.replace(/(?<=^.)\d$/, "0$&")}`;
  return trimmed(value.toPrecision(digits));
}

const printers: Record<string, (value: number) => string> = {
  "C with %.17g": (value) => general(value, 17),
  "C with %.16g": (value) => general(value, 16),
  "C with %.16e": (value) => value.toExponential(16),
  "PHP with serialize_precision=17": (value) => general(value, 17).replace(/^(-?\d)e/, "$1.0e").replace(/(e.)0/, "$1"),
  "Java's Double.toString": (value) =>
    (Math.abs(value) >= 1e-3 && Math.abs(value) < 1e7 ? String(value) : value.toExponential().replace(/e\+?/, "E")).replace(/^-?\d+(?=E|$)/, "$&.0"),
  "Go with %v": (value) => general(value),
};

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
      // A double may have a shorter form than the sender's.
      assert.deepEqual(payload.all, numbers.map((text, index) => (typeof payload.all[index] === "number" ? Number(text) : text)));
      const isLong = (text: string): boolean => (text.includes(".") ? text.replace(/\D/g, "").length > 17 : !Number.isSafeInteger(Number(text)));
      assert.deepEqual(payload.all.filter((_: unknown, index: number) => isLong(numbers[index])), numbers.filter(isLong));
      assert.deepEqual(payload.edges, [9007199254740991, "9007199254740992", 19.9, 0.30000000000000004, "1e400", "1e-400", 1e21]);
    });
    assert.equal(processed, 1);
  });

  for (const [sender, print] of Object.entries(printers)) {
    test(`a double is a number as ${sender} prints it`, async () => {
      const database = await databases.sqlite();
      const json = `[${generateDoubles(2000).map(print)}]`;
      await receive(database, json);
      const worker = new InboxWorker(database.inbox(), { source: "orders" });
      assert.equal(await worker.handleDue(({ payload }) => assert.deepEqual(payload, JSON.parse(json))), 1);
    });
  }

  test("a fraction is a double only if that double has its digits", async () => {
    const database = await databases.sqlite();
    // The second and third are 600000000000000.125, as C and Java round it.
    const doubles = ["19.899999999999999", "600000000000000.12", "600000000000000.13", "4.9406564584124654e-324", "9.999999999999999E22"];
    const long = ["19.899999999999998", "12345678901234.567", "19.8999999999999986", "0.10000000000000002001"];
    await receive(database, `[${doubles}, ${long}]`);
    const worker = new InboxWorker(database.inbox(), { source: "orders" });
    assert.equal(await worker.handleDue(({ payload }) => assert.deepEqual(payload, [...doubles.map(Number), ...long])), 1);
  });

  test("what was read as a number is published as a number", async () => {
    const database = await databases.sqlite();
    const [id, other] = ["820982911946154508", "820982911946154509"];
    const json = `{"id":${id},"id_str":"${id}","rates":[1,0.10000000000000000001],"cart":{"n":${other}},"notes":{"n":"${other}"}}`;
    await receive(database, json);
    const { rawJSON } = JSON as JSON & { rawJSON(text: string): object };
    await new InboxWorker(database.inbox(), { source: "orders" }).handleDue(async ({ payload }, tx) => {
      const picked = { id: payload.id, rates: payload.rates.slice(1), notes: structuredClone(payload.notes) };
      const chosen = { id: BigInt(payload.id), text: String(payload.id), order: rawJSON(String(payload.id)) };
      for (const each of [payload, { ...payload }, picked, chosen]) await publish(tx, { topic: "t", payload: each, headers: { id: payload.id } });
    });
    const rows = await database.sql("SELECT payload, headers FROM outbox ORDER BY sequence");
    assert.deepEqual(rows.map((row) => row.payload), [
      json,
      json,
      `{"id":${id},"rates":[0.10000000000000000001],"notes":{"n":"${other}"}}`,
      `{"id":"${id}","text":"${id}","order":${id}}`,
    ]);
    assert.equal(rows[0].headers, `{"id":"${id}"}`);
  });
});
