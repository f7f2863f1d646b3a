// The contract tests of clients/README.md about a handler's transaction, for all languages and their frameworks.
import assert from "node:assert/strict";
import { suite } from "node:test";

import { eventually, namedSessions, settled, type TestDatabase } from "./databases.ts";
import { addPgBouncer } from "./pgbouncer.ts";
import { effects, exists, inbox, insert, keys, type Step, servers, shortLeaseMs, testEach, testFrameworks } from "./processes.ts";

const wait: Step = { do: "wait" };
const skipWrite: Step = { do: "skip" };
const sql = (text: string): Step => ({ do: "sql", text });
const setTransaction: Step = { do: "first", text: "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE" };
const writeLevel = sql("INSERT INTO effects SELECT current_setting('transaction_isolation')");
const credit = "UPDATE account SET balance = balance + 100";

async function createAccount(database: TestDatabase): Promise<void> {
  await database.sql("CREATE TABLE account (id INT PRIMARY KEY, balance INT); INSERT INTO account VALUES (1, 0)");
}

const losesConnection: Parameters<typeof testEach>[2] = async ({ database, start }) => {
  const lose = database.kind === "mysql" ? "KILL CONNECTION_ID()" : "SELECT pg_terminate_backend(pg_backend_pid())";
  const texts = [lose, ...Array(3).fill("INSERT INTO effects VALUES ('outside')")];
  await insert(database, [{ steps: texts.map((text) => ({ do: "ignore", text, attempt: 0 })) }]);
  start();
  await settled(database, "processed", "dead");
  assert.deepEqual([await inbox(database, "state, attempt"), await effects(database)], [[["processed", 1]], ["k0"]]);
};

