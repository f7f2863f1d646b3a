import type { Lease } from "./lease.js";
import { endsWithin } from "./timeout.js";

const MAX_ABANDONED = 100;
/** The time that a cancelled handler has to clean up, before it is reported or left behind. */
const CLEAN_UP_MS = 1000;
/** After this number of leases, a handler without a time limit counts as stuck. */
const STUCK_LEASES = 10;

/** An attempt that takes one of the worker's places. */
export interface Attempt {
  id: string;
  isSuspect: boolean;
  claimedAt: number;
  cancel: AbortController;
  lease: Lease;
  /** The call of the handler, until that has returned. */
  call?: Promise<void> | undefined;
}

/** The handlers of one run of a worker. */
export class Places {
  readonly #running = new Map<Attempt, Promise<void>>();
  /** Handlers that still run although their attempts have ended, with the ids of their messages. */
  readonly #abandoned = new Map<Promise<unknown>, string>();
  readonly #onFree: () => void;
  readonly #log: (text: string) => void;

  constructor(onFree: () => void, log: (text: string) => void) {
    this.#onFree = onFree;
    this.#log = log;
  }

  get taken(): number {
    return this.#running.size;
  }

  get hasSuspect(): boolean {
    return this.#attempts.some(({ isSuspect }) => isSuspect);
  }

  /** A claim or an eviction would now hit one of the worker's own attempts. */
  get hasOverdueLease(): boolean {
    return this.#attempts.some(({ lease }) => lease.isOverdue);
  }

  get hasTooManyAbandoned(): boolean {
    return this.#abandoned.size >= MAX_ABANDONED;
  }

  get #attempts(): Attempt[] {
    return [...this.#running.keys()];
  }

  add(attempt: Attempt, work: Promise<void>): void {
    const ended = work.finally(() => {
      attempt.lease.end();
      this.#running.delete(attempt);
      if (attempt.call) void this.#abandon(attempt.id, attempt.call);
      this.#onFree();
    });
    this.#running.set(attempt, ended);
  }

  /** Says which message keeps the worker from taking others. */
  problem({ maxConcurrency, leaseMs, handlerTimeoutMs }: { maxConcurrency: number; leaseMs: number; handlerTimeoutMs?: number }): string | undefined {
    if (this.hasTooManyAbandoned) {
      const [oldest] = this.#abandoned.values();
      return `takes no messages: ${MAX_ABANDONED} abandoned handlers still run, the oldest for message ${oldest}`;
    }
    const stuck = this.#attempts.filter(({ claimedAt }) => performance.now() - claimedAt > STUCK_LEASES * leaseMs);
    if (handlerTimeoutMs || stuck.length < maxConcurrency) return undefined;
    return `takes no messages: all handlers have run for more than ${STUCK_LEASES} leases, the oldest for message ${stuck[0]?.id}`;
  }

  /** Waits for all attempts, and aborts those that outlast the grace period. */
  async drain(graceMs: number, reason: Error): Promise<void> {
    const ended = Promise.all(this.#running.values());
    await endsWithin(ended, graceMs);
    for (const { cancel } of this.#attempts) cancel.abort(reason);
    await ended;
    await endsWithin(Promise.allSettled(this.#abandoned.keys()), CLEAN_UP_MS);
  }

  async #abandon(id: string, call: Promise<void>): Promise<void> {
    this.#abandoned.set(call, id);
    if (!(await endsWithin(call, CLEAN_UP_MS))) this.#log(`message ${id}: abandoned a handler that ignores its signal`);
    await call.catch(() => {});
    this.#abandoned.delete(call);
    this.#onFree();
  }
}
