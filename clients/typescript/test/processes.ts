// The worker programs of all languages, which tests start, steer and kill.
//
// Each is started as `PROGRAM KIND ADDRESS OPTIONS`, with `Options` as JSON, and handles the source `orders`. Its handler prints
// `begin`, writes the message's key to the table `effects`, takes the `Step`s in the payload's field `steps`, pauses for up to 20 ms
// and prints `end`. It prints each `Event` as a line of JSON, and logs to standard error. It reads the lines `go` and `stop`. At the
// end of its input it stops too, and exits when the worker has stopped. After the line `health` it logs `health: ok`, or the problem.
import assert from "node:assert/strict";
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { type TestContext, test } from "node:test";

import { databases, eventually, type TestDatabase } from "./databases.ts";

export type Kind = TestDatabase["kind"];

export interface Options {
  maxConcurrency: number;
  maxAttempts: number;
  maxCrashes: number;
  pollIntervalMs: number;
  leaseMs: number;
  shutdownGraceMs: number;
  keepOrder?: boolean;
  waitForDeadLetters?: boolean;
  /** For the worker and for what its handler publishes. */
  schema?: string;
  handlerTimeoutMs?: number;
  /** Handles what is due, logs `due processed: COUNT` or `due failed: ERROR`, and exits. */
  handleDue?: boolean;
  /** The handler logs `in trace` with the parent that it finds in its context. A failed span logs `span`, its parent and its error. */
  trace?: boolean;
  /** It connects through a pooler, and so prepares no statements. */
  pooled?: boolean;
  isolation?: "read committed" | "repeatable read" | "serializable";
  /** Only in Go, Java and Python: the handler runs in a transaction of this framework or driver. */
  framework?: "pgx" | "spring" | "django" | "sqlalchemy" | "async-sqlalchemy" | "psycopg";
}

export interface Step {
  /**
   * `sql` runs `text` in the transaction. `fail` fails with `text`, `dead` gives up with it. `crash` ends the process. `wait` prints
   * `waiting`, and goes on after `go` or fails when the handler is cancelled. `publish` publishes the payload `{"order": 7}` with
   * the topic `text`, the message's key as its key, and the message's headers. `try` is like `sql`, but replaces an error by
   * one that says nothing of it. `hang` goes on after `go`, and ignores a cancellation where the language allows that.
   * `late` leaves a task behind. After `go`, that runs `text` in the transaction, publishes, and logs `late calls failed: COUNT`.
   * `ignore` is like `sql`, but goes on after an error. `first` is like `sql`, but comes before the write to `effects`.
   * `skip` leaves that write out, so that the next step is the first use of the transaction.
   * `header` fails unless it finds the header `text`.
   * `beforeCommit` and `afterCommit` register a hook with the framework, which prints `waiting` and then acts like `hang`.
   */
  do: "sql" | "try" | "ignore" | "first" | "skip" | "fail" | "dead" | "crash" | "wait" | "hang" | "publish" | "late" | "header" | "beforeCommit" | "afterCommit";
  text?: string;
  /** Only after this number of failed attempts. */
  attempt?: number;
}

/** A message as the handler got it. Texts that it lacks are empty. */
export interface Message {
  id: string;
  source: string;
  idempotencyKey: string;
  aggregateId: string;
  eventType: string;
  payload: string;
  headers: Record<string, string>;
  correlationId: string;
  traceParent: string;
  createdAtMs: number;
  attempt: number;
}

export interface Event {
  event: "begin" | "waiting" | "end";
  timeMs: number;
  message: Message;
}

const { env } = process;
const programs = {
  typescript: [process.execPath, new URL("worker.ts", import.meta.url).pathname],
  go: [env.QUEUEBOX_TEST_GO_WORKER ?? "set QUEUEBOX_TEST_GO_WORKER"],
  rust: [env.QUEUEBOX_TEST_RUST_WORKER ?? "set QUEUEBOX_TEST_RUST_WORKER"],
  csharp: ["dotnet", env.QUEUEBOX_TEST_CSHARP_TESTS ?? "", "worker"],
  python: [env.QUEUEBOX_TEST_PYTHON ?? "set QUEUEBOX_TEST_PYTHON", new URL("../../python/tests/worker.py", import.meta.url).pathname],
  java: [new URL("../../java/tests/worker", import.meta.url).pathname],
} satisfies Record<string, [string, ...string[]]>;
export type Language = keyof typeof programs;
const languages = Object.keys(programs) as Language[];

/** For tests that wait for a renewal, or for the end of a lease. A worker keeps it even if it gets no processor for 8 seconds. */
export const shortLeaseMs = 12_000;

export const servers: Kind[] = ["postgresql", "mysql"];
export const everyDatabase: Kind[] = [...servers, "sqlite"];

