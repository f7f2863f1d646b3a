/** Renewals in each lease. */
const TICKS = 3;

export interface LeaseEvents {
  /** Says whether the message is still the worker's. */
  renew(): Promise<boolean>;
  failed(error: unknown): void;
  lost(): void;
  /** No renewal has succeeded for a whole lease, although the process was running. */
  expired(): void;
}

/** Keeps a message for its handler. Only the database decides whether a renewal is too late. */
export class Lease {
  /** A renewal was sent, so the row may be newer than the handler's snapshot. */
  wasRenewed = false;
  readonly #leaseMs: number;
  readonly #events: LeaseEvents;
  readonly #timer: NodeJS.Timeout;
  #renewedAt: number;
  #lastTick = performance.now();
  #ticksSinceRenewal = 0;
  #isRenewing = true;

  constructor(claimedAt: number, leaseMs: number, events: LeaseEvents) {
    this.#renewedAt = claimedAt;
    this.#leaseMs = leaseMs;
    this.#events = events;
    this.#timer = setInterval(() => this.#tick(), leaseMs / TICKS);
  }

  /** It may have ended in the database, and the attempt can still get it back. */
  get isOverdue(): boolean {
    return this.#ticksSinceRenewal < TICKS && performance.now() > this.#renewedAt + this.#leaseMs;
  }

  stopRenewing(): void {
    this.#isRenewing = false;
  }

  end(): void {
    this.stopRenewing();
    clearInterval(this.#timer);
  }

  async #tick(): Promise<void> {
    const now = performance.now();
    const wasBlocked = now - this.#lastTick > (2 * this.#leaseMs) / TICKS;
    this.#lastTick = now;
    if (!wasBlocked) this.#ticksSinceRenewal++;
    if (!this.#isRenewing) return;
    if (this.#ticksSinceRenewal >= TICKS) return this.#events.expired();
    this.wasRenewed = true;
    try {
      if (await this.#events.renew()) {
        this.#renewedAt = Math.max(this.#renewedAt, now);
        this.#ticksSinceRenewal = 0;
      } else if (this.#isRenewing) {
        this.#events.lost();
      }
    } catch (error) {
      this.#events.failed(error);
    }
  }
}
