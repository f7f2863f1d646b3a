// The examples for Python and Java as their pages print them, with the built packages. `examples/` has the rest of each application.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, cpSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { suite, test } from "node:test";
import { promisify } from "node:util";

import { databases, eventually } from "./databases.ts";

const root = join(import.meta.dirname, "../../..");
const python = '"$QUEUEBOX_TEST_PYTHON"';
const java = "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp '.:lib/*'";
const javac = `cp -r "$ROOT/clients/java/tests/target/dependency" lib && javac -J-XX:TieredStopAtLevel=1 -proc:none -cp 'lib/*' -d .`;
// The repository is made here, so that it has the changes that are not committed yet.
const installFromGit = `git init -q git && mkdir git/clients && cp -r "$ROOT"/clients/{python,sql} git/clients && git -C git add . &&
  git -C git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm test &&
  python3 -m pip --python ${python} install -q --no-index --no-build-isolation --target . "git+file://$PWD/git#subdirectory=clients/python"`;

const examples = {
  psycopg: { page: "clients/python/README.md", rest: "python", prepare: installFromGit, run: `${python} worker.py`, publishes: false },
  fastapi: { page: "clients/python/README.md", rest: "python", prepare: `${python} -m pytest --keep-duplicates test_app.py test_app.py >log; cat log; grep "^=* 2 passed" log`, run: `${python} serve.py`, publishes: false },
  django: {
    page: "clients/python/django.md",
    rest: "django",
    prepare: `for run in 1 2; do ${python} manage.py test --keepdb shop.tests.ShipTest || exit; done`,
    run: `${python} manage.py queuebox_worker orders`,
    publishes: true,
  },
  jdbc: { page: "clients/java/README.md", rest: "java", prepare: `${javac} Worker*.java RunTwice.java && ${java} RunTwice WorkerTest`, run: `${java} Worker`, publishes: false },
  spring: { page: "clients/java/spring.md", rest: "java", prepare: `${javac} *.java && ${java} RunTwice shop.ShipOrderTest`, run: `${java} shop.Shop`, publishes: true },
};

suite("examples", { concurrency: 2 }, () => {
  for (const [name, { page, rest, prepare, run, publishes }] of Object.entries(examples)) {
    test(`17 ${name}: a handler that is killed leaves nothing, and one that is stopped finishes`, async (t) => {
      const cwd = mkdtempSync(join(tmpdir(), "queuebox-example-"));
      t.after(() => rmSync(cwd, { recursive: true }));
      cpSync(join(import.meta.dirname, "examples", rest), cwd, { recursive: true });
      for (const [, file, text] of readFileSync(join(root, page), "utf8").matchAll(/^```\w+\n(?:#|\/\/) (\S+)\n(.*?)^```/gms)) {
        appendFileSync(join(cwd, file), text);
      }
      const database = await databases.postgresql();
      const { PGHOST, PGPORT, PGUSER = "", PGPASSWORD = "" } = process.env;
      const JDBC_URL = `jdbc:postgresql://${PGHOST}:${PGPORT}/${database.address}?${new URLSearchParams({ user: PGUSER, password: PGPASSWORD })}`;
      const urls = { JDBC_URL, SPRING_DATASOURCE_URL: JDBC_URL, DATABASE_URL: `postgresql+asyncpg:///${database.address}` };
      const env = { ...process.env, ...urls, ROOT: root, PGDATABASE: database.address };
      await database.sql("CREATE TABLE shipments (id BIGSERIAL PRIMARY KEY, order_id BIGINT)");
      await promisify(execFile)("bash", ["-c", prepare], { cwd, env }).catch((error) => assert.fail(`${error.message}\n${error.stdout}`));

      // After the handler's writes, the end of the message waits until the table `effects` has a row.
      await database.sql(`
        TRUNCATE inbox, outbox, shipments;
        CREATE FUNCTION wait() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
          WHILE NOT EXISTS (SELECT FROM effects) LOOP PERFORM pg_sleep(0.1); END LOOP;
          RETURN NEW;
        END $$;
        CREATE TRIGGER wait BEFORE UPDATE ON inbox FOR EACH ROW WHEN (NEW.state = 'processed') EXECUTE FUNCTION wait();
        INSERT INTO inbox (source, consumption, idempotency_key, payload) VALUES ('orders', 'pull', '1', '{"order": 7}')`);
      const sleeping = "SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'";
      const outcome = "SELECT state, ARRAY(SELECT order_id::int FROM shipments) AS orders, ARRAY(SELECT key::text FROM outbox) AS keys FROM inbox";

      for (const signal of ["SIGKILL", "SIGTERM"] as const) {
        const worker = spawn("bash", ["-c", `exec ${run} >log 2>&1`], { cwd, env, stdio: "ignore" });
        t.after(() => worker.kill("SIGKILL"));
        const log = () => readFileSync(join(cwd, "log"), "utf8");
        await eventually("it waits", async () => worker.exitCode !== null || (await database.sql(sleeping)).length > 0).catch(() => assert.fail(log()));
        assert.equal(worker.exitCode, null, log());
        worker.kill(signal);
        if (signal === "SIGKILL") await once(worker, "exit");
        await database.sql("INSERT INTO effects VALUES ('go')");
        await eventually("it exits", () => worker.exitCode !== null || worker.signalCode !== null);
        // This waits for the transaction of a killed worker.
        await database.sql("UPDATE inbox SET lease_expires_at = scheduled_at WHERE state = 'processing'; DELETE FROM effects");
        const finished = { state: "processed", orders: [7], keys: publishes ? ["order-7"] : [] };
        assert.deepEqual(await database.sql(outcome), [signal === "SIGKILL" ? { state: "processing", orders: [], keys: [] } : finished], log());
      }
    });
  }
});
