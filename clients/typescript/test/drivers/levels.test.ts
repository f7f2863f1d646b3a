// Contract test 42 for each driver and ORM.
import assert from "node:assert/strict";
import { suite, test } from "node:test";

import { DeadLetterError, InboxWorker } from "../../dist/index.js";
import { databases, receive } from "../databases.ts";
import { makeSerializable, noteLevels, raiseConflicts } from "../levels.ts";
import { effects, inbox as messages } from "../processes.ts";
import { drivers } from "./drivers.ts";

suite("42 a worker does not conflict with itself", { concurrency: 4 }, () => {
  for (const [name, connect] of Object.entries(drivers.postgresql)) {
    for (const place of ["completion", "commit"] as const) {
      test(`${name}, at the ${place}`, async () => {
        const database = await databases.postgresql();
        await makeSerializable(database);
        await raiseConflicts(database, place, 2);
        const levels = await noteLevels(database);
        await receive(database, null, null);
        const { inbox, run } = connect(database.address);
        const worker = new InboxWorker(inbox, { source: "orders", maxAttempts: 1, log: () => {} });
        const handling = worker.handleDue(async ({ idempotencyKey }, tx) => {
          if (idempotencyKey === "k1") throw new DeadLetterError("no stock");
          await run(tx, "INSERT INTO effects SELECT current_setting('transaction_isolation')");
        });
        await assert.rejects(handling, /no stock/);
        assert.deepEqual(await messages(database, "state"), [["processed"], ["dead"]]);
        assert.deepEqual([await effects(database), await levels()], [["serializable"], ["read committed"]]);
      });
    }
  }
});
