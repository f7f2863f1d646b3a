// A handler that writes with the application's pool, instead of with `tx`, commits at once, and each attempt repeats that write.
// So the pool refuses it. The async context counts only where a call enters the pool, because its callbacks run in those of others.
import { AsyncLocalStorage } from "node:async_hooks";

import { intercept, type Method } from "./gate.js";
import { property } from "./session.js";

interface Scope {
  pool: object;
  /** A task that the handler has started may outlast it. */
  isRunning: boolean;
}

const scopes = new AsyncLocalStorage<Scope | undefined>();
const watched = new WeakSet<object>();

/** The methods of the pools of `pg`, `mysql2`, `mariadb` and postgres.js, and of the client of Knex. */
const RUN = ["query", "execute", "prepare", "unsafe"];
const BORROW = ["connect", "getConnection"];
const BEGIN = ["begin", "transaction"];

const WRITE = /^(?:\s|--[^\n]*\n|\/\*(?:[^*]|\*(?!\/))*\*\/)*(?:insert|update|delete|merge|replace|with\b.*\b(?:insert\s+into|delete\s+from|update\s+\S+\s+set))\b/is;

/** Runs a write of a handler on another connection than `tx`. It commits at once, and repeats with each attempt. */
export function outsideOfTransaction<Result>(work: () => Result | PromiseLike<Result>): Promise<Result> {
  // An ORM sends its query only when that is awaited.
  return scopes.run(undefined, async () => await work());
}

/** Runs a handler, during which `given` refuses the handler's writes. */
export async function refuseStrayWrites(given: unknown, handler: () => Promise<void>): Promise<void> {
  // The pool of `mysql2/promise` passes everything on to the one within.
  const pool = (property(given, "pool", "getConnection") ? property(given, "pool") : given) as Record<string, Method> | undefined;
  if (!pool) return handler();
  if (!watched.has(pool)) watch(pool);
  const scope = { pool, isRunning: true };
  try {
    await scopes.run(scope, handler);
  } finally {
    scope.isRunning = false;
  }
}

function watch(pool: Record<string, Method>): void {
  watched.add(pool);
  for (const name of [...RUN, ...BORROW, ...BEGIN]) {
    const method = pool[name];
    if (typeof method !== "function") continue;
    pool[name] = function (this: unknown, ...given: unknown[]): unknown {
      const scope = scopes.getStore();
      if (scope?.pool !== pool || !scope.isRunning) return method.apply(this, given);
      if (BEGIN.includes(name)) return Promise.reject(refusal());
      if (RUN.includes(name) && isWrite(given)) return refuse(given);
      // A connection that is opened here, and the callers that wait for it, must not inherit the handler's context.
      const call: Method = (...passed) => scopes.run(undefined, () => method.apply(this, passed));
      return BORROW.includes(name) ? borrow(call, given, scope) : call(...given);
    };
  }
}

/** Takes a connection from the pool, with a callback or without, and hands on a stand-in that refuses writes. */
function borrow(take: Method, [callback]: unknown[], scope: Scope): unknown {
  const standIn = (connection: object | undefined): object | undefined =>
    connection &&
    intercept(connection, (name, call, given) => {
      if (scope.isRunning && RUN.includes(String(name)) && isWrite(given)) return refuse(given);
      return scopes.run(undefined, () => call(...given));
    });
  if (typeof callback !== "function") return (take() as Promise<object>).then(standIn);
  return take((error: unknown, connection?: object, ...rest: unknown[]) => callback(error, standIn(connection), ...rest));
}

/** Knex passes its connection first. */
function isWrite([first, second]: unknown[]): boolean {
  const sql = typeof first === "string" ? first : (property(first, "text") ?? property(first, "sql") ?? property(second, "sql"));
  return typeof sql === "string" && WRITE.test(sql);
}

/** An error that is thrown among callbacks would end the process. */
function refuse(given: unknown[]): void {
  const callback = given.at(-1);
  if (typeof callback !== "function") throw refusal();
  process.nextTick(callback, refusal());
}

function refusal(): Error {
  return new Error(
    "the handler writes outside of the worker's transaction, so each attempt would repeat that: " +
      "write with tx, or wrap a write that may repeat in outsideOfTransaction",
  );
}
