// Each driver and ORM as an application uses it. That this compiles shows that handlers get the package's own type of transaction.
import { after } from "node:test";

import { PrismaMariaDb } from "@prisma/adapter-mariadb";
import { PrismaPg } from "@prisma/adapter-pg";
import { sql } from "drizzle-orm";
import { mysqlTable, text as mysqlText } from "drizzle-orm/mysql-core";
import { drizzle as drizzleMysql } from "drizzle-orm/mysql2";
import { drizzle as drizzlePg } from "drizzle-orm/node-postgres";
import { pgTable, text } from "drizzle-orm/pg-core";
import { drizzle as drizzlePostgres } from "drizzle-orm/postgres-js";
import knex, { type Knex } from "knex";
import { CamelCasePlugin, type Dialect, Kysely, sql as kyselySql, MysqlDialect, PostgresDialect } from "kysely";
import mysql from "mysql2/promise";
import pg from "pg";
import Cursor from "pg-cursor";
import postgres from "postgres";
import postgres3 from "postgres3";

import {
  fromDrizzle,
  fromKnex,
  fromKysely,
  fromMysql,
  fromPg,
  fromPostgres,
  fromPrisma,
  type InboxDatabase,
  type OutboxTransaction,
} from "../../dist/index.js";
import { PrismaClient as MysqlPrisma } from "./generated/mysql/client.ts";
import { PrismaClient as PgPrisma } from "./generated/postgresql/client.ts";

interface Use<Tx> {
  pool: OutboxTransaction;
  /** A transaction of the application's own. */
  transaction(work: (tx: Tx) => Promise<void>): Promise<unknown>;
  /** Writes to `effects`. */
  write(tx: Tx, effect: string): PromiseLike<unknown>;
  run(tx: Tx, sql: string): PromiseLike<unknown>;
  /** A transaction within `tx`, where the package has that. */
  nest?(tx: Tx, work: (tx: Tx) => Promise<void>): Promise<unknown>;
  close(): Promise<unknown>;
}

export type Driver = Use<OutboxTransaction> & { inbox: InboxDatabase<OutboxTransaction> };

function driver<Tx extends OutboxTransaction>(inbox: InboxDatabase<Tx>, use: Use<NoInfer<Tx>>): Driver {
  after(use.close);
  return { inbox, ...use };
}

/** The variables that name the server, or something in front of it. */
type Variables = Record<string, string | undefined>;

const pgOptions = (database: string, env: Variables = process.env) => ({ host: env.PGHOST ?? "localhost", port: Number(env.PGPORT), database });
const mysqlOptions = (database: string, env: Variables = process.env) => ({ socketPath: env.QUEUEBOX_TEST_MYSQL_SOCKET ?? "", user: "root", database });
const pgEffects = pgTable("effects", { effect: text() });
const mysqlEffects = mysqlTable("effects", { effect: mysqlText() });

function withKnex(pool: Knex): Driver {
  return driver(fromKnex(pool), {
    pool,
    transaction: (work) => pool.transaction(work),
    write: (tx, effect) => tx("effects").insert({ effect }),
    run: (tx, statement) => tx.raw(statement),
    nest: (tx, work) => tx.transaction(work),
    close: () => pool.destroy(),
  });
}

function withKysely(dialect: Dialect, connections: object): Driver {
  const pool = new Kysely<{ effects: { effect: string } }>({ dialect, plugins: [new CamelCasePlugin()] });
  return driver(fromKysely(pool, connections), {
    pool,
    transaction: (work) => pool.transaction().execute(work),
    write: (tx, effect) => tx.insertInto("effects").values({ effect }).execute(),
    run: (tx, statement) => kyselySql.raw(statement).execute(tx),
    close: () => pool.destroy(),
  });
}

