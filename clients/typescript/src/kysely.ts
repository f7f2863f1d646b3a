import { watchPgPool } from "./connections.js";
import type { InboxDatabase } from "./database.js";
import { fromDriver, type Transactions } from "./driver.js";
import { type Gate, intercept, type Method } from "./gate.js";
import type { IsolationLevel } from "./isolation.js";
import { listenBeside } from "./listen.js";
import { type Dialect, dialectOf, numberParameters, poolSize, property, type Row, type Session, type Value } from "./session.js";
import { gateRows } from "./streams.js";

/** What Kysely can do, in a transaction too. */
export interface KyselyDatabase {
  readonly isTransaction: boolean;
  executeQuery(query: never): Promise<{ rows: unknown[]; numAffectedRows?: bigint | undefined }>;
  withoutPlugins(): KyselyDatabase;
}

interface TransactionBuilder<Tx> {
  setIsolationLevel(level: IsolationLevel): TransactionBuilder<Tx>;
  execute(work: (tx: Tx) => Promise<void>): Promise<unknown>;
}

interface KyselyPool<Tx> extends KyselyDatabase {
  transaction(): TransactionBuilder<Tx>;
  connection(): { execute(work: (connection: KyselyPool<Tx>) => Promise<void>): Promise<unknown> };
}

/** The inbox in PostgreSQL, MySQL or MariaDB, through Kysely. Kysely hides its `pool` of `pg` or `mysql2`, so pass that too. */
export function fromKysely<Tx extends KyselyDatabase>(database: KyselyPool<Tx>, pool: object): InboxDatabase<Tx> {
  // The worker relies on Kysely to refuse calls after the end of a transaction. Versions with this method do that.
  if (!property(database, "$extendTables")) throw new TypeError("Kysely: the worker needs version 0.29 or later");
  const session = kyselySession(database);
  const connections = poolSize(pool);
  if (connections === undefined) throw new TypeError("pool: must be the pool of pg or mysql2 that Kysely's dialect has");
  if (session.dialect === "postgresql") watchPgPool(pool);
  const transactions = (on: KyselyPool<Tx>): Transactions<Tx> => (work, _, level) =>
    (level ? on.transaction().setIsolationLevel(level) : on.transaction()).execute(work);
  return fromDriver<Tx>({
    origin: pool,
    connections,
    pool: session,
    innerPool: () => pool,
    sharedPool: () => pool,
    listen: listenBeside(pool),
    session: kyselySession,
    transaction: transactions(database),
    reserve: (work) => database.connection().execute((connection) => work(kyselySession(connection), transactions(connection))),
    gate: (tx, gate) => gateKysely(tx, gate, session.dialect),
  });
}

/** A stand-in for a transaction or query builder, whose streams end with the handler. */
function gateKysely<Builder extends object>(builder: Builder, gate: Gate, dialect: Dialect): Builder {
  return intercept(builder, (name, call, given) => {
    // Kysely 0.29.0 still takes a query during the rollback, and runs it afterwards.
    if (!gate.isOpen && String(name).startsWith("execute")) return Promise.reject(gate.refusal());
    if (name === "$call") return (given[0] as Method)(gateKysely(builder, gate, dialect));
    if (name === "$if" && given[0]) return (given[1] as Method)(gateKysely(builder, gate, dialect));
    const result = call(...given);
    if (result instanceof Promise && String(name).startsWith("execute")) gate.track(result);
    if (!property(result, Symbol.asyncIterator)) return property(result, "withPlugin") ? gateKysely(result as object, gate, dialect) : result;
    const rows = result as AsyncGenerator<unknown, void>;
    return gateRows(rows, gate, async () => {
      // MySQL sends the remaining rows anyway. If nobody read them, the error of a cancelled query would end the process.
      if (dialect === "mysql") while (!(await rows.next()).done);
      else await rows.return();
    });
  });
}

export function kyselySession(database: KyselyDatabase): Session {
  const executor = (database as KyselyDatabase & { getExecutor(): unknown }).getExecutor();
  const dialect = dialectOf("Kysely", property(executor, "adapter", "constructor", "name"));
  // A plugin may rename columns or parse their values.
  const plain = database.withoutPlugins();
  const run = (text: string, parameters: Value[]): ReturnType<KyselyDatabase["executeQuery"]> => {
    const sql = numberParameters(dialect, text);
    // What `CompiledQuery.raw` makes, without this package depending on Kysely.
    const query = { kind: "RawNode", sqlFragments: [sql], parameters: [] };
    return plain.executeQuery({ sql, parameters, query, queryId: { queryId: "queuebox" } } as never);
  };
  return {
    dialect,
    query: async (sql, values) => (await run(sql, values)).rows as Row[],
    execute: async (sql, values) => Number((await run(sql, values)).numAffectedRows ?? 0),
  };
}
