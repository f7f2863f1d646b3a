// After a fail-over, the old connections may stay open and never respond. A connection on which a statement of the worker has timed
// out is closed. The pool's idle ones are then probably silent too, and each would cost another wait.
import type { Duplex } from "node:stream";

import { property, type Session } from "./session.js";
import { ignore } from "./streams.js";
import { endsWithin, startDeadline } from "./timeout.js";

/** The time that a login, or a statement that looks for silence, still gets once the worker suspects a fail-over. */
export const SUSPECT_MS = 5000;

/** Closes a connection of `pg`, `mysql2`, `mariadb` or `mssql` at once. The drivers themselves would wait for the server. */
export function destroySocket(connection: unknown): void {
  const socket = property(connection, "connection", "stream") ?? property(connection, "stream");
  (socket as Duplex | undefined)?.destroy?.();
  // The other two only notice an error.
  (property(connection, "socket") as Duplex | undefined)?.destroy?.(new Error("the database did not respond in time"));
}

interface PgPool {
  idleCount?: number;
  connect(): Promise<{ on(event: "error", listener: () => void): unknown; release(isBroken: boolean): void }>;
}

/** Closes the idle connections of a pool of `pg`, `mysql2`, Knex or `mssql`, and those whose login hangs. */
export function closeIdle(pool: unknown): void {
  for (let left = (pool as PgPool | undefined)?.idleCount ?? 0; left > 0; left--) {
    (pool as PgPool).connect().then((client) => {
      client.on("error", ignore);
      client.release(true);
      destroySocket(client);
    }, ignore);
  }
  // These pools have no public way to their idle connections. They drop each one whose socket is gone.
  const ofMysql = property(property(pool, "pool") ?? pool, "_freeConnections") as { toArray(): unknown[] } | undefined;
  for (const connection of ofMysql?.toArray() ?? []) destroySocket(connection);
  const ofKnex = property(pool, "free") as { resource: unknown }[] | undefined;
  for (const { resource } of ofKnex ?? []) destroySocket(resource);
  // Unlike the others, `pg` has no time limit for a login.
  const opening = connectionsOf(pool).filter(isOpening);
  setTimeout(() => opening.filter(isOpening).map(destroySocket), SUSPECT_MS).unref();
}

function isOpening(connection: unknown): boolean {
  return property(connection, "_connecting") === true;
}

/** Waits for a connection of a pool of `pg`, whose login may be the first thing that falls silent. */
export function connect<Client>(pool: { connect(): Promise<Client> }, timeoutMs: number): Promise<Client> {
  return pool.connect().finally(startDeadline(timeoutMs, () => closeIdle(pool)));
}

function connectionsOf(pool: unknown): unknown[] {
  if (pool instanceof Set) return [...pool];
  const ofPg = property(pool, "_clients") as unknown[] | undefined;
  const ofMysql = property(property(pool, "pool") ?? pool, "_allConnections") as { toArray(): unknown[] } | undefined;
  const ofKnex = [property(pool, "used") ?? [], property(pool, "free") ?? []].flat() as { resource: unknown }[];
  return [...(ofPg ?? ofMysql?.toArray() ?? ofKnex.map(({ resource }) => resource))];
}

function sessionId(connection: unknown): number {
  return Number(property(connection, "processID") ?? property(connection, "threadId"));
}

const SESSIONS = {
  postgresql: "SELECT pid, pg_backend_pid() FROM pg_stat_activity",
  mysql: "SELECT id, CONNECTION_ID() FROM information_schema.processlist",
};

const enlarged = new WeakSet<object>();

/** Lets a pool of `pg`, `mysql2` or Knex open one connection more for `work`, because all that it has may hang. */
async function withSpare<Result>(pool: unknown, work: () => Promise<Result>): Promise<Result> {
  const ofMysql = property(property(pool, "pool") ?? pool, "config");
  const limits = (ofMysql ?? property(pool, "options") ?? pool) as { max: number; connectionLimit: number };
  const name = ofMysql ? "connectionLimit" : "max";
  if (!limits[name] || enlarged.has(limits)) return work();
  enlarged.add(limits);
  limits[name]++;
  const working = work();
  await endsWithin(working, SUSPECT_MS);
  limits[name]--;
  enlarged.delete(limits);
  return working;
}

/** Closes the connections whose sessions are gone. An ORM does not tell on which connection a statement hangs. */
export async function closeLost(pool: unknown, session: Session): Promise<void> {
  const connected = connectionsOf(pool).filter((connection) => sessionId(connection) > 0);
  if (connected.length === 0) return;
  const rows = await withSpare(pool, () => session.query(session.dialect === "mysql" ? SESSIONS.mysql : SESSIONS.postgresql, []));
  const ids = rows.map((row) => Object.values(row).map(Number));
  // A pooler makes up the ids that the driver knows.
  if (!connectionsOf(pool).some((connection) => sessionId(connection) === ids[0]?.[1])) return;
  for (const connection of connected) if (!ids.some(([id]) => id === sessionId(connection))) destroySocket(connection);
}
