import { endInServer, limitedHandlers, nameTransaction } from "./cancel.js";
import type { InboxDatabase, Parameters } from "./database.js";
import { guard } from "./guard.js";
import { listenBeside } from "./listen.js";
import { rawSession } from "./session.js";
import { statementsFor } from "./statements.js";
import { untilTimeout } from "./timeout.js";

/** What a client of the package `pg` can do. */
export interface PgClient {
  query(text: string, values?: unknown[]): Promise<{ rows: any[]; rowCount: number | null }>;
}

interface PgPool {
  options?: { max?: number };
  connect(): Promise<any>;
  query(query: any): Promise<any>;
  on(event: "error", listener: (error: Error) => void): unknown;
}

/** The type of the pool's clients; the second signature is that of the callback. */
type ClientOf<Pool> = Pool extends { connect: { (): Promise<infer Client>; (callback: any): void } } ? Client : PgClient;

/** The inbox in PostgreSQL, through a pool of the package `pg`. */
export function fromPg<Pool extends PgPool>(pool: Pool): InboxDatabase<ClientOf<Pool>> {
  // The pool replaces an idle connection that breaks. Without a listener, the event would end the process.
  pool.on("error", ignore);
  return inbox(pool);
}

function inbox<Tx>(pool: PgPool, schema?: string): InboxDatabase<Tx> {
  const statements = statementsFor("postgresql", schema);
  return {
    // The worker needs one connection more than its handlers.
    maxConcurrency: (pool.options?.max ?? 10) - 1,
    inSchema: (other) => inbox(pool, other),
    listen: listenBeside(pool),
    claim: async (parameters, timeoutMs) => (await pool.query(query(statements.claim, parameters, timeoutMs))).rows,
    execute: async (statement, parameters, timeoutMs) =>
      (await pool.query(query(statements[statement], parameters, timeoutMs))).rowCount,

    async transaction(work, signal, timeoutMs) {
      const client = await pool.connect();
      client.on("error", ignore);
      let isOpen = true;
      const close = (isBroken: boolean) => {
        if (isOpen) client.release(isBroken);
        isOpen = false;
      };
      // The handler can write nothing more.
      const cancel = () => close(true);
      signal.addEventListener("abort", cancel);
      const run = (text: string) => client.query({ text, query_timeout: timeoutMs });
      const name = limitedHandlers.has(signal) ? nameTransaction() : undefined;
      try {
        signal.throwIfAborted();
        await run(name ? `BEGIN; ${name.set}` : "BEGIN");
        const complete = async (parameters: Parameters): Promise<number> =>
          (await client.query(query(statements.complete, parameters, timeoutMs))).rowCount;
        await guard(rawSession("postgresql", run), signal, (checked) => untilTimeout(work(client, checked), signal), complete);
        await run("COMMIT");
        close(false);
      } catch (error) {
        if (isOpen) await run("ROLLBACK").then(() => close(false), cancel);
        if (name) await endInServer(signal, () => pool.query({ text: name.terminate, query_timeout: timeoutMs }));
        throw error;
      } finally {
        signal.removeEventListener("abort", cancel);
        client.off("error", ignore);
      }
    },
  };
}

function ignore() {}

/** Values as the server writes them, whatever parsers the application has set. */
const types = { getTypeParser: () => (value: string) => value };

function query(sql: string, parameters: Parameters, timeoutMs: number) {
  const names = Object.keys(parameters);
  const text = sql.replace(/:([a-z_]+)/g, (_, name) => `$${names.indexOf(name) + 1}`);
  return { text, values: Object.values(parameters), types, query_timeout: timeoutMs };
}
