// Drivers report a lost connection with an `error` event, which ends the process if it has no listener. The worker needs no event:
// its next statement fails.
import { EventEmitter } from "node:events";

import { ignore } from "./streams.js";

interface PooledClient extends EventEmitter {
  release(error: Error): void;
}

export function ignoreErrorEvents(pool: unknown): void {
  listen(pool, "error", ignore);
}

/** For a pool of `pg` from which an ORM takes clients. The pool itself listens only to those that are idle. */
export function watchPgPool(pool: unknown): void {
  ignoreErrorEvents(pool);
  listen(pool, "acquire", watchClient);
}

/** Adds a listener only once, however many workers share a pool. */
function listen<Value>(emitter: unknown, event: string, listener: (value: Value) => void): void {
  if (emitter instanceof EventEmitter && emitter.listenerCount(event, listener) === 0) emitter.on(event, listener);
}

function watchClient(client: PooledClient): void {
  listen(client, "error", discard);
}

/** Drizzle never releases a client whose BEGIN has failed, so each outage could make the pool smaller. */
function discard(this: PooledClient, error: Error): void {
  try {
    this.release(error);
  } catch {
    // The client was idle, and the pool removes it.
  }
  // A second release would throw in the code that still holds the client.
  this.release = ignore;
}
