// Contract test 43 for each driver and ORM.
import assert from "node:assert/strict";
import { test } from "node:test";

import { InboxWorker } from "../../dist/index.js";
import { databases } from "../databases.ts";
import { addPgBouncer } from "../pgbouncer.ts";
import { effects, inbox as messages, insert, keys } from "../processes.ts";
import { drivers } from "./drivers.ts";

for (const [name, connect] of Object.entries(drivers.postgresql)) {
  test(`43 the worker's own statements work behind a pooler (${name})`, { skip: Boolean(process.env.QUEUEBOX_TEST_NO_PGBOUNCER) }, async () => {
    const database = await databases.postgresql();
    await addPgBouncer(database);
    await insert(database, Array(60).fill({}));
    const lines: string[] = [];
    const { inbox, run } = connect(database.address, database.env);
    const worker = new InboxWorker(inbox, { source: "orders", maxConcurrency: 4, maxAttempts: 1, log: (line) => lines.push(line) });
    await worker.handleDue(async ({ idempotencyKey }, tx) => void (await run(tx, `INSERT INTO effects VALUES ('${idempotencyKey}')`)));
    assert.deepEqual([await effects(database), await messages(database, "state"), lines], [keys(60), Array(60).fill(["processed"]), []]);
  });
}
