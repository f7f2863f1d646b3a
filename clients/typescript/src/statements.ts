import type { Parameters, Statement } from "./database.js";
import mysql from "./mysql.sql.js";
import postgresql from "./postgresql.sql.js";
import type { Dialect, Value } from "./session.js";
import sqlite from "./sqlite.sql.js";
import sqlserver from "./sqlserver.sql.js";

/** Only the databases that need them have `regain`, `take`, `evict`, `gone`, `kill`, `name` and `unname`. */
export type Statements = Record<Statement | "claim" | "take" | "evict" | "gone" | "kill" | "name" | "unname", string>;

const published: Record<Dialect, Partial<Statements>> = { postgresql, mysql, sqlite, sqlserver };

/** The name of a table in SQL. */
export function tableName(dialect: Dialect, schema: string | undefined, table: string): string {
  if (schema === undefined) return table;
  if (typeof schema !== "string" || !/^\w[\w-]{0,127}$/.test(schema)) {
    throw new TypeError(`schema: invalid value ${JSON.stringify(schema)}: must be 1 to 128 letters, digits, "_" or "-"`);
  }
  if (dialect === "mysql") return `\`${schema}\`.${table}`;
  return dialect === "sqlserver" ? `[${schema}].${table}` : `"${schema}".${table}`;
}

/** The statements of clients/sql for the inbox in this schema. */
export function statementsFor(dialect: Dialect, schema?: string): Statements {
  const table = tableName(dialect, schema, "inbox");
  const entries = Object.entries(published[dialect]).map(([name, sql]) => [name, sql.replace(/\binbox\b/g, table)]);
  return Object.fromEntries(entries);
}

/** Runs a statement for a claimed message. If only the end of the lease was in its way, it gets the lease back and runs it again. */
export async function change(
  run: (statement: Statement, parameters: Parameters) => Promise<number>,
  statement: Statement,
  parameters: Parameters,
  leaseMs: number,
): Promise<number> {
  const changed = await run(statement, parameters);
  if (changed > 0 || statement === "forfeit") return changed;
  const { id = "", token = "" } = parameters;
  return (await run("regain", { id, token, lease_ms: leaseMs })) > 0 ? run(statement, parameters) : 0;
}

/** Replaces each named parameter by `?`, and returns the values in that order. */
export function bind(sql: string, parameters: Parameters): [string, Value[]] {
  const values: Value[] = [];
  const text = sql.replace(/:([a-z_]+)/g, (_, name: string) => {
    const value = parameters[name];
    if (value === undefined) throw new TypeError(`${name}: required`);
    values.push(value);
    return "?";
  });
  return [text, values];
}