suite("transactions", { concurrency: 6, skip: Boolean(process.env.QUEUEBOX_TEST_ONCE) }, () => {
  testFrameworks("39 a hook before the commit keeps its message for longer than a lease", ["spring", "sqlalchemy"], async ({ database, start }) => {
    await insert(database, [{ steps: [{ do: "beforeCommit" }] }]);
    const worker = start({ leaseMs: shortLeaseMs });
    await worker.waiting();
    await exists(database, `SELECT 1 FROM inbox WHERE now() BETWEEN claimed_at + interval '${2 * shortLeaseMs} ms' AND lease_expires_at`);
    worker.send("go");
    await settled(database, "processed");
    assert.deepEqual([await inbox(database, "attempt"), await effects(database), worker.messages().length], [[[0]], ["k0"], 1]);
    assert.doesNotMatch(worker.log, /ended the session/);
  });

  testFrameworks("39 a hook that hangs after the commit holds no place", ["spring", "django"], async ({ database, start }) => {
    await insert(database, [{ steps: [{ do: "afterCommit" }] }, {}]);
    const worker = start({ maxConcurrency: 1, handlerTimeoutMs: 2000 });
    await worker.waiting();
    await settled(database, "processed");
    worker.send("go");
    await worker.stop();
    assert.deepEqual([await effects(database), worker.messages("waiting").length], [keys(2), 1]);
  });

  testEach("36 a conflict with the renewal of the lease says what to do", ["postgresql"], async ({ database, start }) => {
    await insert(database, [{ steps: [wait] }]);
    const worker = start({ isolation: "repeatable read", leaseMs: shortLeaseMs, maxAttempts: 1 });
    await worker.waiting();
    const [[lease] = []] = await inbox(database, "CAST(lease_expires_at AS text)");
    await exists(database, `SELECT 1 FROM inbox WHERE lease_expires_at > '${lease}'`);
    worker.send("go");
    await settled(database, "dead", "processed");
    const advice = /\(the lease was renewed meanwhile: at this isolation level, set a lease of more than three times the handler's duration\)$/;
    assert.match(String(await inbox(database, "last_error")), advice);
    assert.deepEqual(await effects(database), []);
  });

  for (const isolation of ["repeatable read", "serializable"] as const) {
    testEach(`36 handlers run at ${isolation}, and claims do not`, ["postgresql"], async ({ database, start }) => {
      await database.sql(`CREATE TABLE claims (level TEXT DEFAULT current_setting('transaction_isolation'));
        CREATE FUNCTION note_claim() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO claims DEFAULT VALUES; RETURN NULL; END';
        CREATE TRIGGER noted AFTER UPDATE ON inbox FOR EACH ROW WHEN (NEW.state = 'processing') EXECUTE FUNCTION note_claim()`);
      await insert(database, Array(3).fill({ aggregate: "a", steps: [writeLevel] }));
      start({ isolation, maxConcurrency: 1 });
      await settled(database, "processed");
      assert.deepEqual(await effects(database), [...keys(3), ...Array(3).fill(isolation)]);
      assert.deepEqual(await database.sql("SELECT DISTINCT level FROM claims"), [{ level: "read committed" }]);
    });
  }

  testEach("36 of two serializable handlers that read and then write a row, one is repeated", servers, async ({ database, start }) => {
    await createAccount(database);
    await insert(database, Array(2).fill({ steps: [sql("SELECT balance FROM account"), wait, sql(credit)] }));
    const worker = start({ isolation: "serializable" });
    await worker.waiting(2);
    worker.send("go");
    await settled(database, "processed", "dead");
    assert.deepEqual([await effects(database), await database.sql("SELECT balance FROM account")], [keys(2), [{ balance: 200 }]]);
    assert.ok((await inbox(database, "attempt")).flat().includes(1));
  });

  testEach("36 a serialization failure at the commit is an ordinary failure", ["postgresql"], async ({ database, start }) => {
    await createAccount(database);
    await database.sql(`CREATE FUNCTION conflict() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE serialization_failure; END';
      CREATE CONSTRAINT TRIGGER late AFTER UPDATE ON account INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION conflict()`);
    await insert(database, [{ steps: [{ ...sql(credit), attempt: 0 }] }]);
    const worker = start({ isolation: "serializable", maxCrashes: 1 });
    await settled(database, "processed", "dead");
    assert.deepEqual([await inbox(database, "state, attempt"), await effects(database)], [[["processed", 1]], ["k0"]]);
    assert.doesNotMatch(worker.log, /the lease was renewed/);
  });

  testEach("36 SQLite accepts an isolation level", ["sqlite"], async ({ database, start }) => {
    await insert(database, [{}]);
    assert.match(await start({ isolation: "repeatable read", handleDue: true }).exited(), /due processed: 1$/m);
  });

  for (const [what, before, calls] of [["never fails", 0, 2], ["costs no attempt if it comes later", 1, 4]] as const) {
    testEach(`36 a handler may begin with SET TRANSACTION, which ${what}`, ["postgresql"], async ({ database, start }) => {
      await insert(database, [...Array(before).fill({}), ...Array(2).fill({ steps: [setTransaction, writeLevel] })]);
      const worker = start({ handleDue: true, maxConcurrency: 1, maxAttempts: 1, maxCrashes: 1 });
      const log = await worker.exited();
      assert.match(log, new RegExp(`due processed: ${before + 2}$`, "m"));
      assert.deepEqual([await effects(database), worker.messages().length], [[...keys(before + 2), "serializable", "serializable"], calls]);
      assert.equal(log.match(/so each attempt gets its own application_name/g)?.length, 1);
    });
  }

  for (const [what, action, next] of [
    ["replaces its error", "try", "sql"],
    ["ignores its error, and fails at the next statement", "ignore", "sql"],
    ["ignores all errors", "ignore", "ignore"],
  ] as const) {
    const hidesError: Parameters<typeof testEach>[2] = async ({ database, start }) => {
      await insert(database, [...Array(12).fill({}), { steps: [skipWrite, { ...setTransaction, do: action }, { ...writeLevel, do: next }] }]);
      await database.sql("UPDATE inbox SET attempt = 1 WHERE idempotency_key <> 'k12'");
      const log = await start({ handleDue: true, maxConcurrency: 1, maxAttempts: 1 }).exited();
      assert.match(log, /due processed: 13$/m);
      assert.deepEqual(await effects(database), [...keys(12), "serializable"]);
    };
    const name = `36 a late SET TRANSACTION costs no attempt if the handler ${what}, also after many retries`;
    testEach(name, ["postgresql"], hidesError);
    testFrameworks(name, ["spring", "django"], hidesError);
  }

  for (const [what, options, action] of [["passes on", {}, "sql"], ["hides, with the option isolation,", { isolation: "read committed" }, "try"]] as const) {
    testEach(`37 another error of the database that a handler ${what} is an ordinary failure`, ["postgresql"], async ({ database, start }) => {
      await insert(database, [{}, { steps: [{ do: action, text: "SELECT 1 / 0" }] }]);
      const worker = start({ handleDue: true, maxConcurrency: 1, maxAttempts: 1, ...options });
      assert.doesNotMatch(await worker.exited(), /its own application_name/);
      assert.deepEqual([await inbox(database, "state"), worker.messages().length], [[["processed"], ["dead"]], 2]);
    });
  }

  const holdsNoSnapshot: Parameters<typeof testEach>[2] = async ({ database, start }) => {
    // By then the worker names its transactions with locks, and drivers have prepared its statements.
    await insert(database, [...Array(7).fill({}), { steps: [skipWrite, wait] }]);
    await start({ maxConcurrency: 1 }).waiting();
    const sessions = await database.sql(`SELECT DISTINCT backend_xmin FROM pg_stat_activity JOIN pg_locks USING (pid)
      WHERE datname = current_database() AND locktype = 'advisory'`);
    assert.deepEqual(sessions, [{ backend_xmin: null }]);
  };
  const waitsWithoutSnapshot = "41 a handler that waits before its first statement holds no snapshot";
  testEach(waitsWithoutSnapshot, ["postgresql"], holdsNoSnapshot);
  testFrameworks(waitsWithoutSnapshot, ["spring", "django", "sqlalchemy"], holdsNoSnapshot);

  for (const [what, options, ending, names] of [
    ["no attempt with the option isolation", { isolation: "read committed" }, [], 0],
    ["only ten attempts of a handler that always fails", {}, [{ do: "dead", text: "no" }], 10],
  ] as const) {
    testEach(`37 a worker names ${what}`, ["postgresql"], async ({ database, start }) => {
      await database.sql("CREATE SEQUENCE names MINVALUE 0");
      const count = sql("SELECT nextval('names') WHERE current_setting('application_name') LIKE 'queuebox %-%'");
      await insert(database, Array(14).fill({ steps: [count, ...ending] }));
      await start({ handleDue: true, ...options }).exited();
      assert.deepEqual(await database.sql("SELECT CAST(nextval('names') AS integer) AS names"), [{ names }]);
    });
  }

  testEach("36 at the database's own higher level, the snapshot begins with the handler's first query", ["postgresql"], async ({ database, start }) => {
    await createAccount(database);
    await insert(database, [{ steps: [{ do: "first", text: "LOCK TABLE account" }, sql("INSERT INTO effects SELECT balance FROM account")] }]);
    const whileLocked = async (tx: { query(sql: string): Promise<unknown> }): Promise<void> => {
      await tx.query(credit);
      await database.sql(`ALTER DATABASE ${database.address} SET default_transaction_isolation = 'repeatable read'`);
      start({ maxConcurrency: 1 });
      await exists(database, "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'relation'");
    };
    await database.inbox().transaction(whileLocked, new AbortController().signal, 600_000);
    await settled(database, "processed");
    assert.deepEqual([await effects(database), await inbox(database, "attempt")], [["100", "k0"], [[0]]]);
  });

  testEach("37 after the first success, attempts have neither a session name nor a statement of their own", ["postgresql"], async ({ database, start }) => {
    await insert(database, Array(60).fill({ steps: [sql("INSERT INTO names VALUES (current_setting('application_name'))")] }));
    await database.sql("CREATE TABLE names (name TEXT); CREATE EXTENSION pg_stat_statements");
    assert.match(await start({ handleDue: true, maxConcurrency: 1 }).exited(), /due processed: 60$/m);
    assert.equal((await database.sql("SELECT DISTINCT name FROM names")).length, 2);
    const entries = await database.sql(`SELECT query FROM pg_stat_statements JOIN pg_database ON oid = dbid WHERE datname = current_database()`);
    assert.ok(entries.length < 60, entries.map(({ query }) => query.slice(0, 80)).join("\n"));
  });

  // A worker names its first transaction in the way in which earlier versions name all.
  testEach("34 a lost worker's session is also found by its application_name", ["postgresql"], async ({ database, processes, start }) => {
    const pooled = !process.env.QUEUEBOX_TEST_NO_PGBOUNCER;
    if (pooled) await addPgBouncer(database);
    await createAccount(database);
    await insert(database, [{ steps: [sql(credit), wait] }]);
    const lost = processes.start("typescript", database, { pooled, maxConcurrency: 1, leaseMs: shortLeaseMs });
    await lost.waiting();
    lost.freeze();
    await exists(database, "SELECT 1 FROM pg_stat_activity, inbox WHERE application_name = concat('queuebox ', id, ' ', left(claim_token::text, 8))");
    const successor = start({ pooled, maxConcurrency: 1, leaseMs: 3000, pollIntervalMs: 200 });
    successor.send("go");
    await settled(database, "processed");
    await eventually("no session has kept its name", async () => (await namedSessions(database)) === 0);
    assert.deepEqual(await database.sql("SELECT balance FROM account"), [{ balance: 100 }]);
  });

  const writesNothing = "38 a handler that goes on after the loss of its connection writes nothing";
  testEach(writesNothing, servers, losesConnection);
  testFrameworks(writesNothing, ["spring", "django", "sqlalchemy"], losesConnection);
});
