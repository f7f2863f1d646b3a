/** The kind of a database. `mysql` is for MariaDB as well. */
export type Dialect = "postgresql" | "mysql" | "sqlite" | "sqlserver";
export type Row = Record<string, unknown>;
export type Value = string | number;

/** Runs SQL through a driver or ORM. Each parameter is written `?`. */
export interface Session {
  readonly dialect: Dialect;
  /** The driver prepares every statement. */
  readonly alwaysPrepares?: boolean;
  /** After a deadlock in a nested transaction, the ORM only reports that its savepoint is gone. */
  readonly hidesDeadlocks?: boolean;
  query(sql: string, values: Value[]): Promise<Row[]>;
  /** Returns the number of changed rows. */
  execute(sql: string, values: Value[]): Promise<number>;
}

/** Writes the parameters as the database expects them. */
export function numberParameters(dialect: Dialect, sql: string): string {
  if (dialect === "mysql" || dialect === "sqlite") return sql;
  let count = 0;
  return sql.replaceAll("?", () => `${dialect === "postgresql" ? "$" : "@p"}${++count}`);
}

/** A session for an ORM that hands on the result of `pg`, postgres.js or `mysql2`. */
export function rawSession(dialect: Dialect, run: (sql: string, values: Value[]) => PromiseLike<unknown>): Session {
  const read = (result: unknown): { rows: Row[]; count: number } => {
    if (dialect === "mysql") {
      const [first] = result as [Row[] & { affectedRows: number }];
      return { rows: first, count: first.affectedRows };
    }
    if (Array.isArray(result)) return { rows: result, count: (result as Row[] & { count: number }).count };
    const { rows, rowCount } = result as { rows: Row[]; rowCount: number };
    return { rows, count: rowCount };
  };
  return {
    dialect,
    query: async (sql, values) => read(await run(sql, values)).rows,
    execute: async (sql, values) => read(await run(sql, values)).count,
  };
}

/** The dialect behind the name that an ORM has for its database. */
export function dialectOf(orm: string, name: unknown): Dialect {
  if (/^(postgres|pg)/i.test(String(name))) return "postgresql";
  if (/^(mysql|mariadb)/i.test(String(name))) return "mysql";
  throw new TypeError(`${orm}: unsupported database "${name}": must be PostgreSQL, MySQL or MariaDB`);
}

/** The size of a pool of `pg`, postgres.js or `mysql2`, or undefined for anything else. */
export function poolSize(pool: unknown): number | undefined {
  const size = property(pool, "options", "max") ?? property(property(pool, "pool") ?? pool, "config", "connectionLimit");
  // For mysql2, 0 is no limit.
  return typeof size === "number" ? size || Infinity : undefined;
}

export function causes(error: unknown): Error[] {
  const all: Error[] = [];
  for (let cause = error; cause instanceof Error && all.length < 10; cause = cause.cause) all.push(cause);
  return all;
}

/** Searches the codes and messages of an error and its causes. Prisma has the server's code only in its message. */
export function mentions(error: unknown, pattern: RegExp): boolean {
  return causes(error).some((cause) => pattern.test(`${property(cause, "code")} ${property(cause, "errno")} ${cause.message}`));
}

/** Reads a property that the types of a package don't have. */
export function property(value: unknown, ...path: (string | symbol)[]): unknown {
  return path.reduce((parent, name) => (parent as Record<string | symbol, unknown> | undefined)?.[name], value);
}
