// A worker names its sessions, so that other workers can end them when its node is lost. clients/sql/README.md has the rules.
import { kill } from "./cancel.js";
import type { Claim, Parameters } from "./database.js";
import { causes, type Session } from "./session.js";
import { bind, type Statements } from "./statements.js";

/** The assignment that names a transaction of PostgreSQL, which is also the condition that finds it. */
export function applicationName({ id, token }: Claim): string {
  return `application_name = '${`queuebox ${id} ${token.slice(0, 8)}`.replace(/[^\w -]/g, "")}'`;
}

/** What the name of a session of MySQL is made of. The transaction of a claim has an empty token. */
export type Owner = Pick<Claim, "source" | "token"> & Partial<Pick<Claim, "warn">>;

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
  async add(session: Session, { source, token, warn }: Owner): Promise<boolean> {
    try {
      await session.execute(...bind(this.#statements.name, { source, token }));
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
      await unname().catch((error: unknown) => (wasCancelled(error) ? unname() : Promise.reject(error)));
      return true;
    } catch {
      await session.execute("KILL CONNECTION_ID()", []).catch(() => {});
      return false;
    }
  }
}

function wasCancelled(error: unknown): boolean {
  return causes(error).some((cause) => /Query execution was interrupted/.test(cause.message));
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
