// The examples of the page "With an ORM", as they are printed there. `orm/` has the rest of each application.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, before, suite, type TestContext, test } from "node:test";
import { promisify } from "node:util";

import { eventually } from "../databases.ts";

const here = import.meta.dirname;
const guide = readFileSync(join(here, "../../../../docs/guide/orm.md"), "utf8");
const queuebox = process.env.QUEUEBOX_BIN ?? "set QUEUEBOX_BIN";
const work = mkdtempSync(join(tmpdir(), "queuebox-orm-"));
const { PGHOST, PGPORT } = process.env;

const pip = (packages: string) => `python3 -m pip install --quiet --no-compile --target lib 'psycopg[binary]>=3.2,<4' ${packages}`;
const java = "java -XX:TieredStopAtLevel=1 -cp '.:lib/*' Main";

/** Shell commands: `migrate` creates the table `orders` with the ORM's own tool, and `publish` places order 7. */
const applications: Record<string, { files: string[]; install: string; migrate: string; publish: string; test?: string }> = {
  django: {
    files: ["shop/outbox.py", "shop/tests.py"],
    install: pip("django==6.1.*"),
    migrate: "python3 manage.py makemigrations shop && python3 manage.py migrate",
    publish: "python3 manage.py shell -c 'from shop.outbox import place_order; place_order(7)'",
    test: "python3 manage.py test --noinput 2>&1 | grep -A2 'Ran 1 test' | grep OK",
  },
  sqlalchemy: {
    files: ["outbox.py"],
    install: `${pip("sqlalchemy==2.* alembic==1.*")} && python3 -m alembic init migrations && mv env.py migrations`,
    migrate: "python3 -m alembic revision --autogenerate && python3 -m alembic upgrade head",
    publish: "python3 -c 'import outbox, shop; outbox.place_order(outbox.Session(shop.engine), 7)'",
  },
  prisma: {
    files: ["prisma-outbox.ts"],
    install: `PRISMA_SCHEMA_ENGINE_BINARY=/bin/false CHECKPOINT_DISABLE=1 ${here}/node_modules/.bin/prisma generate --schema schema.prisma`,
    // Prisma Migrate is a program that is not on npm.
    migrate: "psql -c 'CREATE TABLE orders (id integer PRIMARY KEY, status text NOT NULL)'",
    publish: "node main.ts",
  },
  drizzle: {
    files: ["drizzle-outbox.ts"],
    install: "true",
    migrate: `${here}/node_modules/.bin/drizzle-kit push --force`,
    publish: "node main.ts",
  },
  gorm: {
    files: ["outbox.go"],
    install: `mv main.go.txt main.go && go -C ${here}/../../../go/tests build -o "$PWD/shop" "$PWD/main.go" "$PWD/outbox.go"`,
    migrate: "./shop migrate",
    publish: "./shop publish",
  },
  hibernate: {
    files: ["Message.java"],
    install: "mvn -q dependency:copy-dependencies -DoutputDirectory=lib && javac -proc:none -cp 'lib/*' *.java",
    migrate: `${java} migrate`,
    publish: `${java} publish`,
  },
};

async function sh(command: string, cwd = work, env: NodeJS.ProcessEnv = {}): Promise<string> {
  const options = { cwd, env: { ...process.env, PYTHONPATH: `${cwd}/lib:${cwd}`, ...env } };
  const done = promisify(execFile)("bash", ["-o", "pipefail", "-c", command], options);
  return (await done.catch((error) => assert.fail(`${error.message}\n${error.stdout}`))).stdout;
}

/** The commands of the page that contain `part`, with the program under test. */
function commands(part: string): string {
  const block = guide.split("```sh\n").slice(1).map((rest) => rest.split("```")[0]).find((lines) => lines.includes(part));
  return `set -e\n${block?.replace(/^queuebox /, `'${queuebox}' `)}`;
}

let workers = 0;

function writeManifest(folder: string, database: string, receiver = 1): void {
  const postgres = { host: PGHOST, port: Number(PGPORT), database, username: "relay", passwordFrom: { env: "RELAY_PASSWORD" }, schema: "queuebox" };
  // Below the ports that the kernel and the other tests hand out.
  workers += 1;
  const http = { port: 10_000 + workers, managementPort: 10_100 + workers };
  const documents = Object.entries({
    Relay: { database: { postgres }, routes: [{ topics: ["order.**"], destinations: ["shop"] }], http },
    Destination: { http: { url: `http://127.0.0.1:${receiver}/` } },
  }).map(([kind, spec]) => JSON.stringify({ apiVersion: "queuebox.io/v1alpha1", kind, metadata: { name: "shop" }, spec }));
  writeFileSync(join(folder, "shop.yaml"), documents.join("\n---\n"));
}

