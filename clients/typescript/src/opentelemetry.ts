// Uses OpenTelemetry if the application has registered it, through the symbols that all copies of its API share.
import { property, type Session } from "./session.js";
import { tableName } from "./statements.js";

interface Context {
  getValue(key: symbol): { spanContext(): { traceId: string; spanId: string; traceFlags: number } } | undefined;
  setValue(key: symbol, value: unknown): Context;
}

interface ContextManager {
  active(): Context;
  with<Result>(context: Context, work: () => Result): Result;
}

function manager(): ContextManager | undefined {
  return property(globalThis, Symbol.for("opentelemetry.js.api.1"), "context") as ContextManager | undefined;
}

/** Keeps an instrumented driver from recording a span for each poll. */
export function untraced<Result>(work: () => Result): Result {
  const contexts = manager();
  if (!contexts) return work();
  return contexts.with(contexts.active().setValue(Symbol.for("OpenTelemetry SDK Context Key SUPPRESS_TRACING"), true), work);
}

function currentTraceParent(): string | undefined {
  const span = manager()?.active().getValue(Symbol.for("OpenTelemetry Context Key SPAN"))?.spanContext();
  if (!span || /^0*$/.test(span.traceId)) return undefined;
  return `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, "0")}`;
}

type Reader = Pick<Session, "dialect" | "query">;

/** For each connection and schema, whether its outbox takes a trace. */
const known = new WeakMap<object, Map<string | undefined, Promise<boolean>>>();

/**
 * The current trace, unless the outbox lacks its column or the role the right to it: a trace that the application has not asked for
 * must not fail its transaction. While the database is asked, all calls wait, so their messages stay in order.
 */
export function storableTraceParent(tx: object, session: Reader, schema?: string): Promise<string | undefined> | undefined {
  const current = currentTraceParent();
  let answer = known.get(tx)?.get(schema);
  if (current && answer === undefined) {
    const schemas = known.get(tx) ?? new Map<string | undefined, Promise<boolean>>();
    answer = canStoreTrace(session, schema);
    known.set(tx, schemas.set(schema, answer));
    answer.catch(() => schemas.delete(schema));
  }
  return answer?.then((canStore) => (canStore ? current : undefined));
}

async function canStoreTrace({ dialect, query }: Reader, schema?: string): Promise<boolean> {
  const outbox = tableName(dialect, schema, "outbox");
  const sql = {
    postgresql: `pg_attribute WHERE attrelid = to_regclass('${outbox}') AND has_column_privilege(attrelid, attnum, 'INSERT') AND attname`,
    mysql: `information_schema.columns WHERE table_schema = ${schema ? `'${schema}'` : "DATABASE()"} AND table_name = 'outbox'
      AND privileges LIKE '%insert%' AND column_name`,
    sqlite: `pragma_table_info('outbox', '${schema ?? "main"}') WHERE name`,
    sqlserver: `sys.columns WHERE object_id = OBJECT_ID('${outbox}') AND name`,
  }[dialect];
  return (await query(`SELECT 1 AS found FROM ${sql} = 'trace_parent'`, [])).length > 0;
}
