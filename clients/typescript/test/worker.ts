// The worker program of TypeScript, as processes.ts describes it.
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { DatabaseSync } from "node:sqlite";
import { setTimeout as sleep } from "node:timers/promises";

import {
  DeadLetterError,
  fromMysql,
  fromPg,
  fromSqlite,
  type InboxDatabase,
  type InboxHandler,
  type InboxMessage,
  type InboxTracer,
  InboxWorker,
  publish,
} from "@alternayte/queuebox-inbox";

import type { Event, Options, Step } from "./processes.ts";

const [kind, address = "", json = ""] = process.argv.slice(2);
const options: Options = JSON.parse(json);
const stop = new AbortController();
const go = Promise.withResolvers<void>();

function print(event: Event["event"], given: InboxMessage): void {
  const { id, source, idempotencyKey, headers, attempt } = given;
  const message = {
    ...{ id, source, idempotencyKey, headers, attempt },
    aggregateId: given.aggregateId ?? "",
    eventType: given.eventType ?? "",
    payload: given.payloadText,
    correlationId: given.correlationId ?? "",
    traceParent: given.traceParent ?? "",
    createdAtMs: given.createdAt.getTime(),
  };
  console.log(JSON.stringify({ event, timeMs: Date.now(), message } satisfies Event));
}

const traces = new AsyncLocalStorage<string | null>();
const tracer: InboxTracer = ({ traceParent }, attempt) =>
  traces.run(traceParent, attempt).catch((error) => console.error(`span ${traceParent}: ${error}`));

function work<Tx extends Parameters<typeof publish>[0]>(database: InboxDatabase<Tx>, run: (tx: Tx, sql: string) => unknown): Promise<void> {
  const { handleDue: _due, pooled: _pooled, framework: _framework, trace, ...ofWorker } = options;
  const worker = new InboxWorker(database, { source: "orders", ...ofWorker, ...(trace && { tracer }) });
  createInterface(process.stdin)
    .on("line", (line) => {
      if (line === "go") go.resolve();
      else if (line === "health") console.error(`health: ${worker.problem() ?? "ok"}`);
      else stop.abort();
    })
    .on("close", () => stop.abort());
  const callLate = async (tx: Tx, sql: string): Promise<void> => {
    await go.promise;
    const calls = await Promise.allSettled([go.promise.then(() => run(tx, sql)), publish(tx, { topic: "late", payload: 1 })]);
    console.error(`late calls failed: ${calls.filter(({ status }) => status === "rejected").length}`);
  };
  const handler: InboxHandler<Tx, { steps?: Step[] }> = async (message, tx, signal) => {
    print("begin", message);
    if (options.trace) console.error(`in trace ${traces.getStore()}`);
    for (const step of message.payload.steps ?? []) if (step.do === "first") await run(tx, step.text ?? "");
    if (!message.payload.steps?.some((step) => step.do === "skip")) await run(tx, `INSERT INTO effects VALUES ('${message.idempotencyKey}')`);
    for (const { do: action, text = "", attempt = message.attempt } of message.payload.steps ?? []) {
      if (attempt !== message.attempt) continue;
      if (action === "sql") await run(tx, text);
      if (action === "try") await Promise.resolve(run(tx, text)).catch(() => Promise.reject(new Error("cannot reserve")));
      if (action === "ignore") await Promise.resolve(run(tx, text)).catch(() => {});
      if (action === "fail") throw new Error(text);
      if (action === "header" && !message.headers[text]) throw new Error(text);
      if (action === "dead") throw new DeadLetterError(text);
      if (action === "crash") process.kill(process.pid, "SIGKILL");
      if (action === "publish") {
        const { idempotencyKey: key, headers } = message;
        await publish(tx, { topic: text, payload: { order: 7 }, key, headers, ...(options.schema && { schema: options.schema }) });
      }
      if (action === "late") void callLate(tx, text);
      if (action === "hang") await go.promise;
      if (action === "wait") {
        print("waiting", message);
        if (!signal.aborted) await Promise.race([go.promise, once(signal, "abort")]);
        signal.throwIfAborted();
      }
    }
    await sleep(Math.random() * 20);
    print("end", message);
  };
  if (!options.handleDue) return worker.run(handler, stop.signal);
  return worker.handleDue(handler).then(
    (processed) => console.error(`due processed: ${processed}`),
    (error) => console.error(`due failed: ${error}`),
  );
}

if (kind === "sqlite") {
  await work(fromSqlite(new DatabaseSync(address, { timeout: 5000 })), (tx, sql) => tx.exec(sql));
} else if (kind === "mysql") {
  const { createPool } = await import("mysql2/promise");
  const pool = createPool({ socketPath: process.env.QUEUEBOX_TEST_MYSQL_SOCKET ?? "", user: "root", database: address });
  await work(fromMysql(pool), (tx, sql) => tx.query(sql));
} else {
  const { Pool } = await import("pg");
  const pool = new Pool({ database: address });
  await work(fromPg(pool), (tx, sql) => tx.query(sql));
  await pool.end();
}
process.exit(0);
