// The inbox through a package that begins and ends transactions itself.
import { cancellingQueries } from "./cancel.js";
import type { InboxDatabase, Parameters } from "./database.js";
import { guard } from "./guard.js";
import type { Listen } from "./listen.js";
import type { Dialect, Row, Session } from "./session.js";
import { bind, statementsFor } from "./statements.js";

export interface Driver<Tx> {
  /** The size of the pool. */
  connections: number;
  /** Runs each statement in a transaction of its own. */
  pool: Session;
  /** Is used only on PostgreSQL. */
  listen?: Listen;
  session(tx: Tx): Session;
  /** Commits when `work` succeeds, and rolls back when it fails. On MySQL the isolation level is READ COMMITTED. */
  transaction(work: (tx: Tx) => Promise<void>, timeoutMs: number): Promise<unknown>;
}

export function fromDriver<Tx>(driver: Driver<Tx>, schema?: string): InboxDatabase<Tx> {
  const { dialect } = driver.pool;
  const statements = statementsFor(dialect, schema);

  const claim = async (parameters: Parameters, timeoutMs: number): Promise<Row[]> => {
    const steps = dialect === "mysql" ? statements.claim.split(";\n") : [statements.claim];
    const [last, values] = bind(steps.pop() ?? "", parameters);
    const read = (session: Session): Promise<Row[]> => session.query(asText(dialect, last), values);
    let rows: Row[] = [];
    if (steps.length === 0) {
      rows = await read(driver.pool);
    } else {
      await driver.transaction(async (tx) => {
        const session = driver.session(tx);
        for (const step of steps) await session.execute(...bind(step, parameters));
        rows = await read(session);
      }, timeoutMs);
    }
    // By position, since an application may have its driver rename columns.
    return rows.map((row) => Object.fromEntries(Object.values(row).map((value, index) => [COLUMNS[index], value])));
  };

  return {
    // The worker needs one connection more than its handlers.
    maxConcurrency: driver.connections - 1,
    inSchema: (other) => fromDriver(driver, other),
    ...(dialect === "postgresql" && driver.listen && { listen: driver.listen }),
    claim: (parameters, timeoutMs) => inTime(claim(parameters, timeoutMs), timeoutMs),
    execute: (statement, parameters, timeoutMs) => inTime(driver.pool.execute(...bind(statements[statement], parameters)), timeoutMs),

    // An aborted handler keeps its transaction until it returns. Otherwise it could write to a connection that is back in the pool.
    async transaction(work, signal, timeoutMs) {
      let working: Promise<void> | undefined;
      const run = async (tx: Tx): Promise<void> => {
        signal.throwIfAborted();
        const session = driver.session(tx);
        const complete = (parameters: Parameters): Promise<number> => session.execute(...bind(statements.complete, parameters));
        const runInPool = (sql: string): Promise<number> => inTime(driver.pool.execute(sql, []), timeoutMs);
        await cancellingQueries(session, signal, runInPool, () => guard(session, signal, (checked) => work(tx, checked), complete));
      };
      try {
        await driver.transaction((tx) => {
          working = run(tx);
          return working;
        }, timeoutMs);
      } finally {
        // Knex returns as soon as a handler commits, and a failed rollback would hide the handler's error.
        await working;
      }
    },
  };
}

const COLUMNS = [
  "id",
  "source",
  "idempotency_key",
  "aggregate_id",
  "event_type",
  "payload",
  "headers",
  "correlation_id",
  "trace_parent",
  "created_at",
  "attempt",
  "crashes",
  "claim_token",
];

/** Makes a claim return `COLUMNS` as text, which no driver parses. */
function asText(dialect: Dialect, claim: string): string {
  const list = (time: string, text: (column: string) => string): string =>
    COLUMNS.map((column) => `${column === "created_at" ? time : text(column)} AS ${column}`).join(", ");
  if (dialect === "postgresql") {
    const time = `to_char(created_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')`;
    return `WITH claimed AS (${claim}) SELECT ${list(time, (column) => `CAST(${column} AS text)`)} FROM claimed`;
  }
  if (dialect === "mysql") {
    const time = "DATE_FORMAT(created_at, '%Y-%m-%dT%H:%i:%s.%fZ')";
    return `SELECT ${list(time, (column) => `CONVERT(${column} USING utf8mb4)`)} FROM (${claim}) claimed`;
  }
  const time = "CONVERT(VARCHAR(27), i.created_at, 126) + 'Z'";
  const text = (column: string): string =>
    column === "id" || column === "claim_token" ? `LOWER(CONVERT(CHAR(36), i.${column}))` : `i.${column}`;
  return claim.replace(/^SELECT i\.id,.*?i\.claim_token$/ms, `SELECT ${list(time, text)}`);
}

async function inTime<Result>(work: Promise<Result>, timeoutMs: number): Promise<Result> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error("the database did not respond in time")), timeoutMs);
  });
  try {
    return await Promise.race([work, timeout]);
  } finally {
    clearTimeout(timer);
  }
}
