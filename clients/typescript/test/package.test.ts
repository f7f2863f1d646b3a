import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { databases, receive, settled } from "./databases.ts";

const root = fileURLToPath(new URL("..", import.meta.url));

/** The first block of this language. */
function block(page: string, language: string): string {
  return readFileSync(join(root, page), "utf8").split(`\`\`\`${language}\n`)[1]!.split("```")[0]!;
}

test("17 the examples run with the packed package and the documented permissions", async (t) => {
  const project = mkdtempSync(join(tmpdir(), "queuebox-example-"));
  t.after(() => rmSync(project, { recursive: true }));
  const run = (command: string, ...args: string[]) => execFileSync(command, args, { cwd: project, encoding: "utf8" });

  // What `npm test` has built is packed as it is.
  const packed = run("npm", "pack", "--silent", "--ignore-scripts", "--pack-destination", project, root).trim();
  writeFileSync(join(project, "package.json"), '{ "private": true, "type": "module" }');
  run("npm", "install", "--silent", "--prefer-offline", `./${packed}`, "pg", "@types/pg", "@types/node@26");
  const examples = { "readme.ts": "README.md", "guide.ts": "../../docs/guide/consume.md" };
  for (const [file, page] of Object.entries(examples)) writeFileSync(join(project, file), block(page, "ts"));
  const strict = ["--noEmit", "--strict", "--module", "nodenext", "--target", "es2023", "--types", "node"];
  run(join(root, "node_modules/.bin/tsc"), ...strict, ...Object.keys(examples));

  writeFileSync(join(project, "ship.test.ts"), readFileSync(join(root, "README.md"), "utf8").split("// ship.test.ts\n")[1].split("```")[0]);
  const empty = await databases.postgresql();
  await empty.sql("DROP TABLE inbox, outbox");
  for (let n = 0; n < 2; n++) run("env", `PGDATABASE=${empty.address}`, process.execPath, "ship.test.ts");

  for (const file of Object.keys(examples)) {
    const database = await databases.postgresql();
    const role = `${database.address}_app`;
    await database.sql(`CREATE TABLE shipments (order_id BIGINT); CREATE ROLE ${role} LOGIN PASSWORD 'canary-7731'`);
    await database.sql(`GRANT INSERT ON shipments TO ${role}`);
    await database.sql(block("../../docs/guide/consume.md", "sql").replace("shop_app", role));
    await receive(database, null);
    await database.sql(`UPDATE inbox SET payload = '{"order": 7}'`);
    const env = { ...process.env, PGDATABASE: database.address, PGUSER: role, PGPASSWORD: "canary-7731" };
    const worker = spawn(process.execPath, [file], { cwd: project, env, stdio: "inherit" });
    const ended = once(worker, "exit");
    await settled(database, "processed");
    worker.kill("SIGTERM");
    const [code] = await ended;
    // The short example of the guide has no orderly stop.
    if (file === "readme.ts") assert.equal(code, 0);
    assert.deepEqual(await database.sql("SELECT order_id::int FROM shipments"), [{ order_id: 7 }]);
  }
});

test("the README lists the tested version of each driver", () => {
  const { packages } = JSON.parse(readFileSync(join(root, "test/drivers/package-lock.json"), "utf8"));
  const rows = readFileSync(join(root, "README.md"), "utf8").split("\n").map((line) => line.split(" | "));
  const adapters = { pg: "Pg", postgres: "Postgres", postgres3: "Postgres", mysql2: "Mysql", prisma: "Prisma", "drizzle-orm": "Drizzle", knex: "Knex", kysely: "Kysely", mssql: "Mssql" };
  for (const [name, adapter] of Object.entries(adapters)) {
    const minor = packages[`node_modules/${name}`].version.split(".", 2).join(".");
    const listed = rows.find((cells) => cells[2]?.startsWith(`\`from${adapter}(`))?.[1];
    assert.ok(listed?.split(/,? /).includes(minor), `${name} ${minor}`);
  }
});
