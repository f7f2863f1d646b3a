// An open stream or cursor occupies its connection, so that neither a commit nor a rollback gets through. It ends with the handler.
import { EventEmitter, errorMonitor } from "node:events";
import { Readable, Writable } from "node:stream";

import type { Gate } from "./gate.js";
import { property } from "./session.js";

export function ignore(): void {}

/** Fails a stream, which may have no listener any more. One that has got all of its input finishes by itself. */
export function endStream(stream: Readable | Writable, error: Error): void {
  if (isUnfinished(stream)) stream.on("error", ignore).destroy(error);
}

function isUnfinished(stream: Readable | Writable): boolean {
  return !stream.destroyed && !property(stream, "writableEnded") && !property(stream, "readableEnded");
}

/** Reads `rows` until the handler ends, and then fails. `end` frees the connection. */
export async function* gateRows(rows: AsyncIterator<unknown>, gate: Gate, end: () => Promise<unknown>): AsyncGenerator<unknown, void> {
  if (!gate.isOpen) throw gate.refusal();
  let reading = Promise.resolve(rows.next());
  let refusal: Error | undefined;
  let ending: Promise<unknown> | undefined;
  const endOnce = (): Promise<unknown> => (ending ??= reading.then(({ done }) => done || end(), ignore));
  gate.afterHandler((error) => {
    refusal = error;
    endOnce().catch(ignore);
  });
  try {
    for (let row = await reading; !row.done && !refusal; row = await reading) {
      yield row.value;
      if (!refusal) reading = Promise.resolve(rows.next());
    }
    if (refusal) throw refusal;
  } finally {
    await endOnce();
  }
}

/** Looks after what `query` or `execute` of `pg` or `mysql2` has returned. */
export function watchQuery(query: unknown, connection: object, gate: Gate): void {
  if (!(query instanceof EventEmitter)) return;
  if ("submit" in query) {
    let hasFailed = false;
    query.once(errorMonitor, () => {
      hasFailed = true;
    });
    // The packages for `pg` have no common way to end early.
    gate.afterHandler(() => {
      if (hasFailed || !occupiesPg(query)) return;
      query.on("error", ignore);
      const socket = property(connection, "connection", "stream") as Writable | undefined;
      socket?.destroy(new Error("tx: a cursor or stream is still open: close it before your handler returns"));
    });
  } else if ("stream" in query && typeof query.stream === "function") {
    const open = query.stream.bind(query);
    query.stream = (options: unknown): Readable => {
      const stream: Readable = open(options);
      // The query may still fail when its stream has stopped listening.
      query.on("error", ignore);
      gate.afterHandler((error) => endStream(stream, error));
      return stream;
    };
  }
}

function occupiesPg(query: object): boolean {
  const cursorState = property(property(query, "cursor") ?? query, "state");
  if (cursorState) return ["initialized", "submitted", "idle", "busy"].includes(String(cursorState));
  return (query instanceof Readable || query instanceof Writable) && isUnfinished(query);
}
