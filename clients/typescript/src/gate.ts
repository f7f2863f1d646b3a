// Most drivers give a handler the pooled connection itself, which works on after the attempt. So the handler gets a stand-in.
import { watchQuery } from "./streams.js";

/** Is open as long as a handler may use its transaction. */
export class Gate {
  #isOpen = true;
  #hasHandlerEnded = false;
  #cause: Error | undefined;
  readonly #streams: ((error: Error) => void)[] = [];
  readonly #operations = new Set<Promise<unknown>>();

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Lets `close` wait for an operation that may send further statements. */
  track(operation: Promise<unknown>): void {
    const forget = (): boolean => this.#operations.delete(operation);
    this.#operations.add(operation);
    operation.then(forget, forget);
  }

  /** Registers how to end a stream that the handler may leave open. */
  afterHandler(end: (error: Error) => void): void {
    this.#streams.push(end);
    if (this.#hasHandlerEnded) this.endStreams();
  }

  endStreams(): void {
    this.#hasHandlerEnded = true;
    for (const end of this.#streams.splice(0)) end(this.refusal());
  }

  refusal(): Error {
    return this.#cause ?? refusal();
  }

  /** Later calls fail with `cause`, if the transaction has ended before its attempt. */
  async close(cause?: Error): Promise<void> {
    this.#isOpen = false;
    this.#cause ??= cause;
    this.endStreams();
    await Promise.allSettled(this.#operations);
  }
}

export function refusal(): Error {
  return new Error("tx: the attempt has ended: await everything that uses the transaction before your handler returns");
}

const originals = new WeakMap<object, object>();

/** The connection behind a stand-in, or else the object itself. */
export function original(tx: object): object {
  return originals.get(tx) ?? tx;
}

export type Method = (...given: unknown[]) => unknown;
type Around = (name: string | symbol, call: Method, given: unknown[]) => unknown;

/** A stand-in that passes each call of a method to `around`. A method that returns its object returns the stand-in instead. */
export function intercept<Target extends object>(target: Target, around: Around, getters?: Map<unknown, () => unknown>): Target {
  const standIn: Target = new Proxy(target, {
    get(_, name) {
      const value: unknown = getters?.get(name)?.() ?? Reflect.get(target, name);
      if (typeof value !== "function" || name === "constructor") return value;
      return new Proxy(value, {
        apply(_method, _self, given) {
          const result = around(name, value.bind(target), given);
          return result === target ? standIn : result;
        },
      });
    },
  });
  return standIn;
}

/** What these methods return can run statements too. */
const STATEMENT_MAKERS = new Set<string | symbol>(["prepare", "iterate", "createTagStore", "promise"]);
/** Cleaning up must work after the attempt too. */
const ALWAYS_ALLOWED = new Set<string | symbol>(["off", "removeListener"]);

/** A stand-in for a connection of `pg`, `mysql2` or `node:sqlite`, whose methods fail once the gate is closed. */
export function gateConnection<Connection extends object>(connection: Connection, gate: Gate): Connection {
  const gated = (made: object): object => gateConnection(made, gate);
  const around: Around = (name, call, given) => {
    if (!gate.isOpen && !ALWAYS_ALLOWED.has(name)) return refuse(connection, name, given);
    const result = call(...given) as object;
    if (name === "query" || name === "execute") watchQuery(result, connection, gate);
    if (!STATEMENT_MAKERS.has(name)) return result;
    return result instanceof Promise ? result.then(gated) : gated(result);
  };
  // Handlers stream rows through the inner connection of mysql2.
  const inner = Reflect.get(connection, "connection") as object | undefined;
  const standIn = intercept(connection, around, inner && new Map([["connection", () => gated(inner)]]));
  originals.set(standIn, connection);
  return standIn;
}

/** What `query` of `pg` takes in place of a text. A cursor or a stream has `handleError`. */
interface PgQuery {
  callback?: unknown;
  handleError?(error: Error): void;
}

/** Fails in the way in which the method reports its other errors. */
function refuse(connection: object, method: string | symbol, given: unknown[]): unknown {
  if (method !== "query" && method !== "execute") throw refusal();
  const query = given[0] as PgQuery | undefined;
  const callback = given.find((value) => typeof value === "function") ?? query?.callback;
  if (query?.handleError) {
    query.callback ??= callback;
    process.nextTick(() => query.handleError?.(refusal()));
    return query;
  }
  if (typeof callback === "function") return process.nextTick(callback, refusal());
  // The inner connection of mysql2 returns no promises, so nobody would handle a rejection.
  if ("addCommand" in connection) throw refusal();
  return Promise.reject(refusal());
}
