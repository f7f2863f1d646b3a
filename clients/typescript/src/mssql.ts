import { setTimeout as sleep } from "node:timers/promises";

import { ignoreErrorEvents } from "./connections.js";
import type { InboxDatabase } from "./database.js";
import { COLUMNS, fromDriver } from "./driver.js";
import { ISOLATION_LEVELS } from "./isolation.js";
import { numberParameters, property, type Row, type Session, type Value } from "./session.js";

interface MssqlRequest {
  batch?(sql: string): Promise<unknown>;
  input(name: string, value: Value): unknown;
  query(sql: string): Promise<{ recordset: Row[]; rowsAffected: number[] }>;
}

/** What a `Transaction` of the package `mssql` can do. */
export interface MssqlTransaction {
  request(): MssqlRequest;
  begin(level?: number): Promise<unknown>;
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
    origin: pool,
    connections: Number(property(pool, "config", "pool", "max") ?? 10),
    pool: mssqlSession(pool),
    innerPool: () => property(pool, "pool"),
    session: mssqlSession,
    decode: (row) => decode(row, property(pool, "config", "options", "useUTC") !== false),
    async transaction(work, _, level) {
      const tx = pool.transaction();
      // The level would stay with the pooled connection. In `query`, a SET lasts only for that request.
      const resetLevel = async (): Promise<unknown> => level && tx.request().batch?.("SET TRANSACTION ISOLATION LEVEL READ COMMITTED");
      await tx.begin(level && READ_COMMITTED + ISOLATION_LEVELS.indexOf(level));
      try {
        await work(tx);
        await resetLevel();
      } catch (error) {
        await whenIdle(tx, resetLevel);
        await whenIdle(tx, () => tx.rollback());
        throw error;
      }
      await tx.commit();
    },
  });
}

/** The driver's number for that level. The higher ones follow it. */
const READ_COMMITTED = 2;

function decode(given: Row, usesUtc: boolean): Row {
  // An application may have its driver rename columns.
  const plain = (name: string): string => name.replaceAll("_", "").toLowerCase();
  const values = new Map(Object.entries(given).map(([name, value]) => [plain(name), value]));
  const row = Object.fromEntries(COLUMNS.map((column) => [column, values.get(plain(column))]));
  const time = new Date(row.created_at as Date);
  const created_at = new Date(time.getTime() - (usesUtc ? 0 : time.getTimezoneOffset() * 60_000)).toJSON();
  return { ...row, created_at, id: String(row.id).toLowerCase(), claim_token: String(row.claim_token).toLowerCase() };
}

/** The driver refuses a call while a request of the handler runs. Any other error means that the transaction has ended already. */
async function whenIdle(tx: MssqlTransaction, call: () => Promise<unknown>): Promise<void> {
  for (;;) {
    try {
      await call();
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
    const request = Object.assign(parent.request(), { arrayRowMode: false });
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
