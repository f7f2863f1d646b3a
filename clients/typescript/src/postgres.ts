import type { InboxDatabase } from "./database.js";
import { fromDriver } from "./driver.js";
import { Gate, refusal } from "./gate.js";
import { listenBeside } from "./listen.js";
import { numberParameters, rawSession, type Session, type Value } from "./session.js";

/** What the `sql` of postgres.js can do, in a transaction too. */
export interface PostgresSql {
  unsafe(sql: string, values: Value[]): PromiseLike<unknown>;
}

export interface PostgresPool<Tx> extends PostgresSql {
  options: { max: number };
  begin(work: (tx: Tx) => Promise<void>): Promise<unknown>;
  begin(mode: string, work: (tx: Tx) => Promise<void>): Promise<unknown>;
}

/** The inbox in PostgreSQL, through postgres.js (the package `postgres`). */
export function fromPostgres<Tx extends PostgresSql>(sql: PostgresPool<Tx>): InboxDatabase<Tx> {
  return fromDriver<Tx>({
    connections: sql.options.max,
    pool: postgresSession(sql),
    listen: listenBeside(sql),
    session: postgresSession,
    transaction: (work) => begin(sql, work),
    gate: gatePostgres,
  });
}

/** Like `sql.begin`. After a lost connection, postgres.js 3 would write to the closed socket, which ends the process, or to its successor. */
export function begin<Tx extends PostgresSql>(sql: PostgresPool<Tx>, work: (tx: Tx) => Promise<void>): Promise<unknown> {
  const connected = new Gate();
  // The driver commits or rolls back when this function returns.
  const inside = (tx: Tx): Promise<void> => work(gatePostgres(tx, connected)).finally(() => connected.isOpen || new Promise(() => {}));
  return sql.begin(inside).finally(() => connected.close());
}

/** A query of postgres.js, which `handler` sends when it is awaited. */
interface Query {
  handler?(query: Query): void;
  reject(error: Error): void;
}

type Method = (...given: unknown[]) => unknown;

/** A stand-in for a transaction, which before postgres.js 4 works on after its end. */
export function gatePostgres<Tx extends PostgresSql>(sql: Tx, gate: Gate): Tx {
  const gateQuery = (made: unknown): unknown => {
    const query = made as Query;
    // The driver keeps settings in properties of that function.
    query.handler &&= new Proxy(query.handler, {
      apply: (send, self, [sent]: [Query]) => (gate.isOpen ? send.call(self, sent) : sent.reject(refusal())),
    });
    return query;
  };
  const savepoint = (nest: Method, given: unknown[]): Promise<unknown> =>
    new Promise((resolve, reject) => {
      if (!gate.isOpen) throw refusal();
      const last = given.at(-1);
      const isTemplate = typeof last !== "function";
      const inside = async (inner: Tx & Method): Promise<unknown> => {
        try {
          const gated = gatePostgres(inner, gate);
          const result = isTemplate ? gated(...given) : last(gated);
          return await (Array.isArray(result) ? Promise.all(result) : result);
        } finally {
          // If this function returned now, the driver would roll back to the savepoint, in the transaction of another message.
          if (!gate.isOpen) await new Promise(() => reject(refusal()));
        }
      };
      Promise.resolve(nest(...(isTemplate ? [] : given.slice(0, -1)), inside)).then(resolve, reject);
    });
  return new Proxy(sql as Tx & Method, {
    apply: (target, _, given) => gateQuery(target(...given)),
    get(target, name) {
      const value = Reflect.get(target, name) as Method;
      if (name === "savepoint") return (...given: unknown[]) => savepoint(value, given);
      return name === "unsafe" || name === "file" ? (...given: unknown[]) => gateQuery(value(...given)) : value;
    },
  });
}

export function postgresSession(sql: PostgresSql): Session {
  return rawSession("postgresql", (text, values) => sql.unsafe(numberParameters("postgresql", text), values));
}