function whySkipped(language: Language, kind: Kind): string | false {
  if (language !== "csharp") return false;
  if (!env.QUEUEBOX_TEST_CSHARP_TESTS) return ".NET is missing";
  return kind !== "sqlite" && !env.QUEUEBOX_TEST_DOTNET_DRIVERS && "no driver: set QUEUEBOX_TEST_DOTNET_DRIVERS";
}

/** The databases on which a test runs. With QUEUEBOX_TEST_ONCE that is only the first one for which the language has a driver. */
function chosen(kinds: Kind[], language: Language): Kind[] {
  if (!env.QUEUEBOX_TEST_ONCE) return kinds;
  return [...kinds.filter((kind) => !whySkipped(language, kind)), ...kinds].slice(0, 1);
}

/** One worker program. */
export class Worker {
  readonly language: Language;
  readonly events: Event[] = [];
  log = "";
  /** When it was killed or has exited. */
  endedAtMs = Infinity;
  /** Its exit code or signal, once all of its output is read. */
  outcome: number | string | undefined;
  readonly #child: ChildProcessWithoutNullStreams;

  constructor(language: Language, database: TestDatabase, options: Options) {
    this.language = language;
    const [program, ...first] = programs[language];
    this.#child = spawn(program, [...first, database.kind, database.address, JSON.stringify(options)], { env: { ...env, ...database.env } });
    createInterface(this.#child.stdout).on("line", (line) => this.events.push(JSON.parse(line)));
    this.#child.stderr.setEncoding("utf8").on("data", (text) => (this.log += text));
    this.#child.on("close", (code, signal) => {
      this.endedAtMs = Math.min(this.endedAtMs, Date.now());
      this.outcome = signal ?? code ?? "unknown";
    });
  }

  /** The messages for which it has printed this event. */
  messages(event: Event["event"] = "begin"): Message[] {
    return this.events.filter((printed) => printed.event === event).map(({ message }) => message);
  }

  async waiting(handlers = 1): Promise<void> {
    await eventually(`${handlers} handlers wait`, () => this.messages("waiting").length >= handlers);
  }

  send(...lines: ("go" | "stop" | "health")[]): void {
    this.#child.stdin.write(lines.map((line) => `${line}\n`).join(""));
  }

  async logged(text: string | RegExp, times = 1): Promise<void> {
    await eventually(`the worker logs ${text}`, () => this.log.split(text).length > times);
  }

  /** What its health function returns, or `ok`. */
  async health(): Promise<string> {
    const from = this.log.length;
    this.send("health");
    return eventually("the worker reports its health", () => this.log.slice(from).match(/health: (.*)\n/)?.[1]);
  }

  /** Its connections stay open, as those of a lost node do. */
  freeze(): void {
    this.#child.kill("SIGSTOP");
  }

  thaw(): void {
    this.#child.kill("SIGCONT");
  }

  async stop(): Promise<void> {
    this.#child.stdin.end();
    await eventually("the worker has stopped", () => this.outcome !== undefined);
    assert.equal(this.outcome, 0);
  }

  /** Waits until it has exited by itself, and returns its log. */
  async exited(): Promise<string> {
    await eventually("the worker has exited", () => this.outcome !== undefined);
    assert.equal(this.outcome, 0);
    return this.log;
  }

  async kill(): Promise<void> {
    this.#child.kill("SIGKILL");
    this.endedAtMs = Math.min(this.endedAtMs, Date.now());
    await eventually("the worker is dead", () => this.outcome !== undefined);
  }
}

/** The workers of one test. */
export class Processes {
  readonly workers: Worker[] = [];

  start(language: Language, database: TestDatabase, options: Partial<Options> = {}): Worker {
    const worker = new Worker(language, database, {
      maxConcurrency: database.kind === "sqlite" ? 1 : 4,
      maxAttempts: 15,
      maxCrashes: 100,
      pollIntervalMs: 20,
      // Neither ends within a test, unless the test asks for it.
      leaseMs: 600_000,
      shutdownGraceMs: 600_000,
      ...options,
    });
    this.workers.push(worker);
    return worker;
  }

  async kill(): Promise<void> {
    await Promise.all(this.workers.map((worker) => worker.kill()));
  }

  /** Kills what still runs. No two messages of an aggregate were ever in work at a time, not even in a process that was killed. */
  async finish(): Promise<void> {
    await this.kill();
    const work = this.workers.flatMap(({ events, endedAtMs }) =>
      events.flatMap(({ event, timeMs, message }, at) => {
        if (event !== "begin") return [];
        const end = events.slice(at).find((later) => later.event === "end" && later.message.id === message.id);
        return [{ aggregate: message.aggregateId || message.id, from: timeMs, to: end?.timeMs ?? endedAtMs }];
      }),
    );
    const last = new Map<string, number>();
    for (const { aggregate, from, to } of work.sort((a, b) => a.from - b.from || a.to - b.to)) {
      assert.ok(from >= (last.get(aggregate) ?? 0), `two messages of ${aggregate} at a time`);
      last.set(aggregate, to);
    }
  }
}

