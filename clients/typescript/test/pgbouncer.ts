// PgBouncer in transaction mode, in front of the PostgreSQL server of the tests.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after } from "node:test";

import { eventually, type TestDatabase } from "./databases.ts";

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

/** Says whether PgBouncer has the setting `max_prepared_statements`, which came with version 1.21. */
export function canKeepStatements(): boolean {
  return Number(String(spawnSync("pgbouncer", ["--version"]).stdout).match(/PgBouncer 1\.(\d+)/)?.[1]) >= 21;
}

/** Lets the worker programs of a test reach its database through PgBouncer, until the test ends. */
export async function addPgBouncer(database: TestDatabase, maxPreparedStatements = 0): Promise<void> {
  const { PGPORT, PGUSER, PGPASSWORD } = process.env;
  const directory = mkdtempSync(join(tmpdir(), "queuebox-"));
  const port = await freePort();
  const settings = [
    "[databases]",
    `${database.address} = host=127.0.0.1 port=${PGPORT} user=${PGUSER} password=${PGPASSWORD}`,
    "[pgbouncer]",
    "listen_addr = 127.0.0.1",
    `listen_port = ${port}`,
    "unix_socket_dir =",
    "auth_type = any",
    "pool_mode = transaction",
    // Each transaction of a client then tends to get another session.
    "server_round_robin = 1",
    canKeepStatements() ? `max_prepared_statements = ${maxPreparedStatements}` : "",
    "ignore_startup_parameters = extra_float_digits,options",
    // It refuses to run as root.
    process.getuid?.() === 0 ? "user = nobody" : "",
  ];
  writeFileSync(join(directory, "settings"), settings.join("\n"));
  const child = spawn("pgbouncer", [join(directory, "settings")]);
  after(() => {
    child.kill("SIGKILL");
    rmSync(directory, { recursive: true });
  });
  let log = "";
  child.stderr.on("data", (text) => (log += text));
  await eventually("PgBouncer listens", () => log.includes("process up"));
  database.env = { PGHOST: "127.0.0.1", PGPORT: String(port) };
}
