import { Readable, Writable } from "node:stream";

import type { InboxDatabase } from "./database.js";
import { fromDriver } from "./driver.js";
import { Gate } from "./gate.js";
import { listenBeside } from "./listen.js";
import { numberParameters, property, rawSession, type Session, type Value } from "./session.js";
import { endStream, ignore } from "./streams.js";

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
    connections: sql.options.max,
    pool: postgresSession(sql),
    listen: listenBeside(sql),
    session: postgresSession,
    transaction: (work) => begin(sql, work),
    gate: gatePostgres,
  });
}

/** Like `sql.begin`. After a lost connection, postgres.js 3 would write to the closed socket, which ends the process, or to its successor. */
export function begin<Tx extends PostgresSql>(sql: PostgresPool<Tx>, work: (tx: Tx) => Promise<void>): Promise<unknown> {
  const connected = new Gate();
  // The driver commits or rolls back when this function returns.
  const inside = (tx: Tx): Promise<void> =>
    work(gatePostgres(withClose(tx, sql), connected)).finally(() => connected.isOpen || new Promise(() => {}));
  const transaction = sql.begin(inside);
  transaction.then(() => connected.close(), (error: Error) => connected.close(error));
  return transaction;
}

/** A query of postgres.js, which `handler` sends when it is awaited. */
interface Query extends PromiseLike<unknown> {
  active: boolean;
  streaming?: boolean;
  /** Gets each batch of a cursor. The driver waits for it, and closes the cursor if it returns `CLOSE`. */
  cursorFn?: Method;
  handler?(query: Query): void;
  reject(error: Error): void;
}

type Method = (...given: unknown[]) => unknown;

/** A stand-in for a transaction, which before postgres.js 4 works on after its end. */
export function gatePostgres<Tx extends PostgresSql>(sql: Tx, gate: Gate): Tx {
  const gateQuery = (made: unknown): unknown => {
    const query = made as Query;
    // The driver keeps settings in properties of that function.
    query.handler &&= new Proxy(query.handler, {
      apply(send, self, [sent]: [Query]) {
        if (!gate.isOpen) return sent.reject(gate.refusal());
        watchStream(sent, sql, gate);
        return send.call(self, sent);
      },
    });
    return query;
  };
  const savepoint = (nest: Method, given: unknown[]): Promise<unknown> =>
    new Promise((resolve, reject) => {
      if (!gate.isOpen) throw gate.refusal();
      const last = given.at(-1);
      const isTemplate = typeof last !== "function";
      const inside = async (inner: Tx & Method): Promise<unknown> => {
        try {
          const gated = gatePostgres(withClose(inner, sql), gate);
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

/** A query passes the gate of its attempt first, and then that of its connection. Only the first ends its stream. */
const watched = new WeakSet<Query>();

function watchStream(query: Query, sql: PostgresSql, gate: Gate): void {
  if (!(query.cursorFn || query.streaming) || watched.has(query)) return;
  watched.add(query);
  if (query.cursorFn) watchCursor(query, sql, gate);
  else query.then((stream) => gate.afterHandler((error) => endCopy(stream, sql, error)), ignore);
}

function watchCursor(query: Query, sql: PostgresSql, gate: Gate): void {
  let consume = query.cursorFn;
  let answer: (next: unknown) => void = ignore;
  let ending: Error | undefined;
  const close = (error: Error): void => {
    query.reject(error);
    answer(property(sql, "CLOSE"));
  };
  const deliver: Method = (rows) =>
    new Promise((resolve, reject) => {
      answer = resolve;
      if (ending) close(ending);
      else Promise.resolve(consume?.(rows)).then(resolve, reject);
    });
  // An iterator sets another function for each batch.
  Object.defineProperty(query, "cursorFn", {
    get: () => deliver,
    set(next: Method) {
      consume = next;
    },
  });
  gate.afterHandler((error) => {
    ending = error;
    // After a lost connection, postgres.js 3 would write to the closed socket.
    if (query.active) close(error);
  });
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

/** Only the pool has the value that closes a cursor, so each transaction gets it from its parent. */
function withClose<Tx extends PostgresSql>(tx: Tx, parent: PostgresSql): Tx {
  return Object.assign(tx, { CLOSE: property(parent, "CLOSE") });
}

export function postgresSession(sql: PostgresSql): Session {
  return rawSession("postgresql", (text, values) => sql.unsafe(numberParameters("postgresql", text), values));
}
