import { Readable, Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";

import type { InboxDatabase } from "./database.js";
import { type Driver, fromDriver } from "./driver.js";
import { Gate, intercept, type Method } from "./gate.js";
import type { IsolationLevel } from "./isolation.js";
import { listenBeside } from "./listen.js";
import { numberParameters, property, rawSession, type Session, type Value } from "./session.js";
import { SUSPECT_MS } from "./silence.js";
import { endStream, gateRows, ignore } from "./streams.js";
import { endsWithin } from "./timeout.js";

/** What the `sql` of postgres.js can do, in a transaction too. */
export interface PostgresSql {
  unsafe(sql: string, values: Value[]): PromiseLike<unknown>;
}

export interface PostgresPool<Tx> extends PostgresSql {
  options: { max: number };
  begin(work: (tx: Tx) => Promise<void>): Promise<unknown>;
  begin(mode: string, work: (tx: Tx) => Promise<void>): Promise<unknown>;
}

/** The inbox in PostgreSQL, through postgres.js (the package `postgres`). */
export function fromPostgres<Tx extends PostgresSql>(sql: PostgresPool<Tx>): InboxDatabase<Tx> {
  return fromDriver<Tx>({
    origin: sql,
    connections: sql.options.max,
    ...postgresPool(sql),
    sharedPool: () => sql,
    listen: listenBeside(sql),
    session: postgresSession,
    transaction: (work, _, level) => begin(sql, work, level),
    gate: gatePostgres,
  });
}

/** The time in which a working connection responds to an empty query. */
const PROBE_MS = 1000;

interface PostgresQuery extends Promise<unknown> {
  /** It has reached its connection, and no other query is in front of it. */
  active?: boolean;
  options: { onexecute?(connection: Connection): boolean };
  cancel(): unknown;
}

/** A connection of postgres.js 3. */
interface Connection {
  terminate(): void;
  connect(query: null): void;
}

/** postgres.js 4 closes a connection that does not respond to a cancellation. */
function cancel(query: PostgresQuery): void {
  Promise.resolve(query.cancel()).catch(ignore);
}

/** Makes a query that closes its connection when it is cancelled. postgres.js 3 shows that only to a query without parameters. */
function closable(sql: PostgresSql, text: string, values: Value[]): PostgresQuery {
  const query = sql.unsafe(text, values) as PostgresQuery;
  // Only version 4 has this. The driver sends no query before it is awaited.
  if ("signal" in query) return query;
  const literal = (_: string, number: number): string => `E'${String(values[number - 1]).replace(/['\\]/g, "$&$&")}'`;
  const plain = sql.unsafe(text.replace(/\$(\d+)/g, literal), []) as PostgresQuery;
  plain.options.onexecute = (connection) => {
    plain.cancel = (): void => {
      // The first call waits for the server to close the socket. The second fails on that socket, which destroys it.
      connection.terminate();
      connection.connect(null);
    };
    // No query of the application may wait behind it.
    return false;
  };
  return Object.assign(plain, { cancel: ignore });
}

/** Runs the worker's own statements, and finds silent connections by sending a query to each. */
export function postgresPool(sql: PostgresSql & { options: { max: number } }): Pick<Driver<never>, "pool" | "closeSilent"> {
  const running = new Set<PostgresQuery>();
  const unsafe: PostgresSql["unsafe"] = (text, values) => {
    const query = closable(sql, text, values);
    running.add(query);
    return query.finally(() => running.delete(query));
  };
  const closeSilent = (): void => {
    for (let left = sql.options.max - running.size; left > 0; left--) unsafe("SELECT 1", []).then(ignore, ignore);
    const suspects = [...running];
    // The cancellation of a query that waits could close the connection under a slow one of the application.
    setTimeout(() => suspects.filter((query) => running.has(query) && query.active).map(cancel), PROBE_MS).unref();
  };
  return { pool: postgresSession({ unsafe }), closeSilent };
}

/** The driver's rollback cannot be cancelled, so this query goes in front of it. */
async function closeIfSilent(tx: PostgresSql): Promise<void> {
  const query = tx.unsafe("SELECT 1", []) as PostgresQuery;
  if (!(await endsWithin(query, SUSPECT_MS))) cancel(query);
}

/** Like `sql.begin`. After a lost connection, postgres.js 3 would write to the closed socket, which ends the process, or to its successor. */
export function begin<Tx extends PostgresSql>(sql: PostgresPool<Tx>, work: (tx: Tx) => Promise<void>, level?: IsolationLevel): Promise<unknown> {
  const connected = new Gate();
  // The driver commits or rolls back when this function returns.
  const inside = async (tx: Tx): Promise<void> => {
    const gated = gatePostgres(tx, connected, true);
    try {
      await work(gated);
      if (!("rollback" in tx)) await commitBehindPooler(sql, gated);
    } catch (error) {
      if ("rollback" in tx && connected.isOpen) void closeIfSilent(tx);
      throw error;
    } finally {
      if (!connected.isOpen) await new Promise(ignore);
    }
  };
  const transaction = level ? sql.begin(`isolation level ${level}`, inside) : sql.begin(inside);
  transaction.then(() => connected.close(), (error: Error) => connected.close(error));
  return transaction;
}

const isPooled = new WeakMap<object, boolean>();

/**
 * postgres.js 3, which has no `rollback`, prepares its COMMIT by name. In a session that lacks the name, it rolls back and reports a
 * success. So behind a pooler, which makes up the process id, the driver's commit only gets an empty transaction.
 */
async function commitBehindPooler(pool: object, tx: PostgresSql): Promise<void> {
  if (!isPooled.has(pool)) {
    const result = await tx.unsafe("SELECT pg_backend_pid() AS pid", []);
    isPooled.set(pool, Number(property(result, "0", "pid")) !== property(result, "state", "pid"));
  }
  if (isPooled.get(pool)) await tx.unsafe("COMMIT AND CHAIN", []);
}

/**
 * A stand-in for a transaction, which before postgres.js 4 works on after its end. A query passes the gate of its attempt, and then
 * that of its connection. Once the second is closed, nothing may be sent, not even the end of a stream.
 */
export function gatePostgres<Tx extends PostgresSql>(sql: Tx, gate: Gate, isConnection = false): Tx {
  const gateQuery = (made: unknown): unknown => (made instanceof Promise ? gatedQuery(made, sql, gate, isConnection) : made);
  const savepoint = (nest: Method, given: unknown[]): Promise<unknown> =>
    new Promise((resolve, reject) => {
      if (!gate.isOpen) throw gate.refusal();
      const last = given.at(-1);
      const isTemplate = typeof last !== "function";
      const inside = async (inner: Tx & Method): Promise<unknown> => {
        try {
          const gated = gatePostgres(inner, gate, isConnection);
          const result = isTemplate ? gated(...given) : last(gated);
          return await (Array.isArray(result) ? Promise.all(result) : result);
        } finally {
          // If this function returned now, the driver would roll back to the savepoint, in the transaction of another message.
          if (!gate.isOpen) await new Promise(() => reject(gate.refusal()));
        }
      };
      Promise.resolve(nest(...(isTemplate ? [] : given.slice(0, -1)), inside)).then(resolve, reject);
    });
  return new Proxy(sql as Tx & Method, {
    apply: (target, _, given) => gateQuery(target(...given)),
    get(target, name) {
      const value = Reflect.get(target, name) as Method;
      if (name === "savepoint") return (...given: unknown[]) => savepoint(value, given);
      return name === "unsafe" || name === "file" ? (...given: unknown[]) => gateQuery(value(...given)) : value;
    },
  });
}

/** The driver sends a query when it is awaited, or with one of the other methods named here. */
function gatedQuery(query: Promise<unknown>, sql: PostgresSql, gate: Gate, isConnection: boolean): unknown {
  let running: Promise<unknown> | undefined;
  const run = (start: () => unknown): Promise<unknown> => {
    running ??= gate.isOpen ? (start() as Promise<unknown>).catch(afterLoss) : Promise.reject(gate.refusal());
    running.catch(ignore);
    return running;
  };
  const maySend = (): boolean => gate.isOpen || !isConnection;
  // The driver waits for a cursor's callback, and ends the cursor if that fails.
  const gateCallback = (consume: Method): Method => {
    let fail: (error: Error) => void = ignore;
    let refusal: Error | undefined;
    gate.afterHandler((error) => {
      refusal = error;
      fail(error);
    });
    return (rows) => {
      const consuming = new Promise((resolve, reject) => {
        if (refusal) throw refusal;
        fail = reject;
        Promise.resolve(consume(rows)).then(resolve, reject);
      }).finally(() => maySend() || new Promise(ignore));
      consuming.catch(ignore);
      return consuming;
    };
  };
  return intercept(query, (name, call, given) => {
    if (name === "then" || name === "catch" || name === "finally") return Reflect.apply(Promise.prototype[name], run(() => query), given);
    if (name === "execute" || name === "forEach") {
      if (gate.isOpen) call(...given);
      run(() => query);
      return query;
    }
    if (name === "readable" || name === "writable") {
      if (!isConnection) run(call).then((stream) => gate.afterHandler((error) => endCopy(stream, sql, error)), ignore);
      return run(call);
    }
    if (name !== "cursor") return call(...given);
    const cursor = call(...given.map((value) => (typeof value === "function" ? gateCallback(value as Method) : value)));
    if (cursor === query) return query;
    const batches = (cursor as AsyncIterable<unknown>)[Symbol.asyncIterator]();
    return gateRows(batches, gate, async () => maySend() && batches.return?.());
  });
}

/** The driver fails the query of a lost connection before its transaction. A handler that goes on must find the gate closed. */
async function afterLoss(error: unknown): Promise<never> {
  if (property(error, "severity") !== "ERROR") await sleep(0);
  throw error;
}

function endCopy(stream: unknown, sql: PostgresSql, error: Error): void {
  if (stream instanceof Writable) endStream(stream, error);
  if (!(stream instanceof Readable)) return;
  // postgres.js 3 pauses its socket for a full stream, even for one that has ended.
  stream.push = () => true;
  try {
    stream._read(0);
  } catch {
    // The socket is gone.
  }
  if (stream.readableEnded) return;
  endStream(stream, error);
  // It also refuses the first query during a COPY, which must not be the rollback. The later ones wait.
  sql.unsafe("SELECT 1", []).then(ignore, ignore);
}

export function postgresSession(sql: PostgresSql): Session {
  return rawSession("postgresql", (text, values) => sql.unsafe(numberParameters("postgresql", text), values));
}
