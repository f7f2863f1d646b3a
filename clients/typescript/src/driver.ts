// The inbox through a package that begins and ends transactions itself.
import { untilEnded } from "./cancel.js";
import type { Claim, InboxDatabase, Parameters } from "./database.js";
import type { Gate } from "./gate.js";
import { guard } from "./guard.js";
import type { Listen } from "./listen.js";
import { claimOwner, evict, MysqlNames, type Owner } from "./names.js";
import { QueryCanceller } from "./queries.js";
import type { Dialect, Row, Session } from "./session.js";
import { type AnyStatement, bind, change, statementsFor } from "./statements.js";
import { deadline, inTime } from "./timeout.js";

/** Commits when `work` succeeds, and rolls back when it fails. On MySQL the isolation level is READ COMMITTED. */
export type Transactions<Tx> = (work: (tx: Tx) => Promise<void>, timeoutMs: number) => Promise<unknown>;

export interface Driver<Tx> {
  /** The size of the pool. */
  connections: number;
  /** Runs each statement in a transaction of its own. */
  pool: Session;
  /** Is used only on PostgreSQL. */
  listen?: Listen;
  session(tx: Tx): Session;
  transaction: Transactions<Tx>;
  /** Keeps one connection during `work`, which runs one transaction on it. Is used only on MySQL. */
  reserve?(work: (session: Session, transaction: Transactions<Tx>) => Promise<void>, timeoutMs: number): Promise<unknown>;
  /** What a handler gets, if the package's own transaction would work on after its end or leave streams open. */
  gate?(tx: Tx, gate: Gate): Tx;
}

export function fromDriver<Tx>(driver: Driver<Tx>, schema?: string): InboxDatabase<Tx> {
  const { dialect } = driver.pool;
  const statements = statementsFor(dialect, schema);
  const names = new MysqlNames(statements);
  const queries = new QueryCanceller(driver.pool);
  const running = new Set<Claim>();
  const execute = (session: Session, statement: AnyStatement, parameters: Parameters, timeoutMs: number): Promise<number> =>
    change((name, given) => session.execute(...bind(statements[name], given)), statement, parameters, timeoutMs);

  const namedTransaction = (owner: Owner | undefined, work: (tx: Tx) => Promise<void>, timeoutMs: number): Promise<unknown> => {
    if (dialect !== "mysql" || !owner || !driver.reserve) return driver.transaction(work, timeoutMs);
    return driver.reserve(async (session, transaction) => {
      const isNamed = await names.add(session, owner);
      try {
        if (!isNamed) await queries.remember(session, owner);
        await transaction(work, timeoutMs);
      } finally {
        if (isNamed) await names.remove(session, owner);
        await queries.forget(owner);
      }
    }, timeoutMs);
  };

  const claim = async (parameters: Parameters, timeoutMs: number): Promise<Row[]> => {
    const checkTime = deadline(timeoutMs);
    const steps = dialect === "mysql" ? statements.claim.split(";\n") : [exceptOwn(statements.claim)];
    const own = `{${[...running].map(({ id }) => id)}}`;
    const [last, values] = bind(steps.pop() ?? "", { ...parameters, own });
    const read = (session: Session): Promise<Row[]> => session.query(asText(dialect, last), values);
    let rows: Row[] = [];
    if (steps.length === 0) {
      rows = await read(driver.pool);
    } else {
      const inSteps = async (tx: Tx): Promise<void> => {
        const session = driver.session(tx);
        for (const step of steps) await session.execute(...bind(step, parameters));
        rows = await read(session);
        checkTime();
      };
      await namedTransaction(claimOwner(parameters), inSteps, timeoutMs);
    }
    // By position, since an application may have its driver rename columns.
    return rows.map((row) => Object.fromEntries(Object.values(row).map((value, index) => [COLUMNS[index], value])));
  };

  return {
    // The worker needs one connection more than its handlers.
    maxConcurrency: driver.connections - 1,
    inSchema: (other) => fromDriver(driver, other),
    ...(dialect === "postgresql" && driver.listen && { listen: driver.listen }),
    claim(parameters, timeoutMs) {
      const claiming = claim(parameters, timeoutMs);
      const release = ({ id, claim_token }: Row): Promise<number> =>
        execute(driver.pool, "release", { id: String(id), token: String(claim_token) }, timeoutMs);
      return inTime(claiming, timeoutMs).catch((error: unknown) => {
        // A claim that still waits for the pool cannot be withdrawn, and its messages would count as crashed.
        claiming.then((rows) => Promise.all(rows.map(release))).catch(() => {});
        throw error;
      });
    },
    execute: (statement, parameters, timeoutMs) => inTime(execute(driver.pool, statement, parameters, timeoutMs), timeoutMs),
    evict: (parameters, timeoutMs) => inTime(evict(driver.pool, statements, parameters), timeoutMs),

    transaction(work, signal, timeoutMs, claimed) {
      let working: Promise<void> | undefined;
      const run = (tx: Tx): Promise<void> => {
        const session = driver.session(tx);
        const complete = (parameters: Parameters): Promise<number> => execute(session, "complete", parameters, timeoutMs);
        working = guard(session, signal, claimed, (gate, checked) => work(driver.gate?.(tx, gate) ?? tx, checked), complete);
        return working;
      };
      const transact = async (): Promise<void> => {
        try {
          await namedTransaction(claimed, run, timeoutMs);
        } finally {
          // Knex returns as soon as a handler commits, and a failed rollback would hide the handler's error.
          await working;
        }
      };
      if (!claimed) return untilEnded(transact(), signal);
      running.add(claimed);
      return untilEnded(transact(), signal, () => queries.cancel(claimed, timeoutMs)).finally(() => running.delete(claimed));
    },
  };
}

/** A claim of PostgreSQL that waits in the pool while a handler blocks the process would afterwards take over that handler's message. */
function exceptOwn(claim: string): string {
  return claim.replace("SELECT id FROM locked", "$& WHERE id <> ALL (CAST(CAST(:own AS text) AS uuid[]))");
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
