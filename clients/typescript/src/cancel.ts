// Ends a handler's query in the server. A session that waits for a lock notices neither a signal nor a closed socket.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { property, type Session } from "./session.js";

const UNKNOWN_THREAD = 1094;

/** The signals of handlers that have a time limit, each with the function that logs a failed cancellation. */
export const limitedHandlers = new WeakMap<AbortSignal, (error: unknown) => void>();

/**
 * Statements that name a transaction of PostgreSQL, and find it by that name. Behind a pooler the driver doesn't know the process id,
 * and after a query for it, a handler could not choose its isolation level.
 */
export function nameTransaction(): { set: string; cancel: string; terminate: string } {
  const named = `application_name = 'queuebox handler ${randomUUID()}'`;
  const call = (name: string): string => `SELECT ${name}(pid) FROM pg_stat_activity WHERE ${named}`;
  return { set: `SET LOCAL ${named}`, cancel: call("pg_cancel_backend"), terminate: call("pg_terminate_backend") };
}

/** Runs `end` if a handler with a time limit was cancelled. */
export async function endInServer(signal: AbortSignal | undefined, end: () => Promise<unknown>): Promise<void> {
  const log = signal?.aborted && limitedHandlers.get(signal);
  if (log) await end().catch((error: unknown) => property(error, "errno") === UNKNOWN_THREAD || log(error));
}

/** For a connection that stays open: cancels its queries from the abort of `signal` until `work` has ended. */
export async function cancellingQueries(
  session: Session,
  signal: AbortSignal,
  runInPool: (sql: string) => Promise<unknown>,
  work: () => Promise<void>,
): Promise<void> {
  if (!limitedHandlers.has(signal) || session.dialect === "sqlserver") return work();
  const sql = await cancelStatement(session);
  const ended = new AbortController();
  const repeat = async (): Promise<void> => {
    while (!ended.signal.aborted) {
      await endInServer(signal, () => runInPool(sql));
      await sleep(1000, undefined, { signal: ended.signal }).catch(() => {});
    }
  };
  let cancelling: Promise<void> | undefined;
  signal.addEventListener("abort", () => {
    cancelling = repeat();
  });
  try {
    await work();
  } finally {
    ended.abort();
    // The connection must not return to the pool while a cancellation is on its way.
    await cancelling;
  }
}

async function cancelStatement(session: Session): Promise<string> {
  if (session.dialect === "mysql") {
    const [row = {}] = await session.query("SELECT CONNECTION_ID()", []);
    return `KILL QUERY ${Object.values(row)[0]}`;
  }
  const { set, cancel } = nameTransaction();
  await session.execute(set, []);
  return cancel;
}