/** Runs a worker for `database`, which creates its tables. Returns what the receiver gets. */
async function startWorker(t: TestContext, folder: string, database: string): Promise<unknown[]> {
  const received: unknown[] = [];
  const receiver = createServer(async (request, response) => {
    received.push([request.headers["x-topic"], request.headers["x-message-key"], JSON.parse(await text(request))]);
    response.end();
  });
  await once(receiver.listen(0, "127.0.0.1"), "listening");
  t.after(() => receiver.close());
  writeManifest(folder, database, (receiver.address() as AddressInfo).port);
  await sh(`'${queuebox}' migrate -f shop.yaml`, folder);
  const worker = spawn(queuebox, ["run", "-f", "shop.yaml", "--log", "error"], { cwd: folder, stdio: ["ignore", "ignore", "inherit"] });
  t.after(() => worker.kill("SIGKILL"));
  return received;
}

before(async () => {
  process.env.RELAY_PASSWORD = "relay";
  // The examples in TypeScript find their packages, and the library, in folders above them.
  symlinkSync(join(here, "node_modules"), join(work, "node_modules"));
  mkdirSync(join(work, "shops/node_modules/@alternayte"), { recursive: true });
  symlinkSync(join(here, "../.."), join(work, "shops/node_modules/@alternayte/queuebox-inbox"));
  writeFileSync(join(work, "shops/package.json"), '{"type": "module"}');
  await sh(`psql -c "CREATE ROLE relay LOGIN PASSWORD 'relay'; CREATE ROLE shop_app LOGIN PASSWORD 'shop_app'"`);
  writeManifest(work, "none");
  // The server's first template has the tables of the other tests.
  await sh(commands("createdb").replace("createdb", "createdb --template template0"));
});
after(() => rmSync(work, { recursive: true }));

suite("ORMs", { concurrency: 2 }, () => {
  for (const [name, application] of Object.entries(applications)) {
    test(`${name} migrates next to QueueBox, and publishes after its update with the printed grants`, async (t) => {
      const [folder, database] = [join(work, "shops", name), `shop_${name}`];
      cpSync(join(here, "orm", name), folder, { recursive: true });
      for (const file of application.files) {
        const [, example] = guide.split(new RegExp(`^(?:#|//) ${file}\n`, "m"));
        writeFileSync(join(folder, file), example.split("```")[0]);
      }
      const asAdministrator = { PGDATABASE: database };
      const asApplication = {
        PGDATABASE: database,
        PGUSER: "shop_app",
        PGPASSWORD: "shop_app",
        DATABASE_URL: `postgres://shop_app:shop_app@${PGHOST}:${PGPORT}/${database}`,
        JDBC_URL: `jdbc:postgresql://${PGHOST}:${PGPORT}/${database}?user=shop_app&password=shop_app`,
      };
      const psql = (sql: string) => sh('psql -v ON_ERROR_STOP=1 -Atc "$SQL"', folder, { ...asAdministrator, SQL: sql });
      await sh(application.install, folder);
      await sh(`createdb --template template0 --owner shop_app ${database}`);
      await psql("CREATE SCHEMA queuebox AUTHORIZATION relay");
      const received = await startWorker(t, folder, database);
      await psql(await sh(commands("--print-grants"), folder));

      const columns = `SELECT table_name, column_name, data_type, is_nullable, column_default FROM information_schema.columns
                       WHERE table_schema = 'queuebox' ORDER BY 1, 2`;
      const tables = await psql(columns);
      assert.match(tables, /^outbox\|payload\|jsonb\|NO/m);
      await sh(application.migrate, folder, asApplication);
      assert.equal(await psql(columns), tables);

      await psql(`
        INSERT INTO orders (id, status) VALUES (7, 'new');
        CREATE FUNCTION is_placed() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
          ASSERT (SELECT status = 'placed' AND xmin = pg_current_xact_id()::xid FROM orders), 'the message comes before the update';
          RETURN NEW;
        END $$;
        CREATE TRIGGER is_placed BEFORE INSERT ON queuebox.outbox FOR EACH ROW EXECUTE FUNCTION is_placed()`);
      await sh(application.publish, folder, asApplication);
      await eventually("the message arrives", () => received.length > 0);
      assert.deepEqual(received, [["order.placed", "order-7", { order: 7 }]]);

      if (application.test) await sh(application.test, folder, asAdministrator);
    });
  }
});
