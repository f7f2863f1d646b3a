import type { Claim } from "./database.js";
import { describeError } from "./redact.js";
import { causes, mentions, property, type Session } from "./session.js";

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

/** Knows whether the worker's own statements on PostgreSQL need a transaction to run at READ COMMITTED, which costs round trips. */
export class OwnLevel {
  #isStrict: boolean | undefined;

  /** Tells `work` whether the connections have a higher default. It asks the server at first, and after a failure. */
  async run<Result>(session: Session, work: (isStrict: boolean) => Promise<Result>): Promise<Result> {
    try {
      this.#isStrict ??= (await session.query("SELECT 1 WHERE current_setting('transaction_isolation') <> 'read committed'", [])).length > 0;
      return await work(this.#isStrict);
    } catch (error) {
      if (!this.#isStrict) this.#isStrict = undefined;
      throw error;
    }
  }
}

/** The worker's own transactions lock messages too. With this setting, PostgreSQL ends those of a lost node. */
export function limitIdleTime(timeoutMs: number): string {
  return `SET LOCAL idle_in_transaction_session_timeout = ${Math.ceil(timeoutMs)}`;
}

const FREE_CONFLICTS = 10;
const REMEMBERED_MESSAGES = 1000;

/** Counts each message's serialization failures after its handler. clients/sql/README.md has the rule. */
export class Conflicts {
  readonly #counts = new Map<string, number>();

  /** Says whether this failure of the completion or the commit costs no attempt. */
  forgive(id: string, failure: unknown): boolean {
    // Prisma has a code and a name of its own for it.
    if (!mentions(failure, /\b(40001|P2034|TransactionWriteConflict)\b/)) return false;
    if (this.#counts.size >= REMEMBERED_MESSAGES) this.#counts.clear();
    const count = (this.#counts.get(id) ?? 0) + 1;
    this.#counts.set(id, count);
    return count <= FREE_CONFLICTS;
  }
}
