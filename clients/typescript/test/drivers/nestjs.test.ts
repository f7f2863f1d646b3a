// Compiles and runs the recipe for NestJS as the README prints it.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { databases, eventually, receive } from "../databases.ts";
import { exists, inbox } from "../processes.ts";

const path = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url));

test("SIGTERM lets a running handler finish before NestJS closes the database", async (t) => {
  const [recipe] = /^\/\/ main\.ts\n.*?(?=^```)/ms.exec(readFileSync(path("../../README.md"), "utf8")) ?? assert.fail();
  const cwd = path("generated/nestjs");
  mkdirSync(cwd, { recursive: true });
  writeFileSync(`${cwd}/main.ts`, recipe.replace("@alternayte/queuebox-inbox", "../../../../dist/index.js"));
  const compilerOptions = { noEmit: false, allowImportingTsExtensions: false, erasableSyntaxOnly: false, experimentalDecorators: true, emitDecoratorMetadata: true };
  writeFileSync(`${cwd}/tsconfig.json`, JSON.stringify({ extends: "../../tsconfig.json", compilerOptions, include: ["main.ts"] }));
  execFileSync(path("../../node_modules/.bin/tsc"), { cwd, stdio: "inherit" });

  const database = await databases.postgresql();
  await database.sql("CREATE TABLE shipments (order_id INT)");
  const app = spawn(process.execPath, ["main.js"], { cwd, env: { ...process.env, PGDATABASE: database.address } });
  t.after(() => app.kill("SIGKILL"));
  const closed = once(app, "close");
  let log = "";
  app.stderr.on("data", (text) => (log += text));
  const sessions = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database()";
  const listens = `${sessions} AND query LIKE 'LISTEN%'`;
  const whileLocked = async (tx: { query(sql: string): Promise<unknown> }): Promise<void> => {
    await tx.query("LOCK shipments");
    await receive(database, "a", "a");
    await exists(database, listens);
    await exists(database, `${sessions} AND wait_event_type = 'Lock'`);
    app.kill("SIGTERM");
    await eventually("the worker stops listening", async () => (await database.sql(listens)).length === 0);
  };
  await database.inbox().transaction(whileLocked, new AbortController().signal, 600_000);
  await closed;
  assert.deepEqual([await inbox(database, "state, attempt"), log], [[["processed", 0], ["pending", 0]], ""]);
});
