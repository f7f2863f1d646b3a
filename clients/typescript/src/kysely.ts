import { watchPgPool } from "./connections.js";
import type { InboxDatabase } from "./database.js";
import { fromDriver, type Transactions } from "./driver.js";
import type { Gate } from "./gate.js";
import { listenBeside } from "./listen.js";
import { type Dialect, dialectOf, numberParameters, poolSize, property, type Row, type Session, type Value } from "./session.js";
import { ignore } from "./streams.js";

/** What Kysely can do, in a transaction too. */
export interface KyselyDatabase {
  readonly isTransaction: boolean;
  executeQuery(query: never): Promise<{ rows: unknown[]; numAffectedRows?: bigint | undefined }>;
  withoutPlugins(): KyselyDatabase;
}

interface TransactionBuilder<Tx> {
  setIsolationLevel(level: "read committed"): TransactionBuilder<Tx>;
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
  const transactions = (on: KyselyPool<Tx>): Transactions<Tx> => (work) =>
    (session.dialect === "mysql" ? on.transaction().setIsolationLevel("read committed") : on.transaction()).execute(work);
  return fromDriver<Tx>({
    connections,
    pool: session,
    listen: listenBeside(pool),
    session: kyselySession,
    transaction: transactions(database),
    reserve: (work) => database.connection().execute((connection) => work(kyselySession(connection), transactions(connection))),
    gate(tx, gate) {
      watchStreams(executorOf(tx), gate, session.dialect);
      return tx;
    },
  });
}

/** These methods of an executor return another one for the same transaction. */
const DERIVING = ["withPlugin", "withPlugins", "withPluginAtFront", "withoutPlugins", "withConnectionProvider"] as const;

interface Executor extends Record<(typeof DERIVING)[number], (given: unknown) => Executor> {
  stream(...given: unknown[]): AsyncGenerator<unknown, void>;
}

function executorOf(database: KyselyDatabase): Executor {
  return (database as KyselyDatabase & { getExecutor(): Executor }).getExecutor();
}

/** Ends streams with the handler. Each transaction has an executor of its own. */
function watchStreams(executor: Executor, gate: Gate, dialect: Dialect): Executor {
  for (const name of DERIVING) {
    const derive = executor[name];
    executor[name] = (given) => watchStreams(derive.call(executor, given), gate, dialect);
  }
  const { stream } = executor;
  executor.stream = async function* (...given) {
    if (!gate.isOpen) throw gate.refusal();
    const batches = stream.apply(executor, given);
    const end = async (): Promise<void> => {
      // MySQL sends the remaining rows anyway. If nobody read them, the error of a cancelled query would end the process.
      if (dialect === "mysql") while (!(await batches.next()).done);
      else await batches.return();
    };
    let ending: Error | undefined;
    gate.afterHandler((error) => {
      ending = error;
      end().catch(ignore);
    });
    try {
      for (let batch = await batches.next(); !batch.done && !ending; batch = await batches.next()) yield batch.value;
      if (ending) throw ending;
    } finally {
      await end();
    }
  };
  return executor;
}

export function kyselySession(database: KyselyDatabase): Session {
  const dialect = dialectOf("Kysely", property(executorOf(database), "adapter", "constructor", "name"));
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
