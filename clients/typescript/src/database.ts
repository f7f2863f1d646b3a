import type { IsolationLevel } from "./isolation.js";

/** The files of clients/sql that `execute` runs. */
export type Statement = "renew" | "complete" | "retry" | "hold" | "dead" | "block" | "release" | "forfeit" | "postpone" | "regain";
export type Parameters = Record<string, string | number>;

/** The message for which a transaction runs. */
export interface Claim {
  source: string;
  id: string;
  token: string;
  /** On PostgreSQL, `application_name` names the transaction, which unlike the statement `name` takes no snapshot. */
  usesApplicationName?: boolean;
  /** The worker has the option `isolation`. */
  hasIsolation?: boolean;
  /** On PostgreSQL, it wants to know the isolation level at which the handler has succeeded. */
  noteLevel?(level: unknown): void;
  /** Its transaction has got a name, by which `isGone` finds it. */
  isNamed?: boolean;
  warn(text: string, error: unknown): void;
}

/** A database with an inbox. `fromPg` and the other `from…` functions make one. */
export interface InboxDatabase<Tx> {
  /** How many transactions it can run at a time. */
  readonly maxConcurrency: number;
  /** The pool or client that it was made from. Workers with the same one must have the same handler for a source. */
  readonly origin?: object;
  /** The same database with the inbox of this schema. The option `schema` needs it. */
  inSchema?(schema: string): InboxDatabase<Tx>;
  /** The same database, whose `transaction` runs at this level. The option `isolation` needs it. */
  withIsolation?(level: IsolationLevel): InboxDatabase<Tx>;
  /** Calls `wake` once it listens and whenever a message of this source arrives, until `stop`. After a failure it is called again. */
  listen?(source: string, wake: () => void, stop: AbortSignal, timeoutMs?: number): Promise<void>;
  /** Runs `claim` and returns its rows. */
  claim(parameters: Parameters, timeoutMs: number): Promise<Record<string, unknown>[]>;
  /** Runs another statement in a transaction of its own and returns the number of changed rows. */
  execute(statement: Statement, parameters: Parameters, timeoutMs: number): Promise<number>;
  /** Ends the sessions of lost workers with `evict`, and returns their ids. */
  evict(parameters: Parameters, timeoutMs: number): Promise<number[]>;
  /** Runs `gone`, and says whether that has returned a row. The worker then does not renew the lease. */
  isGone(parameters: Parameters, timeoutMs: number): Promise<boolean>;
  /**
   * Runs `work` in a transaction, which is rolled back when `work` fails or `signal` is aborted. `complete` runs in that same
   * transaction and returns the number of changed rows.
   */
  transaction(
    work: (tx: Tx, complete: (parameters: Parameters) => Promise<number>) => Promise<void>,
    signal: AbortSignal,
    timeoutMs: number,
    claim?: Claim,
  ): Promise<void>;
}
