import type { Claim } from "./database.js";

export const ISOLATION_LEVELS = ["read committed", "repeatable read", "serializable"] as const;
export type IsolationLevel = (typeof ISOLATION_LEVELS)[number];

/** The codes of PostgreSQL and MariaDB. */
export const SERIALIZATION_FAILURE = /\b(40001|1020)\b/;
export const RENEWAL_ADVICE =
  " (the lease was renewed meanwhile: at this isolation level, set a lease of more than three times the handler's duration)";

/** The statement `name` has taken a snapshot before the handler was ready for it. The message says why, and no attempt is counted. */
export class EarlySnapshotError extends Error {}

/** Chooses how a worker names its transactions on PostgreSQL. clients/sql/README.md has the rule. */
export class Naming {
  #probesLeft = 10;
  #retryProbesLeft = 10;
  #avoidsSnapshot = false;
  readonly #log: (line: string) => void;

  constructor(log: (line: string) => void) {
    this.#log = log;
  }

  next(isRetry: boolean, isolation?: IsolationLevel): Pick<Claim, "usesApplicationName" | "noteLevel"> {
    const isProbe = this.#probesLeft-- > 0 || (isRetry && this.#retryProbesLeft-- > 0);
    if (isolation || !isProbe) return { usesApplicationName: this.#avoidsSnapshot };
    return { usesApplicationName: true, noteLevel: (level) => this.learn(level !== "read committed") };
  }

  learn(choosesLevel: boolean): void {
    this.#probesLeft = 0;
    if (!choosesLevel || this.#avoidsSnapshot) return;
    this.#avoidsSnapshot = true;
    this.#log("a handler or its connection chooses the isolation level, so each attempt gets its own application_name; set the option isolation instead");
  }
}
