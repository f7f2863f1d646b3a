/** The longest that a timer takes. */
export const NO_TIMEOUT_MS = 2 ** 31 - 1;

/** The reason of a handler's signal after `handlerTimeoutMs`. */
export class TimeoutError extends Error {
  override name = "TimeoutError";

  constructor(limitMs: number) {
    super(`exceeded its time limit of ${limitMs}ms`);
  }
}

/** Stops waiting for `work` when `signal` is aborted. */
export function untilAborted(work: Promise<void>, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    // A listener keeps a combined signal from being collected.
    work.then(resolve, reject).then(() => signal.removeEventListener("abort", abort));
    signal.throwIfAborted();
  });
}

/** Waits for `work` for up to `limitMs`, and says whether it has ended, with or without an error. */
export function endsWithin(work: Promise<unknown>, limitMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, limitMs, false);
    const ended = (): void => {
      clearTimeout(timer);
      resolve(true);
    };
    work.then(ended, ended);
  });
}

/** Waits for a response of the database. It does so in two halves, so that a process that was blocked first reads what has arrived. */
export async function inTime<Result>(work: Promise<Result>, timeoutMs: number, onTimeout?: () => void): Promise<Result> {
  if ((await endsWithin(work, timeoutMs / 2)) || (await endsWithin(work, timeoutMs / 2))) return work;
  onTimeout?.();
  throw new Error("the database did not respond in time");
}

/** Calls `onTimeout` as `inTime` does, unless the returned function is called first. */
export function startDeadline(timeoutMs: number, onTimeout: () => void): () => void {
  let timer = setTimeout(() => {
    timer = setTimeout(onTimeout, timeoutMs / 2);
  }, timeoutMs / 2);
  return () => clearTimeout(timer);
}

/** Returns a check for a claim. One that goes on after the process was blocked would take over the worker's own messages. */
export function deadline(timeoutMs: number): () => void {
  const end = performance.now() + timeoutMs;
  return () => {
    if (performance.now() > end) throw new Error("the claim has taken longer than a lease");
  };
}
