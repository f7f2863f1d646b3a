// PostgreSQL wakes an idle worker, on a connection outside of the pool. A failure only costs time, because the worker polls as well.
import { type EventEmitter, once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { property } from "./session.js";
import { destroySocket } from "./silence.js";
import { endsWithin, inTime } from "./timeout.js";

export type Listen = (source: string, wake: () => void, stop: AbortSignal, timeoutMs?: number) => Promise<void>;

const CHANNEL = "queuebox_inbox";
const RETRY_MS = 30_000;
const DEFAULT_TIMEOUT_MS = 30_000;
/** The time that the server gets to close the connection. */
const END_MS = 500;

interface PgConnection extends EventEmitter {
  processID: number;
  connect(): Promise<unknown>;
  query(text: string): Promise<{ rows: { pid: unknown }[] }>;
  end(): Promise<void>;
}

interface PostgresPool {
  unsafe(sql: string): Promise<{ pid: unknown }[] & { state: { pid: number } }>;
  listen(channel: string, notified: (payload: string) => void, listening: () => void): Promise<{ unlisten(): Promise<void> }>;
}

interface KnexDriver {
  acquireRawConnection(): Promise<PgConnection>;
}

// Behind a pooler, the notifications would go to other clients. A pooler makes up the process id that the driver knows.
const PID = "SELECT pg_backend_pid() AS pid";

export async function keepListening(listen: () => Promise<void> | undefined, stop: AbortSignal): Promise<void> {
  while (!stop.aborted) {
    try {
      return await listen();
    } catch {
      await sleep(RETRY_MS, undefined, { signal: stop }).catch(() => {});
    }
  }
}

/** For a pool of `pg` or postgres.js. With anything else it returns at once. */
export function listenBeside(pool: unknown): Listen {
  if (typeof property(pool, "listen") === "function") return withPostgres(pool as PostgresPool);
  const Client = property(pool, "Client") as (new (options: unknown) => PgConnection) | undefined;
  if (!Client) return async () => {};
  return withPg(async (timeoutMs) => {
    const client = new Client(property(pool, "options")).on("error", () => {});
    await inTime(client.connect(), timeoutMs, () => destroySocket(client));
    return client;
  });
}

export function listenBesideKnex(driver: unknown): Listen {
  return withPg(() => (driver as KnexDriver).acquireRawConnection());
}

function withPg(connect: (timeoutMs: number) => Promise<PgConnection>): Listen {
  return async (source, wake, stop, timeoutMs = DEFAULT_TIMEOUT_MS) => {
    const client = await connect(timeoutMs);
    const query = (text: string): ReturnType<PgConnection["query"]> => inTime(client.query(text), timeoutMs);
    try {
      if (Number((await query(PID)).rows[0]?.pid) !== client.processID) return;
      client.on("notification", ({ payload }: { payload: string }) => payload === source && wake());
      const ended = once(client, "error", { signal: stop }).then(([error]) => Promise.reject(error));
      const listen = (): Promise<unknown> => Promise.race([query(`LISTEN ${CHANNEL}`), ended]);
      await listen();
      wake();
      // Nothing else would show that the connection has fallen silent.
      while (!(await endsWithin(ended, timeoutMs))) await listen();
      await ended;
    } finally {
      await endsWithin(client.end(), END_MS);
      destroySocket(client);
    }
  };
}

function withPostgres(sql: PostgresPool): Listen {
  return async (source, wake, stop) => {
    const result = await sql.unsafe(PID);
    if (Number(result[0]?.pid) !== result.state.pid || stop.aborted) return;
    const listener = await sql.listen(CHANNEL, (payload) => payload === source && wake(), wake);
    if (!stop.aborted) await once(stop, "abort");
    await listener.unlisten();
  };
}
