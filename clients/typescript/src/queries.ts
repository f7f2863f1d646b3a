import { endInServer } from "./cancel.js";
import type { Claim } from "./database.js";
import { applicationName, type Owner } from "./names.js";
import type { Session } from "./session.js";
import { endsWithin, inTime } from "./timeout.js";

/** Cancels a handler's query on a connection that stays open. It goes by the session's name, so a late cancellation finds nothing. */
export class QueryCanceller {
  readonly #pool: Session;
  /** The sessions of MySQL that could not be named. */
  readonly #unnamed = new Map<Owner, number>();
  readonly #cancelling = new WeakMap<Owner, Promise<void>>();

  constructor(pool: Session) {
    this.#pool = pool;
  }

  async remember(session: Session, owner: Owner): Promise<void> {
    const [row = {}] = await session.query("SELECT CONNECTION_ID()", []);
    this.#unnamed.set(owner, Number(Object.values(row)[0]));
  }

  /** A session of MySQL must not return to the pool while a cancellation is on its way. */
  async forget(owner: Owner): Promise<void> {
    const cancelling = this.#cancelling.get(owner);
    if (this.#unnamed.delete(owner)) await cancelling;
    // One that takes longer waits for the pool, and will not find the name any more.
    else if (cancelling) await endsWithin(cancelling, 1000);
  }

  async cancel(claim: Claim, timeoutMs: number): Promise<void> {
    if (this.#pool.dialect === "sqlserver") return;
    const unnamed = this.#unnamed.get(claim);
    const sql =
      this.#pool.dialect === "mysql"
        ? `KILL QUERY ${unnamed ?? `COALESCE(IS_USED_LOCK('queuebox ${claim.token.replace(/[^\w-]/g, "")}'), 0)`}`
        : `SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE ${applicationName(claim)}`;
    const cancelling = endInServer(claim, () => inTime(this.#pool.execute(sql, []), timeoutMs));
    this.#cancelling.set(claim, cancelling);
    await cancelling;
  }
}
