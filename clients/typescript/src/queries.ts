import { endInServer } from "./cancel.js";
import type { Claim } from "./database.js";
import { applicationName, type Owner } from "./names.js";
import postgresql from "./postgresql.sql.js";
import type { Session } from "./session.js";
import { bind } from "./statements.js";
import { endsWithin, inTime } from "./timeout.js";

/** Finds the session as the statement `kill` does. */
const NAMED = `pg_stat_activity WHERE application_name = :name OR pid IN (
  SELECT pid FROM pg_locks WHERE classid = 1902273404 AND lpad(to_hex(CAST(objid AS bigint)), 8, '0') = left(:token, 8))`;
const CANCEL = `SELECT pg_cancel_backend(pid) FROM ${NAMED}`;

/** Cancels a handler's query, or closes its connection. It goes by the session's name, so a late cancellation finds nothing. */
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

  /** Says whether the server shows the session of this claim. */
  async hasSession(claim: Claim): Promise<boolean> {
    if (!claim.isNamed) return false;
    const sql = this.#pool.dialect === "mysql" ? "SELECT 1 FROM DUAL WHERE IS_USED_LOCK(CONCAT('queuebox ', :token))" : `SELECT 1 FROM ${NAMED}`;
    return (await this.#pool.query(...bind(sql, { token: claim.token, name: applicationName(claim) }))).length > 0;
  }

  async cancel(claim: Claim, timeoutMs: number, closes: boolean): Promise<void> {
    if (this.#pool.dialect === "sqlserver") return;
    const { id, token } = claim;
    let sql = closes ? postgresql.kill : CANCEL;
    if (this.#pool.dialect === "mysql") {
      const session = this.#unnamed.get(claim) ?? `COALESCE(IS_USED_LOCK('queuebox ${token.replace(/[^\w-]/g, "")}'), 0)`;
      sql = `KILL ${closes ? "CONNECTION" : "QUERY"} ${session}`;
    }
    const cancelling = endInServer(claim, () => inTime(this.#pool.execute(...bind(sql, { id, token, name: applicationName(claim) })), timeoutMs));
    this.#cancelling.set(claim, cancelling);
    await cancelling;
  }
}
