// A message that was in two crashes may end this process too. Two such suspects never share a process, so only the guilty one gets
// further crashes. During a short quiet period, a suspect also runs without any other message.

const QUIET_MS = 3000;
const QUIET_EVERY_MS = 30_000;

export const POSTPONE_MS = 1000;

export function isSuspect(crashes: number, maxCrashes: number): boolean {
  return crashes >= 2 || (crashes > 0 && crashes === maxCrashes - 1);
}

export class QuietPeriod {
  #begunAt = -Infinity;

  /** Begins one, unless the last one is too recent. */
  request(): void {
    if (performance.now() - this.#begunAt > QUIET_EVERY_MS) this.#begunAt = performance.now();
  }

  get remainingMs(): number {
    return Math.max(0, this.#begunAt + QUIET_MS - performance.now());
  }
}
