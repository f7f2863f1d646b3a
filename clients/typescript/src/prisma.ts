import type { EventEmitter } from "node:events";

import type { InboxDatabase } from "./database.js";
import { type Driver, fromDriver, type Transactions } from "./driver.js";
import { refuseUnknown } from "./fields.js";
import { type Gate, refusal } from "./gate.js";
import { dialectOf, numberParameters, property, type Row, type Session, type Value } from "./session.js";
import { NO_TIMEOUT_MS } from "./timeout.js";

/** What a client of Prisma can do, in a transaction too. */
export interface PrismaClient {
  $queryRawUnsafe(sql: string, ...values: Value[]): PromiseLike<unknown>;
  $executeRawUnsafe(sql: string, ...values: Value[]): PromiseLike<number>;
}

const LEVELS = { "read committed": "ReadCommitted", "repeatable read": "RepeatableRead", serializable: "Serializable" } as const;

interface PrismaPool<Tx> extends PrismaClient {
  $transaction(
    work: (tx: Tx) => Promise<void>,
    options?: { maxWait?: number; timeout?: number; isolationLevel?: (typeof LEVELS)[keyof typeof LEVELS] },
  ): Promise<unknown>;
}

/**
 * The inbox in PostgreSQL, MySQL or MariaDB, through Prisma. Prisma does not tell the size of its pool: set `connections` if it is
 * not 10.
 */
export function fromPrisma<Tx extends PrismaClient>(
  prisma: PrismaPool<Tx>,
  options: { connections?: number } = {},
): InboxDatabase<Tx> {
  refuseUnknown(options, ["connections"]);
  const { connections = 10 } = options;
  if (!Number.isInteger(connections) || connections < 2) {
    throw new RangeError(`connections: invalid value ${connections}: must be a whole number of at least 2`);
  }
  const pool = prismaSession(prisma);
  // Prisma would end a handler's transaction after 5 seconds.
  const transaction: Transactions<Tx> = (work, maxWait, level) =>
    prisma.$transaction(work, { maxWait, timeout: NO_TIMEOUT_MS, ...(level && { isolationLevel: LEVELS[level] }) });
  return fromDriver<Tx>({
    origin: prisma,
    connections,
    pool,
    ...findPool(prisma),
    session: prismaSession,
    transaction,
    // Prisma keeps a connection only for a transaction, so the commit comes early and leaves nothing to Prisma's own.
    reserve: (work, maxWait, level) =>
      transaction((tx) => {
        const session = prismaSession(tx);
        return work(session, (inside) => inside(tx).then(() => session.execute("COMMIT", [])));
      }, maxWait, level),
    gate: gatePrisma,
  });
}

interface AdapterFactory {
  externalPool?: unknown;
  connect(): Promise<{ underlyingDriver?(): EventEmitter }>;
}

const pools = new WeakMap<AdapterFactory, { shared: unknown; inner: unknown }>();

/** Prisma hides the pool that its adapter has made, so this watches the adapter make it. */
function findPool(prisma: PrismaClient): Pick<Driver<never>, "innerPool" | "sharedPool"> {
  const factory = property(prisma, "_engineConfig", "adapter") as AdapterFactory | undefined;
  if (typeof factory?.connect === "function" && !pools.has(factory)) {
    pools.set(factory, { shared: factory.externalPool, inner: factory.externalPool });
    const connect = factory.connect.bind(factory);
    factory.connect = async () => {
      const adapter = await connect();
      const pool = adapter.underlyingDriver?.();
      pools.set(factory, { shared: pool, inner: pool && "activeConnections" in pool ? collectConnections(pool) : pool });
      return adapter;
    };
  }
  return { innerPool: () => factory && pools.get(factory)?.inner, sharedPool: () => factory && pools.get(factory)?.shared };
}

/** A pool of `mariadb` hides its connections in turn. */
function collectConnections(pool: EventEmitter): Set<unknown> {
  const connections = new Set<unknown>();
  pool.on("acquire", (connection: { socket?: EventEmitter }) => {
    if (!connections.has(connection)) connection.socket?.once("close", () => connections.delete(connection));
    connections.add(connection);
  });
  return connections;
}

/**
 * A stand-in for a transaction, its models and their operations. Prisma checks its transaction only when an operation begins, so the
 * later statements of a nested write would run after the rollback.
 */
function gatePrisma<Part extends object>(part: Part, gate: Gate): Part {
  const isOperation = (value: unknown): value is Promise<unknown> => property(value, Symbol.toStringTag) === "PrismaPromise";
  return new Proxy(part, {
    get(target, name, standIn) {
      const value: unknown = Reflect.get(target, name);
      if (typeof property(value, "findMany") === "function") return gatePrisma(value as object, gate);
      if (typeof value !== "function" || name === "constructor") return value;
      return (...given: unknown[]): unknown => {
        if (isOperation(target) && (name === "then" || name === "catch" || name === "finally")) {
          const running = gate.isOpen ? target.then((result) => result) : Promise.reject(refusal());
          gate.track(running);
          return Reflect.apply(running[name], running, given);
        }
        if (name === "$transaction") {
          if (!gate.isOpen) return Promise.reject(refusal());
          const [work] = given;
          if (typeof work === "function") given[0] = (inner: object) => work(gatePrisma(inner, gate));
        }
        // The methods of extensions reach the models through `this`.
        const result: unknown = value.apply(name === "$transaction" ? target : standIn, given);
        return isOperation(result) ? gatePrisma(result, gate) : result;
      };
    },
  });
}

export function prismaSession(prisma: PrismaClient): Session {
  const dialect = dialectOf("Prisma", property(prisma, "_activeProvider"));
  return {
    dialect,
    alwaysPrepares: true,
    query: async (sql, values) => (await prisma.$queryRawUnsafe(numberParameters(dialect, sql), ...values)) as Row[],
    execute: async (sql, values) => prisma.$executeRawUnsafe(numberParameters(dialect, sql), ...values),
  };
}