interface Fixture {
  database: TestDatabase;
  processes: Processes;
}

/** Runs a test on a new database. If it fails, it shows what its workers logged. */
async function run(t: TestContext, kind: Kind, body: (fixture: Fixture) => Promise<void>): Promise<void> {
  const processes = new Processes();
  try {
    await body({ database: await databases[kind](), processes });
  } catch (error) {
    for (const { language, log, outcome } of processes.workers) t.diagnostic(`${language}, ${outcome ?? "running"}: ${log.slice(-2000)}`);
    throw error;
  } finally {
    await processes.kill();
  }
}

/** Declares a test for each language on each of these databases, or on those that `exceptions` has for the language. */
export function testEach(
  name: string,
  kinds: Kind[],
  body: (fixture: Fixture & { language: Language; start: (options?: Partial<Options>) => Worker }) => Promise<void>,
  exceptions: Partial<Record<Language, Kind[]>> = {},
): void {
  const tested: Language[] = env.QUEUEBOX_TEST_ONCE ? ["typescript", "rust"] : languages;
  for (const language of tested) {
    for (const kind of chosen(exceptions[language] ?? kinds, language)) {
      test(`${name} (${language}, ${kind})`, { skip: whySkipped(language, kind) }, (t) =>
        run(t, kind, (fixture) => body({ ...fixture, language, start: (options) => fixture.processes.start(language, fixture.database, options) })),
      );
    }
  }
}

/** Declares a test on PostgreSQL for each of these frameworks. */
export function testFrameworks(name: string, frameworks: Required<Options>["framework"][], body: Parameters<typeof testEach>[2]): void {
  for (const framework of env.QUEUEBOX_TEST_ONCE ? [] : frameworks) {
    const language = framework === "spring" ? "java" : framework === "pgx" ? "go" : "python";
    test(`${name} (${language}, postgresql, ${framework})`, (t) =>
      run(t, "postgresql", ({ database, processes }) =>
        body({ database, processes, language, start: (options) => processes.start(language, database, { ...options, framework }) }),
      ),
    );
  }
}

/** Declares a test for all languages together on each of these databases. */
export function testTogether(name: string, kinds: Kind[], body: (fixture: Fixture & { languages: Language[] }) => Promise<void>): void {
  for (const kind of chosen(kinds, "typescript")) {
    const present = languages.filter((language) => !whySkipped(language, kind));
    test(`${name} (${present.join(", ")}, ${kind})`, (t) => run(t, kind, (fixture) => body({ ...fixture, languages: present })));
    for (const language of languages.filter((language) => !present.includes(language))) {
      test(`${name} (with ${language}, ${kind})`, { skip: whySkipped(language, kind) });
    }
  }
}

/** Inserts messages that have arrived in this order. Their keys are k0, k1 and so on, from `first` on. */
export async function insert(database: TestDatabase, messages: { aggregate?: string | undefined; steps?: Step[] }[], first = 0): Promise<void> {
  const quote = (text: string) => `'${(database.kind === "mysql" ? text.replaceAll("\\", "\\\\") : text).replaceAll("'", "''")}'`;
  const rows = messages.map(({ aggregate, steps = [] }, index) => {
    const time = new Date(Date.UTC(2020, 0, 1, 0, 0, first + index)).toISOString().replace("Z", database.kind === "mysql" ? "" : "000Z");
    return `('orders', 'k${first + index}', ${aggregate ? quote(aggregate) : "NULL"}, ${quote(JSON.stringify({ steps }))}, 'pull', '${time}')`;
  });
  await database.sql(`INSERT INTO inbox (source, idempotency_key, aggregate_id, payload, consumption, scheduled_at) VALUES ${rows}`);
}

/** What handlers have written and workers have committed, sorted. */
export async function effects(database: TestDatabase): Promise<string[]> {
  return (await database.sql("SELECT effect FROM effects")).map((row) => row.effect).sort();
}

/** The keys of the first messages, sorted like `effects`. */
export function keys(count: number): string[] {
  return Array.from({ length: count }, (_, n) => `k${n}`).sort();
}

/** These columns of all messages, in the order of their keys. */
export async function inbox(database: TestDatabase, columns: string): Promise<unknown[][]> {
  return (await database.sql(`SELECT ${columns} FROM inbox ORDER BY idempotency_key`)).map((row) => Object.values(row));
}

export async function exists(database: TestDatabase, query: string): Promise<void> {
  await eventually(query, async () => (await database.sql(query)).length > 0);
}
