import { setTimeout as sleep } from "node:timers/promises";

import { ignoreErrorEvents } from "./connections.js";
import type { InboxDatabase } from "./database.js";
import { fromDriver } from "./driver.js";
import { numberParameters, property, type Row, type Session, type Value } from "./session.js";

interface MssqlRequest {
  input(name: string, value: Value): unknown;
  query(sql: string): Promise<{ recordset: Row[]; rowsAffected: number[] }>;
}

/** What a `Transaction` of the package `mssql` can do. */
export interface MssqlTransaction {
  request(): MssqlRequest;
  begin(): Promise<unknown>;
  commit(): Promise<unknown>;
  rollback(): Promise<unknown>;
}

interface MssqlPool<Tx> {
  request(): MssqlRequest;
  transaction(): Tx;
}

/** The inbox in SQL Server, through a connected `ConnectionPool` of the package `mssql`. */
export function fromMssql<Tx extends MssqlTransaction>(pool: MssqlPool<Tx>): InboxDatabase<Tx> {
  ignoreErrorEvents(pool);
  return fromDriver<Tx>({
    connections: Number(property(pool, "config", "pool", "max") ?? 10),
    pool: mssqlSession(pool),
    session: mssqlSession,
    async transaction(work) {
      const tx = pool.transaction();
      await tx.begin();
      try {
        await work(tx);
      } catch (error) {
        await rollBack(tx);
        throw error;
      }
      await tx.commit();
    },
  });
}

/** The driver refuses a rollback while a request of the handler runs. Any other error means that the transaction has ended already. */
async function rollBack(tx: MssqlTransaction): Promise<void> {
  for (;;) {
    try {
      await tx.rollback();
      return;
    } catch (error) {
      if (property(error, "code") !== "EREQINPROG") return;
      (property(tx, "_activeRequest") as { cancel(): void } | undefined)?.cancel();
      await sleep(100);
    }
  }
}

export function mssqlSession(parent: { request(): MssqlRequest }): Session {
  const run = (sql: string, values: Value[]): ReturnType<MssqlRequest["query"]> => {
    const request = parent.request();
    for (const [index, value] of values.entries()) request.input(`p${index + 1}`, value);
    return request.query(numberParameters("sqlserver", sql));
  };
  return {
    dialect: "sqlserver",
    query: async (sql, values) => (await run(sql, values)).recordset,
    async execute(sql, values) {
      // Under NOCOUNT the driver gets no count.
      const { recordset } = await run(`${sql};\nSELECT @@ROWCOUNT AS changed`, values);
      return Number(Object.values(recordset[0] ?? {})[0] ?? 0);
    },
  };
}
