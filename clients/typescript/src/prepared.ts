// `pg` lets the server plan each statement again, unless that has a name. Names fail behind a pooler, which makes up the process id.
import { createHash } from "node:crypto";

import { mentions, property, type Row } from "./session.js";

interface Client {
  query(query: { text: string; name?: string }): Promise<{ rows: Row[] }>;
}

const keepsStatements = new WeakMap<Client, boolean>();
/** The application has deallocated the statement, or a migration has changed the types of its result. */
const OUTDATED = ["26000", "0A000"];

/** Runs a query outside of a transaction, and prepares it if the client is connected directly. `checkTime` may still prevent it. */
export async function queryPrepared(client: Client, query: { text: string }, checkTime: () => void): Promise<{ rows: Row[] }> {
  const pid = property(client, "processID");
  if (pid && !keepsStatements.has(client)) {
    const { rows } = await client.query({ text: "SELECT pg_backend_pid() AS pid" });
    keepsStatements.set(client, Number(rows[0]?.pid) === pid);
  }
  checkTime();
  if (!keepsStatements.get(client)) return client.query(query);
  try {
    return await client.query({ ...query, name: `queuebox ${createHash("sha256").update(query.text).digest("base64url")}` });
  } catch (error) {
    if (!OUTDATED.includes(String(property(error, "code")))) throw error;
    keepsStatements.set(client, false);
    return queryPrepared(client, query, checkTime);
  }
}

export const POOLER_ADVICE =
  "a prepared statement is missing or exists already, as happens behind a pooler: set prepare: false in postgres.js, or remove the name of a query of pg";

/** Says whether the name of a prepared statement was missing on the server, or was there already. */
export function isAboutStatementName(error: unknown): boolean {
  return mentions(error, /^(26000|42P05) /);
}
