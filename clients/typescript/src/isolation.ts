import type { Claim } from "./database.js";
import { describeError } from "./redact.js";
import { causes, mentions, property } from "./session.js";

export const ISOLATION_LEVELS = ["read committed", "repeatable read", "serializable"] as const;
export type IsolationLevel = (typeof ISOLATION_LEVELS)[number];

/** The codes of PostgreSQL and MariaDB. */
export const SERIALIZATION_FAILURE = /\b(40001|1020)\b/;
export const RENEWAL_ADVICE =
  " (the lease was renewed meanwhile: at this isolation level, set a lease of more than three times the handler's duration)";

/** The statement `name` has taken a snapshot before the handler was ready for it. The message says why, and no attempt is counted. */
export class EarlySnapshotError extends Error {}

/**
 * Says whether PostgreSQL may have refused a handler's `SET TRANSACTION` because of the statement `name`. `checkError` is the error of the
 * worker's next statement, which tells of a failed statement even if the handler hides that one's error.
 */
export function mayHaveRefusedLevel(claim: Claim, failure: unknown, checkError: unknown): boolean {
  if (claim.usesApplicationName) return false;
  if (describeError(failure).includes("SET TRANSACTION")) return true;
  return !claim.hasIsolation && mentions(checkError, /\b25P02\b/) && !causes(failure).some(isOtherServerError);
}

/** Neither the refusal (25001) nor that of a later statement (25P02). Errors of pg and postgres.js have a `routine`, Prisma's a `clientVersion`. */
function isOtherServerError(error: Error): boolean {
  return Boolean(property(error, "routine") ?? property(error, "clientVersion")) && !mentions(error, /\b(25001|25P02)\b/);
}

/** Chooses how a worker names its transactions on PostgreSQL. clients/sql/README.md has the rule. */
export class Naming {
  #probesLeft = 10;
  #avoidsSnapshot = false;
  readonly #log: (line: string) => void;

  constructor(log: (line: string) => void) {
    this.#log = log;
  }

  next(isolation?: IsolationLevel): Pick<Claim, "usesApplicationName" | "hasIsolation" | "noteLevel"> {
    const isProbe = !isolation && this.#probesLeft-- > 0;
    if (!isProbe) return { usesApplicationName: this.#avoidsSnapshot, hasIsolation: Boolean(isolation) };
    return { usesApplicationName: true, noteLevel: (level) => this.learn(level !== "read committed") };
  }

  learn(choosesLevel: boolean): void {
    this.#probesLeft = 0;
    if (!choosesLevel || this.#avoidsSnapshot) return;
    this.#avoidsSnapshot = true;
    this.#log("a handler or its connection may choose the isolation level, so each attempt gets its own application_name; set the option isolation instead");
  }
}
