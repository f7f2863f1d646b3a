import { setTimeout as sleep } from "node:timers/promises";

import type { Claim, InboxDatabase, Parameters, Statement } from "./database.js";
import { refuseUnknown } from "./fields.js";
import { TransactionEndedError } from "./guard.js";
import { inAnyCase } from "./headers.js";
import { Conflicts, EarlySnapshotError, ISOLATION_LEVELS, type IsolationLevel, Naming, RENEWAL_ADVICE, SERIALIZATION_FAILURE } from "./isolation.js";
import { toJson } from "./json.js";
import { Lease } from "./lease.js";
import { keepListening } from "./listen.js";
import { parseJson, whileHandling } from "./numbers.js";
import { untraced } from "./opentelemetry.js";
import { Pace } from "./pace.js";
import { type Attempt, Places } from "./places.js";
import { isAboutStatementName, POOLER_ADVICE } from "./prepared.js";
import { describeError, redact } from "./redact.js";
import { withoutRival } from "./rivals.js";
import { mentions } from "./session.js";
import { isSuspect, POSTPONE_MS, QuietPeriod } from "./suspects.js";
import { inTime, TimeoutError } from "./timeout.js";
import { type InboxTracer, trace } from "./trace.js";

/** A message that QueueBox received. `source` and `idempotencyKey` identify it. */
export interface InboxMessage<Payload = any> {
  id: string;
  source: string;
  idempotencyKey: string;
  aggregateId: string | null;
  eventType: string | null;
  /** A number that JavaScript would round, such as an integer above 2^53, is a string. */
  payload: Payload;
  /** The payload as JSON. */
  payloadText: string;
  /** Their names match in any letter case. */
  headers: Record<string, string>;
  correlationId: string | null;
  /** W3C trace context. */
  traceParent: string | null;
  createdAt: Date;
  /** Failed attempts so far. */
  attempt: number;
}

/**
 * Handles one message. Write with `tx`: QueueBox commits it together with the mark that the message is done, and rolls it back
 * when the handler throws. `signal` is aborted when the worker stops or loses the message, and after `handlerTimeoutMs`.
 * `tx` works only until the attempt ends.
 */
export type InboxHandler<Tx, Payload = any> = (
  message: InboxMessage<Payload>,
  tx: Tx,
  signal: AbortSignal,
) => Promise<void> | void;

export interface InboxOptions {
  /** The name of a Source with `consumption: pull`. */
  source: string;
  /** The schema of the inbox; on MySQL its database. Default: that of the connection. */
  schema?: string;
  /** Later messages of an aggregate wait while an earlier one waits for its next attempt. Default true. */
  keepOrder?: boolean;
  /** As `keepOrder`, and they also wait for a dead letter, until you replay or discard it. Default false. */
  waitForDeadLetters?: boolean;
  /** On PostgreSQL, a connection outside of the pool wakes the worker when a message arrives. Default true. */
  listen?: boolean;
  /** Messages handled at a time. Each uses one connection, and the worker one more. Default 1. */
  maxConcurrency?: number;
  /** Failed attempts until a message becomes a dead letter. Default 15, which takes an hour. */
  maxAttempts?: number;
  /** How often a message may end the process that handles it, until it becomes a dead letter. Default 5. */
  maxCrashes?: number;
  /** Pause between two looks into an empty inbox. Default 1000. */
  pollIntervalMs?: number;
  /** Time until the messages of a crashed worker go to another one. Default 30000. */
  leaseMs?: number;
  /** Time that running handlers have when the worker stops. Default 20000. */
  shutdownGraceMs?: number;
  /** Time after which a handler is cancelled and its attempt has failed. Default: no limit. */
  handlerTimeoutMs?: number;
  /** The isolation level of a handler's transaction. Default: that of the connection on PostgreSQL, otherwise read committed. */
  isolation?: IsolationLevel;
  /** Runs around each attempt, to continue the trace of its message. */
  tracer?: InboxTracer;
  /** Takes one line per failure, without secrets. Default `console.error`. */
  log?: (line: string) => void;
}

