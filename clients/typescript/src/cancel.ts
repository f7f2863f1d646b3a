// Ends a handler's query in the server. A session that waits for a lock notices neither a signal nor a closed socket.
import type { Claim } from "./database.js";
import { mentions } from "./session.js";
import { endsWithin, untilAborted } from "./timeout.js";

/** How long the outcome of an aborted attempt waits for a pool or a server that does not end its transaction. */
const PATIENCE_MS = 5000;

/** Waits for a KILL of MySQL, whose session may have ended by itself. */
export async function kill(running: Promise<unknown>): Promise<void> {
  try {
    await running;
  } catch (error) {
    if (!mentions(error, /\b1094\b|Unknown thread id/)) throw error;
  }
}

/** Runs a statement that ends a session or its query, and logs a failure. */
export async function endInServer(claim: Partial<Claim> | undefined, end: () => Promise<unknown>): Promise<void> {
  await kill(end()).catch((error: unknown) => claim?.warn?.("cannot cancel its query", error));
}

/**
 * Waits for a handler's transaction. After an abort, `cancelQuery` is repeated as long as the rollback waits behind a query. Without a
 * query the rollback needs no second connection, which matters when the pool is exhausted. If three cancellations don't help,
 * the next ones close the connection.
 */
export async function untilEnded(transaction: Promise<void>, signal: AbortSignal, cancelQuery?: (closes: boolean) => Promise<void>): Promise<void> {
  const keepCancelling = async (): Promise<void> => {
    for (let pauseMs = 200; pauseMs < PATIENCE_MS && !(await endsWithin(transaction, pauseMs)); pauseMs *= 2) await cancelQuery?.(pauseMs > 1000);
  };
  try {
    await untilAborted(transaction, signal);
  } catch (error) {
    if (!signal.aborted) throw error;
    if (cancelQuery) void keepCancelling();
    if (!(await endsWithin(transaction, PATIENCE_MS))) throw error;
    await transaction;
  }
}
