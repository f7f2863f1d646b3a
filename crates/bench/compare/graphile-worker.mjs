// Measures graphile-worker as a suite of `queuebox bench --compare`. See docs/guide/performance.md.
// It loads the package from the working directory.
import { writeFileSync } from "node:fs";
import { Agent, request } from "node:http";
import { createRequire } from "node:module";

const { Logger, makeWorkerUtils, run } = createRequire(`${process.cwd()}/`)("graphile-worker");
const { BENCH_DATABASE_URL: connectionString, BENCH_SINK_URL: sink, BENCH_PREPARED_FILE: prepared } = process.env;
const logger = new Logger(() => () => {});
const agent = new Agent({ keepAlive: true });

// Each row of the outbox becomes a job. Jobs have no queue name, so they keep no order.
async function prepare() {
  const utils = await makeWorkerUtils({ connectionString, logger });
  await utils.migrate();
  await utils.withPgClient(async (client) => {
    await client.query(`SELECT count(*) FROM graphile_worker.add_jobs(ARRAY(
      SELECT ROW('post', payload::json, NULL, NULL, NULL, NULL, NULL, NULL)::graphile_worker.job_spec
        FROM outbox ORDER BY sequence))`);
    await client.query("VACUUM ANALYZE");
    // A later insert adds a job instead of a row.
    await client.query(`DROP TRIGGER queuebox_wake ON outbox;
      CREATE FUNCTION as_job() RETURNS trigger LANGUAGE plpgsql AS
        $$ BEGIN PERFORM graphile_worker.add_job('post', NEW.payload::json); RETURN NULL; END $$;
      CREATE TRIGGER as_job BEFORE INSERT ON outbox FOR EACH ROW EXECUTE FUNCTION as_job()`);
  });
  await utils.release();
}

// Further processes start when the first one has prepared the database.
if ((process.env.BENCH_WORKER ?? "0") === "0") await prepare();
writeFileSync(prepared, "");

function post(payload) {
  return new Promise((resolve, reject) => {
    const options = { method: "POST", agent, headers: { "content-type": "application/json" } };
    request(sink, options, (response) => response.resume().on("end", resolve))
      .on("error", reject)
      .end(JSON.stringify(payload));
  });
}

const worker = { concurrentJobs: 64, localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 };
await run({ connectionString, logger, noHandleSignals: true, taskList: { post }, preset: { worker } });