/** Throw it in a handler to give up on a message at once. */
export class DeadLetterError extends Error {
  override name = "DeadLetterError";
}

/** Why the signal of a handler is aborted. */
const LOST = new Error("another worker has taken over the message");
const STOPPED = new Error("the worker stops");
const NOT_RENEWED = new Error(
  "the lease of the message was not renewed in time: check that the database responds, and that the pool has a free connection",
);

/** Timers take no longer ones. */
const DAY_MS = 86_400_000;
const MAX_PAUSE_MS = 30_000;
const MAX_RETRY_DELAY_MS = 600_000;
/** After this number of full batches in a row, the worker tries `take`. clients/sql/README.md has the rule. */
const BACKLOG_BATCHES = 4;

/** A claimed row. Its other columns are texts as they come from the database. */
interface Row extends Record<string, unknown> {
  id: string;
  claim_token: string;
  attempt: number;
  crashes: number;
}

/** The outcomes for `handleDue`. */
interface Tally {
  processed: number;
  errors: unknown[];
}

/** Handles the messages of one source. */
export class InboxWorker<Tx> {
  readonly #database: InboxDatabase<Tx>;
  readonly #origin: object;
  readonly #options: Resolved;
  /** The health check of each call that is running. */
  readonly #checks = new Set<() => string | undefined>();
  readonly #naming = new Naming((line) => this.#log(line));
  readonly #conflicts = new Conflicts();
  #hasAdvised = false;

