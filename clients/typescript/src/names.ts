// A worker names its sessions, so that other workers can end them when its node is lost. clients/sql/README.md has the rules.
import { kill } from "./cancel.js";
import type { Claim, Parameters } from "./database.js";
import postgresql from "./postgresql.sql.js";
import { mentions, type Session } from "./session.js";
import { bind, type Statements } from "./statements.js";

export function applicationName({ id, token }: Claim): string {
  return `queuebox ${id} ${token.slice(0, 8)}`.replace(/[^\w -]/g, "");
}

/** Names a transaction of PostgreSQL, and marks it with the setting `queuebox.handler`. */
export async function nameTransaction(session: Session, claim?: Claim): Promise<void> {
  if (claim && !claim.usesApplicationName) {
    // With parameters, this query would keep its snapshot, which holds back VACUUM, until the next statement.
    await session.query(postgresql.name.replace(/:(id|token)\b/g, (_, name: "id" | "token") => `'${claim[name].replace(/[^\w-]/g, "")}'`), []);
  } else {
    const settings = ["SET LOCAL queuebox.handler = 'on'", ...(claim ? [`SET LOCAL application_name = '${applicationName(claim)}'`] : [])];
    for (const sql of session.alwaysPrepares ? settings : [settings.join("; ")]) await session.execute(sql, []);
  }
  if (claim) claim.isNamed = true;
}

/** What the name of a session of MySQL is made of. The transaction of a claim has an empty token. */
export type Owner = Pick<Claim, "source" | "token"> & Partial<Pick<Claim, "warn" | "isNamed">>;

export function claimOwner(parameters: Parameters): Owner {
  return { source: String(parameters.source), token: "" };
}

/** Names sessions of MySQL, where a name outlives the transaction. */
export class MysqlNames {
  readonly #statements: Statements;
  #hasWarned = false;

  constructor(statements: Statements) {
    this.#statements = statements;
  }

  /** Says whether the session has got its name. A cluster such as Galera refuses that. */
  async add(session: Session, owner: Owner): Promise<boolean> {
    const { source, token, warn } = owner;
    try {
      await session.execute(...bind(this.#statements.name, { source, token }));
      owner.isNamed = true;
      return true;
    } catch (error) {
      if (warn && !this.#hasWarned) {
        this.#hasWarned = true;
        warn("cannot name its session, so its locks would outlast the loss of this node", error);
      }
      return false;
    }
  }

  /** Says whether the name is gone. Otherwise the session ends itself, because it must not return to the pool with it. */
  async remove(session: Session, { source, token }: Owner): Promise<boolean> {
    const unname = (): Promise<number> => session.execute(...bind(this.#statements.unname, { source, token }));
    try {
      // The cancellation of the handler's query may hit this one instead.
      await unname().catch((error: unknown) => (mentions(error, /Query execution was interrupted/) ? unname() : Promise.reject(error)));
      return true;
    } catch {
      await session.execute("KILL CONNECTION_ID()", []).catch(() => {});
      return false;
    }
  }
}

/** Ends the sessions of lost workers, and returns their ids. */
export async function evict(pool: Session, statements: Statements, parameters: Parameters): Promise<number[]> {
  if (pool.dialect === "sqlserver") return [];
  const run = async (): Promise<number[]> =>
    (await pool.query(...bind(statements.evict, parameters))).map((row) => Number(Object.values(row)[0]));
  const first = await run();
  if (pool.dialect === "postgresql" || first.length === 0) return first;
  const lost = (await run()).filter((session) => first.includes(session));
  for (const session of lost) await kill(pool.execute(`KILL ${session}`, []));
  return lost;
}
