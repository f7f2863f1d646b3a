// Streams, cursors and COPY end with the attempt.
import assert from "node:assert/strict";
import type { Writable } from "node:stream";
import { finished } from "node:stream/promises";
import { suite, type TestContext, test } from "node:test";

import type { Knex } from "knex";
import { CompiledQuery, type Kysely, type QueryExecutor, sql } from "kysely";
import type { Connection } from "mysql2";
import type { PoolClient } from "pg";
import copy from "pg-copy-streams";
import Cursor from "pg-cursor";
import QueryStream from "pg-query-stream";
import type { Sql } from "postgres";

import { InboxWorker } from "../../dist/index.js";
import { databases, eventually, namedSessions, receive } from "../databases.ts";
import { effects, inbox as columns } from "../processes.ts";
import { type Driver, drivers } from "./drivers.ts";

type Stream = Cursor | Writable | AsyncIterable<unknown>;
type Open = (tx: never) => Stream | Promise<Stream>;

const digits = `(${Array.from({ length: 10 }, (_, n) => `SELECT ${n} AS n`).join(" UNION ")})`;
/** More than the buffers of a socket hold. */
const ROWS = `SELECT REPEAT('a', 10000) AS text FROM ${digits} a, ${digits} b, ${digits} c`;
const COPY_IN = "COPY effects FROM STDIN";
const COPY_OUT = `COPY (${ROWS}) TO STDOUT`;

/** Begins to read or write, and leaves the rest. */
async function begin(stream: Stream): Promise<void> {
  if (stream instanceof Cursor) await stream.read(1);
  else if (isInput(stream)) await Promise.race([finished(stream), new Promise((resolve) => stream.write("copied\n", resolve))]);
  else await stream[Symbol.asyncIterator]().next();
}

async function finish(stream: Stream): Promise<void> {
  if (stream instanceof Cursor) return assert.equal((await stream.read(2000)).length, 1000);
  if (isInput(stream)) return finished(stream.end("copied\n"));
  let length = 0;
  for await (const part of stream) length += Buffer.isBuffer(part) ? part.length : JSON.stringify(part).length;
  assert.ok(length > 10_000_000);
}

function isInput(stream: Stream): stream is Writable {
  return "write" in stream && !("read" in stream);
}

const postgres: Record<string, Open> = {
  cursor: (tx: Sql) => tx.unsafe(ROWS).cursor(10),
  "COPY FROM": (tx: Sql) => tx.unsafe(COPY_IN).writable(),
  "COPY TO": (tx: Sql) => tx.unsafe(COPY_OUT).readable(),
};

const streams: Record<string, Record<string, Open>> = {
  pg: {
    cursor: (tx: PoolClient) => tx.query(new Cursor(ROWS)),
    stream: (tx: PoolClient) => tx.query(new QueryStream(ROWS)),
    "COPY FROM": (tx: PoolClient) => tx.query(copy.from(COPY_IN)),
    "COPY TO": (tx: PoolClient) => tx.query(copy.to(COPY_OUT)),
  },
  mysql2: { stream: (tx: { connection: Connection }) => tx.connection.query(ROWS).stream() },
  "postgres.js": postgres,
  "postgres.js 3": postgres,
  Knex: {
    stream: (tx: Knex) => tx.raw(ROWS).stream(),
    "nested stream": async (tx: Knex) => (await tx.transaction()).raw(ROWS).stream(),
  },
  Kysely: {
    stream: (tx: Kysely<object>) => tx.withSchema("shop").selectFrom(sql.raw(`(${ROWS})`).as("r")).selectAll().stream(),
    "stream in $call": (tx: Kysely<object>) => tx.selectFrom(sql.raw(`(${ROWS})`).as("r")).selectAll().$call((query) => ({ rows: query.stream() })).rows,
    "stream in $if": (tx: Kysely<object>) =>
      new Promise((resolve) => {
        tx.selectFrom(sql.raw(`(${ROWS})`).as("r")).selectAll().$if(true, (query) => {
          resolve(query.stream());
          return query;
        });
      }),
  },
};

function afterReturn(driver: string, stream: string): RegExp {
  if (driver === "pg") return /^dead.*still open/;
  if (driver === "postgres.js 3" && stream === "COPY TO") return /^dead.*COPY_IN_PROGRESS/;
  return stream === "COPY FROM" ? /^dead.*the attempt has ended|^dead.*is aborted/ : /^processed/;
}