  constructor(database: InboxDatabase<Tx>, options: InboxOptions) {
    const { schema, isolation } = options;
    if (schema !== undefined && !database.inSchema) throw new TypeError("schema: this database has no `inSchema`");
    this.#database = schema === undefined ? database : database.inSchema!(schema);
    this.#origin = database.origin ?? database;
    this.#options = resolve(options, database.maxConcurrency);
    if (isolation === undefined) return;
    if (!this.#database.withIsolation) throw new TypeError("isolation: this database has no `withIsolation`");
    this.#database = this.#database.withIsolation(isolation);
  }

  /** Handles messages until `stop` is aborted and the running attempts have ended. It fails if the source has another handler. */
  async run<Payload = any>(handler: InboxHandler<Tx, Payload>, stop?: AbortSignal): Promise<void> {
    const { source, schema } = this.#options;
    await withoutRival({ origin: this.#origin, source, schema, code: String(handler) }, () => this.#work(handler, stop));
  }

  /**
   * Handles messages until none is due, for tests of your handler. Then it returns the number of processed messages, or throws the
   * first error: that of a failed attempt, of reading the inbox, or of `stop`. It does not wait for the next attempt of a message.
   */
  async handleDue<Payload = any>(handler: InboxHandler<Tx, Payload>, stop?: AbortSignal): Promise<number> {
    const due: Tally = { processed: 0, errors: [] };
    await this.#work(handler, stop, due);
    if (due.errors.length > 0) throw due.errors[0];
    stop?.throwIfAborted();
    return due.processed;
  }

  /** Says why the worker takes no messages, for a health check. It is undefined while all is well. */
  problem(): string | undefined {
    return this.#checks.size === 0 ? "the worker is not running" : [...this.#checks].map((check) => check()).find(Boolean);
  }

  /** With `due`, it ends as soon as nothing is due. */
  async #work<Payload>(handler: InboxHandler<Tx, Payload>, stop?: AbortSignal, due?: Tally): Promise<void> {
    const { maxConcurrency, pollIntervalMs, shutdownGraceMs } = this.#options;
    const quiet = new QuietPeriod();
    let claimProblem: string | undefined;
    let limit = maxConcurrency;
    let failures = 0;
    let fullBatches = 0;
    const pace = new Pace();
    // Ends the pause between two claims.
    let wake = new AbortController();
    const onStop = () => wake.abort();
    stop?.addEventListener("abort", onStop);
    const places = new Places(() => wake.abort(), (text) => this.#log(text));
    const check = (): string | undefined => claimProblem ?? places.problem(this.#options);
    this.#checks.add(check);
    const watching = this.#watch(places);
    const untilStop = stop ?? new AbortController().signal;
    const listen = () => this.#database.listen?.(this.#options.source, () => failures === 0 && wake.abort(), untilStop, this.#options.leaseMs);
    const listening = this.#options.listen && !due && untraced(() => keepListening(listen, untilStop));

    while (!stop?.aborted) {
      wake = new AbortController();
      let pause = pollIntervalMs * (0.9 + 0.2 * Math.random());
      if (quiet.remainingMs === 0) limit = maxConcurrency;
      const busy = places.taken;
      const free = limit - busy;
      const claimedAt = performance.now();
      let rows: Row[] = [];
      if (due && places.hasTooManyAbandoned) break;
      if (free > 0 && !places.hasOverdueLease && !places.hasTooManyAbandoned) {
        try {
          const hasBacklog = fullBatches >= BACKLOG_BATCHES;
          rows = await this.#claim(free, hasBacklog);
          fullBatches = rows.length === free ? fullBatches + 1 : 0;
          if (hasBacklog && rows.length === 0) continue;
          limit = maxConcurrency;
          failures = 0;
          claimProblem = undefined;
          if (rows.length === 0 && due && busy === 0) break;
          if (rows.length === 0) pace.foundNothing(busy, pause);
        } catch (error) {
          due?.errors.push(error);
          if (due) break;
          pause = Math.min(pollIntervalMs * 2 ** failures++, MAX_PAUSE_MS);
          claimProblem = `cannot read the inbox: ${describeError(error)}`;
          this.#log(`cannot read the inbox, next try in ${seconds(pause)}: ${describeError(error)}`);
        }
      }
      const { starting, wantsQuiet } = await this.#admit(rows, places, quiet, stop);
      if (wantsQuiet) limit = 1;
      for (const row of starting) {
        const claim = this.#describeClaim(row);
        const attempt = this.#begin(row, claim, claimedAt);
        places.add(attempt, this.#handle(row, claim, attempt, handler, due));
      }
      // With these messages in work, the next claim sees past the rest of their aggregates.
      if (rows.length > 0 && places.taken < limit) pause = pace.pauseMs(places.taken);
      if (limit < maxConcurrency) pause = Math.min(pause, quiet.remainingMs);
      if (pause === 0) continue;
      await sleep(pause, undefined, { signal: wake.signal }).catch(() => {});
    }

    stop?.removeEventListener("abort", onStop);
    await places.drain(shutdownGraceMs, STOPPED);
    clearInterval(watching);
    this.#checks.delete(check);
    // The application may end its pool next, but a server that does not respond must not delay that for long.
    await Promise.race([listening, sleep(1000, undefined, { ref: false })]);
  }

  /** Ends the sessions of lost workers, and logs when this one has stopped taking messages. */
  #watch(places: Places): NodeJS.Timeout {
    const { source, leaseMs } = this.#options;
    let logged: string | undefined;
    let isEvicting = false;
    const tick = async (): Promise<void> => {
      const problem = places.problem(this.#options);
      if (problem && !logged) this.#log(problem);
      logged = problem;
      if (isEvicting || places.hasOverdueLease) return;
      isEvicting = true;
      try {
        const sessions = await untraced(() => this.#database.evict({ source, lease_ms: leaseMs }, leaseMs));
        for (const session of sessions) this.#log(`ended the session of a lost worker: ${session}`);
      } catch (error) {
        this.#log(`cannot end the sessions of lost workers: ${describeError(error)}`);
      }
      isEvicting = false;
    };
    return setInterval(tick, leaseMs / 3).unref();
  }

  /** Settles the claimed messages that must not start. That comes first, because one of the others may end the process. */
  async #admit(rows: Row[], places: Places, quiet: QuietPeriod, stop?: AbortSignal): Promise<{ starting: Row[]; wantsQuiet: boolean }> {
    const { maxAttempts, maxCrashes } = this.#options;
    const starting: Row[] = [];
    let hasSuspect = places.hasSuspect;
    let wantsQuiet = false;
    for (const row of rows) {
      if (row.crashes >= maxCrashes) {
        const reason = `its worker ended without an outcome ${row.crashes} times in a row; see why, then replay it`;
        await this.#settle("dead", row, { error: `crashes: ${reason}` });
      } else if (row.crashes > 0 && row.attempt >= maxAttempts) {
        await this.#settle("dead", row, { error: "handler: lost its lease in its last attempt" });
      } else if (stop?.aborted) {
        await this.#settle("release", row);
      } else if (!isSuspect(row.crashes, maxCrashes)) {
        starting.push(row);
      } else if (hasSuspect) {
        await this.#settle("postpone", row, { delay_ms: POSTPONE_MS });
      } else {
        quiet.request();
        wantsQuiet = quiet.remainingMs > 0;
        if (wantsQuiet && (rows.length > 1 || places.taken > 0)) {
          await this.#settle("release", row);
        } else {
          hasSuspect = true;
          starting.push(row);
        }
      }
    }
    return { starting, wantsQuiet };
  }

  async #claim(count: number, hasBacklog: boolean): Promise<Row[]> {
    const { source, leaseMs } = this.#options;
    const candidates = Math.min(Math.max(3 * count, 50), 500);
    const parameters = { source, batch: count, lease_ms: leaseMs, cand_limit: candidates };
    // Our own adapters take a third argument, and may then run `take` instead.
    const database: { claim(given: typeof parameters, timeoutMs: number, hasBacklog: boolean): Promise<Record<string, unknown>[]> } =
      this.#database;
    // The wait for a connection of an exhausted pool may have no limit of its own.
    const rows = await inTime(untraced(() => database.claim(parameters, leaseMs, hasBacklog)), 2 * leaseMs);
    return rows.map((row) => ({ ...row, attempt: Number(row.attempt), crashes: Number(row.crashes) }) as Row);
  }

  #describeClaim(row: Row): Claim {
    const { source, isolation } = this.#options;
    const warn: Claim["warn"] = (text, error) => this.#log(`message ${row.id}: ${text}: ${describeError(error)}`);
    return { source, id: row.id, token: row.claim_token, warn, ...this.#naming.next(isolation) };
  }

  /** Keeps no lease for a handler that may wait for ever on a silent connection. */
  async #renew(row: Row, { id, token, isNamed }: Claim): Promise<boolean> {
    const { leaseMs } = this.#options;
    if (isNamed && (await this.#database.isGone({ id, token }, leaseMs))) throw new Error("the handler's transaction has no session in the database");
    return (await this.#execute("renew", row, { lease_ms: leaseMs })) !== 0;
  }

  #begin(row: Row, claim: Claim, claimedAt: number): Attempt {
    const { leaseMs, maxCrashes } = this.#options;
    const cancel = new AbortController();
    const lease = new Lease(claimedAt, leaseMs, {
      renew: () => this.#renew(row, claim),
      failed: (error) => this.#log(`message ${row.id}: cannot renew its lease: ${describeError(error)}`),
      lost: () => cancel.abort(LOST),
      expired: () => cancel.abort(NOT_RENEWED),
    });
    return { id: row.id, isSuspect: isSuspect(row.crashes, maxCrashes), claimedAt, cancel, lease };
  }

  async #handle<Payload>(row: Row, claim: Claim, attempt: Attempt, handler: InboxHandler<Tx, Payload>, due?: Tally): Promise<void> {
    const { cancel, lease } = attempt;
    const { signal } = cancel;
    const { handlerTimeoutMs, leaseMs, tracer } = this.#options;
    let advice = "";
    let isCompleting = false;
    let timer: NodeJS.Timeout | undefined;
    const timeOut = (limitMs: number): void => {
      cancel.abort(new TimeoutError(limitMs));
      this.#log(`message ${row.id}: cancelling a handler at its time limit`);
    };
    try {
      const payload = parseJson(row.payload as string);
      const message = decode(row, payload.value);
      const call = async (tx: Tx): Promise<void> => whileHandling(payload, () => handler(message, tx, signal));
      const work = async (tx: Tx, complete: (parameters: Parameters) => Promise<number>) => {
        if (handlerTimeoutMs) timer = setTimeout(timeOut, handlerTimeoutMs, handlerTimeoutMs);
        try {
          attempt.call = call(tx);
          await attempt.call;
        } finally {
          attempt.call = undefined;
          clearTimeout(timer);
        }
        signal.throwIfAborted();
        // From here on the transaction itself holds the row.
        lease.stopRenewing();
        isCompleting = true;
        try {
          if ((await complete({ id: row.id, token: row.claim_token })) === 0) cancel.abort(LOST);
        } catch (error) {
          if (lease.wasRenewed && mentions(error, SERIALIZATION_FAILURE)) advice = RENEWAL_ADVICE;
          throw error;
        }
        signal.throwIfAborted();
      };
      // A cancelled handler only reports that it was cancelled.
      const withCause = (error: unknown): Promise<never> => Promise.reject(signal.aborted ? signal.reason : error);
      await trace(tracer, message, () => this.#database.transaction(work, signal, leaseMs, claim).catch(withCause));
      if (due) due.processed++;
    } catch (error) {
      clearTimeout(timer);
      lease.stopRenewing();
      if (error instanceof EarlySnapshotError) {
        this.#naming.learn(true);
        return this.#settle("release", row);
      }
      // A conflict with the renewal would come back in each attempt.
      if (isCompleting && !advice && this.#conflicts.forgive(row.id, error)) return this.#settle("release", row);
      due?.errors.push(error);
      if (signal.reason === LOST) {
        this.#log(`message ${row.id}: ${LOST.message}; nothing of this attempt was saved`);
        await this.#forfeit(row);
      } else if (signal.reason === STOPPED) {
        await this.#settle("release", row);
      } else {
        await this.#fail(row, error, advice);
      }
    }
  }

  /** Also right when the answer to a commit was lost: the statements change nothing once the message is processed. */
  async #fail(row: Row, error: unknown, advice: string): Promise<void> {
    const { maxAttempts } = this.#options;
    if (!this.#hasAdvised && isAboutStatementName(error)) {
      this.#hasAdvised = true;
      this.#log(POOLER_ADVICE);
    }
    const hasEnded = error instanceof TransactionEndedError;
    const reason = redact(`handler: ${hasEnded ? describeEnd(error) : describeError(error)}${advice}`);
    const failed = `message ${row.id}: attempt ${row.attempt + 1} of ${maxAttempts} failed`;
    if (hasEnded || error instanceof DeadLetterError || row.attempt + 1 >= maxAttempts) {
      this.#log(`${failed}, it is a dead letter now: ${reason}`);
      await this.#settle("dead", row, { error: reason });
    } else {
      const delay = Math.round(Math.min(1000 * 2 ** row.attempt, MAX_RETRY_DELAY_MS) * (0.8 + 0.4 * Math.random()));
      this.#log(`${failed}, next one in ${seconds(delay)}: ${reason}`);
      const holds = (this.#options.keepOrder || this.#options.waitForDeadLetters) && row.aggregate_id != null;
      await this.#settle(holds ? "hold" : "retry", row, { delay_ms: delay, error: reason });
    }
  }

  async #settle(statement: Statement, row: Row, parameters: Parameters = {}): Promise<void> {
    try {
      const blocks = statement === "dead" && this.#options.waitForDeadLetters;
      const changed = await this.#execute(blocks ? "block" : statement, row, parameters);
      if (changed === 0 && statement !== "forfeit") await this.#forfeit(row);
    } catch (error) {
      this.#log(`message ${row.id}: cannot write its state, it is free again when its lease ends: ${describeError(error)}`);
    }
  }

  /** Reports that the loss of a message was no crash. */
  async #forfeit(row: Row): Promise<void> {
    await this.#settle("forfeit", row, { crashes: row.crashes });
  }

  #execute(statement: Statement, row: Row, parameters: Parameters): Promise<number> {
    const { leaseMs } = this.#options;
    return inTime(this.#database.execute(statement, { id: row.id, token: row.claim_token, ...parameters }, leaseMs), 2 * leaseMs);
  }

  #log(text: string) {
    this.#options.log(oneLine(`queuebox: source ${this.#options.source}: ${text}`));
  }
}

function decode(row: Row, payload: unknown): InboxMessage {
  const text = (column: string) => (row[column] ?? null) as string | null;
  const headers = Object.entries(parseJson(text("headers")!).value as Record<string, unknown>)
    .filter(([, value]) => value !== null)
    .map(([name, value]) => [name, typeof value === "string" ? value : toJson(value)]);
  return {
    id: row.id,
    source: text("source")!,
    idempotencyKey: text("idempotency_key")!,
    aggregateId: text("aggregate_id"),
    eventType: text("event_type"),
    payload,
    payloadText: text("payload")!,
    headers: inAnyCase(Object.fromEntries(headers)),
    correlationId: text("correlation_id"),
    traceParent: text("trace_parent"),
    createdAt: new Date(text("created_at")!),
    attempt: row.attempt,
  };
}

function describeEnd({ message, cause }: TransactionEndedError): string {
  return cause === undefined ? message : `${message}: ${describeError(cause)}`;
}

/** Escapes line breaks and invisible characters, so that a payload in an error cannot pass for a line of the log. */
function oneLine(text: string): string {
  const short: Record<string, string> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (found) => short[found] ?? `\\u{${found.codePointAt(0)!.toString(16)}}`);
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)}s`;
}

type Resolved = InboxOptions & Required<Omit<InboxOptions, "schema" | "handlerTimeoutMs" | "tracer" | "isolation">>;

/** Fills in the defaults. A bad option is an error that names it. */
function resolve(options: InboxOptions, concurrencyLimit: number): Resolved {
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  const defaults = {
    source: "",
    keepOrder: true,
    waitForDeadLetters: false,
    listen: true,
    maxConcurrency: 1,
    maxAttempts: 15,
    maxCrashes: 5,
    pollIntervalMs: 1000,
    leaseMs: 30_000,
    shutdownGraceMs: 20_000,
    log: console.error,
  };
  refuseUnknown(options, [...Object.keys(defaults), "schema", "handlerTimeoutMs", "isolation", "tracer"]);
  const resolved: Resolved = { ...defaults, ...Object.fromEntries(given) };
  if (typeof resolved.source !== "string" || !resolved.source.trim()) throw new TypeError("source: required");
  for (const name of ["keepOrder", "waitForDeadLetters", "listen"] as const) {
    if (typeof resolved[name] !== "boolean") throw new TypeError(`${name}: must be true or false`);
  }
  if (resolved.tracer !== undefined && typeof resolved.tracer !== "function") throw new TypeError("tracer: must be a function");
  if (resolved.isolation !== undefined && !ISOLATION_LEVELS.includes(resolved.isolation)) {
    throw new TypeError(`isolation: unsupported value "${resolved.isolation}": must be one of ${ISOLATION_LEVELS.join(", ")}`);
  }
  const ranges = {
    maxConcurrency: [1, concurrencyLimit],
    maxAttempts: [1, Infinity],
    maxCrashes: [1, Infinity],
    pollIntervalMs: [1, DAY_MS],
    leaseMs: [100, DAY_MS],
    shutdownGraceMs: [0, DAY_MS],
    handlerTimeoutMs: [1, DAY_MS],
  } as const;
  for (const [name, [least, most]] of Object.entries(ranges)) {
    const value = resolved[name as keyof typeof ranges];
    if (value === undefined) continue;
    if (Number.isInteger(value) && value >= least && value <= most) continue;
    const range = most === Infinity ? `of at least ${least}` : `from ${least} to ${most}`;
    throw new RangeError(`${name}: invalid value ${value}: must be a whole number ${range}`);
  }
  return resolved;
}