export const drivers: Record<"postgresql" | "mysql", Record<string, (database: string, env?: Variables) => Driver>> = {
  postgresql: {
    pg(database, env) {
      const pool = new pg.Pool(pgOptions(database, env));
      return driver(fromPg(pool), {
        pool,
        async transaction(work) {
          const client = await pool.connect();
          await client.query("BEGIN");
          try {
            await work(client);
            await client.query("COMMIT");
          } finally {
            client.release(true);
          }
        },
        write: (tx, effect) => tx.query("INSERT INTO effects VALUES ($1)", [effect]),
        run: (tx, statement) => tx.query(statement),
        close: () => pool.end(),
      });
    },
    "postgres.js"(database, env) {
      const pool = postgres({ ...pgOptions(database, env), transform: postgres.camel, onnotice: () => {} });
      return driver(fromPostgres(pool), {
        pool,
        transaction: (work) => pool.begin(work),
        write: (tx, effect) => tx`INSERT INTO effects VALUES (${effect})`,
        run: (tx, statement) => tx.unsafe(statement),
        nest: (tx, work) => tx.savepoint(work),
        close: () => pool.end(),
      });
    },
    "postgres.js 3"(database, env) {
      const pool = postgres3({ ...pgOptions(database, env), onnotice: () => {} });
      return driver(fromPostgres(pool), {
        pool,
        transaction: (work) => pool.begin(work),
        write: (tx, effect) => tx`INSERT INTO effects VALUES (${effect})`,
        run: (tx, statement) => tx.unsafe(statement),
        nest: (tx, work) => tx.savepoint(work),
        close: () => pool.end({ timeout: 0 }),
      });
    },
    Prisma(database, env) {
      // The application's limit for transactions does not apply to handlers.
      const pool = new PgPrisma({ adapter: new PrismaPg(pgOptions(database, env)), transactionOptions: { timeout: 1 } });
      return driver(fromPrisma(pool), {
        pool,
        transaction: (work) => pool.$transaction(work, { maxWait: 60_000, timeout: 60_000 }),
        write: (tx, effect) => tx.effects.create({ data: { effect } }),
        run: (tx, statement) => tx.$executeRawUnsafe(statement),
        nest: (tx, work) => tx.$transaction(work),
        close: () => pool.$disconnect(),
      });
    },
    "Drizzle on pg"(database, env) {
      const pool = drizzlePg(new pg.Pool(pgOptions(database, env)));
      return driver(fromDrizzle(pool), {
        pool,
        transaction: (work) => pool.transaction(work),
        write: (tx, effect) => tx.insert(pgEffects).values({ effect }),
        run: (tx, statement) => tx.execute(sql.raw(statement)),
        nest: (tx, work) => tx.transaction(work),
        close: () => pool.$client.end(),
      });
    },
    "Drizzle on postgres.js"(database, env) {
      const pool = drizzlePostgres(postgres({ ...pgOptions(database, env), onnotice: () => {} }));
      return driver(fromDrizzle(pool), {
        pool,
        transaction: (work) => pool.transaction(work),
        write: (tx, effect) => tx.insert(pgEffects).values({ effect }),
        run: (tx, statement) => tx.execute(sql.raw(statement)),
        nest: (tx, work) => tx.transaction(work),
        close: () => pool.$client.end(),
      });
    },
    Knex: (database, env) => withKnex(knex({ client: "pg", connection: pgOptions(database, env) })),
    Kysely(database, env) {
      const pool = new pg.Pool(pgOptions(database, env));
      return withKysely(new PostgresDialect({ pool, cursor: Cursor }), pool);
    },
  },
  mysql: {
    mysql2(database, env) {
      const pool = mysql.createPool(mysqlOptions(database, env));
      return driver(fromMysql(pool), {
        pool,
        async transaction(work) {
          const connection = await pool.getConnection();
          await connection.beginTransaction();
          try {
            await work(connection);
            await connection.commit();
          } finally {
            connection.destroy();
          }
        },
        write: (tx, effect) => tx.query("INSERT INTO effects VALUES (?)", [effect]),
        run: (tx, statement) => tx.query(statement),
        close: () => pool.end(),
      });
    },
    Prisma(database, env) {
      const pool = new MysqlPrisma({ adapter: new PrismaMariaDb({ ...mysqlOptions(database, env), connectTimeout: 60_000 }) });
      return driver(fromPrisma(pool), {
        pool,
        transaction: (work) => pool.$transaction(work, { maxWait: 60_000, timeout: 60_000 }),
        write: (tx, effect) => tx.effects.createMany({ data: { effect } }),
        run: (tx, statement) => tx.$executeRawUnsafe(statement),
        nest: (tx, work) => tx.$transaction(work),
        close: () => pool.$disconnect(),
      });
    },
    Drizzle(database, env) {
      const client = mysql.createPool(mysqlOptions(database, env));
      const pool = drizzleMysql(client);
      return driver(fromDrizzle(pool), {
        pool,
        transaction: (work) => pool.transaction(work),
        write: (tx, effect) => tx.insert(mysqlEffects).values({ effect }),
        run: (tx, statement) => tx.execute(sql.raw(statement)),
        nest: (tx, work) => tx.transaction(work),
        close: () => client.end(),
      });
    },
    Knex: (database, env) => withKnex(knex({ client: "mysql2", connection: mysqlOptions(database, env) })),
    Kysely(database, env) {
      const { pool } = mysql.createPool(mysqlOptions(database, env));
      return withKysely(new MysqlDialect({ pool }), pool);
    },
  },
};