async function testStreams(t: TestContext, kind: keyof typeof drivers, name: string, connect: (database: string) => Driver): Promise<void> {
  const database = await databases[kind]();
  const { inbox, write } = connect(database.address);
  const options = { source: "orders", leaseMs: 600_000, maxAttempts: 1, shutdownGraceMs: 0, log: () => {} };
  t.beforeEach(async () => {
    await database.sql("DELETE FROM inbox; DELETE FROM effects");
    await receive(database, null);
  });

  for (const [what, open] of Object.entries(streams[name] ?? {})) {
    await t.test(`31 a ${what} works during the attempt, and fails after it`, async () => {
      let kept: unknown;
      await new InboxWorker(inbox, options).handleDue(async (_, tx) => {
        kept = tx;
        await finish(await open(tx as never));
      });
      await assert.rejects(async () => begin(await open(kept as never)), /the attempt has ended|already/);
    });

    for (const ending of ["hangs", "throws", "returns"] as const) {
      await t.test(`32 the transaction ends when a handler ${ending} with an open ${what}`, async () => {
        const stop = new AbortController();
        const running = new InboxWorker(inbox, options).run(async (_, tx) => {
          await write(tx, "written");
          await begin(await open(tx as never));
          if (ending === "throws") throw new Error("no stock");
          if (ending === "hangs") await new Promise(() => stop.abort());
        }, stop.signal);
        await eventually("the attempt ends", async () => stop.signal.aborted || /dead|processed/.test(`${await columns(database, "state")}`));
        stop.abort();
        await running;
        await eventually("the transaction ends", async () => (await namedSessions(database)) === 0);

        const outcome = `${await columns(database, "state, last_error")}`;
        assert.match(outcome, { hangs: /^pending/, throws: /^dead.*no stock/, returns: afterReturn(name, what) }[ending]);
        assert.deepEqual(await effects(database), outcome.startsWith("processed") ? ["written"] : []);
      });
    }
  }
}

for (const name of ["postgres.js", "postgres.js 3"]) {
  test(`31 each way to send a query works during the attempt, and fails after it (${name})`, async () => {
    const database = await databases.postgresql();
    const { inbox } = drivers.postgresql[name](database.address);
    await receive(database, null);
    const insert = (tx: Sql) => tx`INSERT INTO ${tx("effects")} ${tx`SELECT ${"written"}`} RETURNING 1`;
    const ways: ((query: ReturnType<typeof insert>) => PromiseLike<unknown>)[] = [
      (query) => query.values(),
      (query) => query.execute(),
      (query) => query.forEach(() => {}),
      (query) => query.cursor(() => {}),
      (query) => query.finally(() => {}),
    ];
    let late: ReturnType<typeof insert>[] = [];
    await new InboxWorker(inbox, { source: "orders" }).handleDue(async (_, tx) => {
      for (const send of ways) await send(insert(tx as Sql));
      late = ways.map(() => insert(tx as Sql));
    });
    for (const [index, send] of ways.entries()) await assert.rejects(async () => send(late[index]), /the attempt has ended/);
    assert.equal((await effects(database)).length, ways.length);
  });

  test(`32 the transaction ends when the callback of a cursor hangs (${name})`, async () => {
    const database = await databases.postgresql();
    await receive(database, null);
    const stop = new AbortController();
    const worker = new InboxWorker(drivers.postgresql[name](database.address).inbox, { source: "orders", shutdownGraceMs: 0, log: () => {} });
    await worker.run(async (_, tx) => void (await (tx as Sql).unsafe(ROWS).cursor(() => new Promise(() => stop.abort()))), stop.signal);
    await eventually("the transaction ends", async () => (await namedSessions(database)) === 0);
  });
}

test("32 a stream that the worker cannot see costs the connection and the attempt, but no place", async () => {
  const database = await databases.postgresql();
  await receive(database, null);
  const { inbox } = drivers.postgresql.Kysely(database.address);
  const worker = new InboxWorker({ ...inbox, evict: async () => [] }, { source: "orders", leaseMs: 6000, maxAttempts: 1, log: () => {} });
  const handling = worker.handleDue(async (_, tx) => {
    const executor = (tx as unknown as { getExecutor(): QueryExecutor }).getExecutor();
    // The connection below Kysely's executor has no stand-in.
    await executor.provideConnection((connection) => connection.streamQuery(CompiledQuery.raw(ROWS), 1).next());
  });
  await assert.rejects(handling, /close each cursor and stream/);
  await eventually("the transaction ends", async () => (await namedSessions(database)) === 0);
});

suite("streams", { concurrency: true, timeout: 600_000 }, () => {
  for (const kind of ["postgresql", "mysql"] as const) {
    for (const [name, connect] of Object.entries(drivers[kind]).filter(([name]) => name in streams)) {
      test(`${kind}, ${name}`, { concurrency: 1 }, (t) => testStreams(t, kind, name, connect));
    }
  }
});
