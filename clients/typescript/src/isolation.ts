export const ISOLATION_LEVELS = ["read committed", "repeatable read", "serializable"] as const;
export type IsolationLevel = (typeof ISOLATION_LEVELS)[number];

/** The codes of PostgreSQL and MariaDB. */
export const SERIALIZATION_FAILURE = /\b(40001|1020)\b/;
export const RENEWAL_ADVICE =
  " (the lease was renewed meanwhile: at this isolation level, set a lease of more than three times the handler's duration)";

/** The statement `name` has taken a snapshot before the handler was ready for it. The message says why, and no attempt is counted. */
export class EarlySnapshotError extends Error {}
