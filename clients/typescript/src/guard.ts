// Notices a handler that ends the worker's transaction. Its writes may then be saved without the mark that the message is done, so
// another attempt could repeat them. The worker leaves a mark that only lives as long as the transaction, and looks for it afterwards.
import { isConflict, watchConflicts } from "./conflicts.js";
import type { Claim } from "./database.js";
import { Gate } from "./gate.js";
import { EarlySnapshotError, mayHaveRefusedLevel } from "./isolation.js";
import { nameTransaction } from "./names.js";
import { causes, property, type Session } from "./session.js";
import { untilAborted } from "./timeout.js";

export class TransactionEndedError extends Error {
  constructor(cause?: unknown) {
    super("ended the worker's transaction, so its writes may be saved; check them before you replay the message", { cause });
  }
}

type Complete<Given> = (given: Given) => Promise<number>;

/**
 * Runs `work` in the open transaction of `session`, until `signal` is aborted. It fails with a `TransactionEndedError` when the
 * transaction has ended before `complete`. The gate is closed when it returns.
 */
export async function guard<Given>(
  session: Session,
  signal: AbortSignal,
  claim: Claim | undefined,
  work: (gate: Gate, complete: Complete<Given>) => Promise<void>,
  complete: Complete<Given>,
): Promise<void> {
  const isOpen = await mark(session, claim);
  const hadConflict = await watchConflicts(session);
  let checkError: unknown;
  const hasEnded = async (): Promise<boolean> => {
    try {
      return !(await isOpen());
    } catch (error) {
      if (causes(error).some(saysEnded)) return true;
      checkError = error;
      throw error;
    }
  };
  let isChecked = false;
  const checked: Complete<Given> = async (given) => {
    isChecked = true;
    if (await hasEnded()) throw new TransactionEndedError();
    if (session.dialect === "postgresql") claim?.noteLevel?.(await firstValue(session, "SELECT current_setting('transaction_isolation')"));
    return complete(given);
  };
  const gate = new Gate();
  // The worker's own statements must not outlast the transaction either.
  const tracked: Complete<Given> = (given) => {
    gate.endStreams();
    const completing = checked(given);
    gate.track(completing);
    return completing;
  };
  try {
    signal.throwIfAborted();
    await untilAborted(work(gate, tracked), signal).finally(() => gate.close());
  } catch (error) {
    if (signal.aborted || causes(error).some((cause) => rollsBack(session, cause))) throw error;
    if (!isChecked) {
      if (await hadConflict().catch(() => false)) throw error;
      // The check fails on a lost connection, and on PostgreSQL after a failed statement. Both are ordinary failures.
      if (await hasEnded().catch(() => false)) throw new TransactionEndedError(error);
    }
    const startsAgain = session.dialect === "postgresql" && claim && mayHaveRefusedLevel(claim, error, checkError);
    throw startsAgain ? new EarlySnapshotError("a handler may run SET TRANSACTION") : error;
  }
}

async function firstValue(session: Session, sql: string): Promise<unknown> {
  return Object.values((await session.query(sql, []))[0] ?? {})[0];
}

async function mark(session: Session, claim?: Claim): Promise<() => Promise<boolean>> {
  if (session.dialect === "postgresql") {
    await nameTransaction(session, claim);
    return async () => (await firstValue(session, "SELECT current_setting('queuebox.handler', true)")) === "on";
  }
  if (session.dialect === "sqlserver") {
    const id = (): Promise<unknown> => firstValue(session, "SELECT CURRENT_TRANSACTION_ID() AS id");
    const first = await id();
    return async () => (await id()) === first;
  }
  if (session.alwaysPrepares) {
    // MySQL cannot prepare a SAVEPOINT. These counters miss only the implicit commit of a statement such as CREATE TABLE.
    const ends = async (): Promise<string> =>
      JSON.stringify(await session.query("SHOW SESSION STATUS WHERE Variable_name IN ('Com_commit', 'Com_rollback')", []));
    const first = await ends();
    return async () => (await ends()) === first;
  }
  await session.execute("SAVEPOINT queuebox_handler", []);
  return () => session.execute("RELEASE SAVEPOINT queuebox_handler", []).then(() => true);
}

/** The savepoint is gone, or the driver knows that its transaction is over: Knex, postgres.js and mssql. */
function saysEnded(error: Error): boolean {
  const code = property(error, "code");
  if (code === "TRANSACTION_ROLLED_BACK" || code === "ENOTBEGUN") return true;
  return property(error, "errno") === 1305 || /no such savepoint|Transaction query already complete/.test(error.message);
}

/** With this error the database itself may have rolled everything back, so another attempt is safe. */
function rollsBack({ dialect }: Session, error: Error): boolean {
  if (dialect === "sqlserver") {
    // 266 is the response to a COMMIT or ROLLBACK in a statement.
    const number = property(error, "number");
    return typeof number === "number" && number !== 266;
  }
  return dialect === "mysql" && isConflict(error);
}
