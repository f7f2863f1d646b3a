// Programs that were written for a release keep compiling and running.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";

import { DeadLetterError, type InboxDatabase, InboxWorker } from "@alternayte/queuebox-inbox";

import { databases, receive } from "./databases.ts";

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");

// Test 17 of each library compiles and runs the first program of its README with today's package. All releases have printed the
// same one. Never change a checksum: to show another program, first let test 17 run a copy of the released one too.
const released = {
  csharp: "ffe1e770936a762338d6bdf8bb95e163b84414de45063dd86a935e40838eb952",
  go: "aebd50013e77f2b5edeb7f2fc597fe449cde62b830212e7e66938500e333acb4",
  java: "31a35bc0dc3fd44c87627385223b8e43034c7d114478bc89626adac9b146dc64",
  python: "dff74656f1c48ad4159bfda0e38b7ee11016045e9eb88f861f6b544a139f6392",
  rust: "556b3ac0a79d1fa1bae7e276bfb878e926b93278c21b5d89fda69f02c0c85b38",
  typescript: "2871a46c7ad82dc18ed51df406f6426b03b87061fe1d34fca331367de591b4e3",
};

for (const [language, checksum] of Object.entries(released)) {
  test(`17 runs the released program (${language})`, () => {
    const [, program] = read(`${language}/README.md`).split("```");
    assert.equal(createHash("sha256").update(program).digest("hex"), checksum);
  });
}

test("an InboxDatabase with its own table of statements, which has no block, compiles and runs", async (t) => {
  const database = await databases.sqlite();
  const sqlite = new DatabaseSync(database.address);
  t.after(() => sqlite.close());
  const file = (name: string) => sqlite.prepare(read(`sql/sqlite/${name}.sql`));
  const statements = {
    claim: file("claim"),
    renew: file("renew"),
    complete: file("complete"),
    retry: file("retry"),
    hold: file("hold"),
    dead: file("dead"),
    release: file("release"),
  };
  const own: InboxDatabase<DatabaseSync> = {
    maxConcurrency: 1,
    claim: async (parameters) => statements.claim.all(parameters),
    execute: async (statement, parameters) => Number(statements[statement].run(parameters).changes),
    transaction: (work) => work(sqlite, (parameters) => own.execute("complete", parameters, 0)),
  };
  await receive(database, "a", "a");
  assert.equal(await new InboxWorker(own, { source: "orders" }).handleDue(() => {}), 2);
});

test("an InboxDatabase that runs the published files by name holds an aggregate behind its dead letter", async (t) => {
  const database = await databases.sqlite();
  const sqlite = new DatabaseSync(database.address);
  t.after(() => sqlite.close());
  const file = (name: string) => sqlite.prepare(read(`sql/sqlite/${name}.sql`));
  const own: InboxDatabase<DatabaseSync> = {
    maxConcurrency: 1,
    claim: async (parameters) => file("claim").all(parameters),
    execute: async (statement: string, parameters) => Number(file(statement).run(parameters).changes),
    transaction: (work) => work(sqlite, (parameters) => own.execute("complete", parameters, 0)),
  };
  await receive(database, "a", "a");
  const worker = new InboxWorker(own, { source: "orders", waitForDeadLetters: true });
  const refuse = () => Promise.reject(new DeadLetterError("no stock"));
  await assert.rejects(worker.handleDue(refuse), /no stock/);
  const states = (await database.sql("SELECT state FROM inbox ORDER BY state")).map((row) => row.state);
  assert.deepEqual(states, ["dead", "pending"]);
});
