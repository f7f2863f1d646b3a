// Compares the pull inbox and its Go library with River. See crates/bench/README.md.
//
// It empties the inbox of the database in BENCH_DATABASE_URL, which `queuebox migrate` has prepared.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"sync"
	"time"

	queuebox "github.com/alternayte/queuebox/clients/go"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

const handlers = 16

type shape struct {
	messages, workers int
	pause             time.Duration
	// isBurst leaves the statistics from before the backlog. isHot puts nine of ten messages into one aggregate.
	isBurst, isHot bool
}

var (
	shapes = map[string]shape{
		"spread":  {messages: 100_000, workers: 1},
		"burst":   {messages: 100_000, workers: 1, isBurst: true},
		"workers": {messages: 100_000, workers: handlers, pause: 20 * time.Millisecond},
		"hot":     {messages: 20_000, workers: 1, isHot: true},
	}
	background = context.Background()
	pool       *pgxpool.Pool
)

func main() {
	name := flag.String("shape", "spread", "spread, burst, workers or hot")
	rounds := flag.Int("rounds", 3, "pairs of runs")
	duration := flag.Duration("time", 8*time.Second, "length of a run; that of QueueBox in the shape hot lasts until all is done")
	flag.Parse()
	s, isKnown := shapes[*name]
	url := os.Getenv("BENCH_DATABASE_URL")
	if !isKnown || url == "" {
		log.Fatal("set BENCH_DATABASE_URL, and -shape to one of spread, burst, workers, hot")
	}
	config := must(pgxpool.ParseConfig(url))
	config.MaxConns = 4 * handlers
	pool = must(pgxpool.NewWithConfig(background, config))
	other, otherName := s.runRiver, "River"
	if s.isHot {
		other, otherName = s.runBare, "bare transactions"
	}
	for round := range *rounds {
		if round == 0 || s.isHot {
			s.prepare()
		}
		ours, theirs := s.rate(s.runInbox, *duration), s.rate(other, *duration)
		fmt.Printf("%s: QueueBox %.0f per second, %s %.0f, ratio %.2f\n", *name, ours, otherName, theirs, ours/theirs)
	}
}

func (s shape) prepare() {
	must(must(rivermigrate.New(riverpgxv5.New(pool), nil)).Migrate(background, rivermigrate.DirectionUp, nil))
	must(pool.Exec(background, `CREATE TABLE IF NOT EXISTS bench_effects (is_hot boolean, at timestamptz DEFAULT clock_timestamp());
		TRUNCATE inbox, river_job;
		ALTER TABLE inbox SET (autovacuum_enabled = false); ALTER TABLE river_job SET (autovacuum_enabled = false)`))
	s.insert(10_000, "processed", "completed")
	must(pool.Exec(background, "VACUUM ANALYZE inbox, river_job"))
	s.insert(s.messages, "pending", "available")
	if !s.isBurst {
		must(pool.Exec(background, "VACUUM ANALYZE inbox, river_job"))
	}
}

func (s shape) insert(count int, state, jobState string) {
	must(pool.Exec(background, `INSERT INTO inbox (source, idempotency_key, aggregate_id, payload, consumption, state, scheduled_at)
		SELECT 'bench', $2::text || n, CASE WHEN $3 AND n % 10 > 0 THEN 'hot' ELSE n::text END, '{}', 'pull', $2, clock_timestamp()
		  FROM generate_series(1, $1::int) n`, count, state, s.isHot))
	must(pool.Exec(background, `INSERT INTO river_job (kind, args, max_attempts, state, scheduled_at, finalized_at)
		SELECT 'bench', '{}', 15, $2::river_job_state, clock_timestamp(), CASE WHEN $2 = 'completed' THEN now() END
		  FROM generate_series(1, $1::int)`, count, jobState))
}

// rate returns the committed effects per second. With a hot aggregate only its effects count, since it decides when all is done.
func (s shape) rate(worker func(context.Context), duration time.Duration) (rate float64) {
	must(pool.Exec(background, "TRUNCATE bench_effects"))
	ctx, cancel := context.WithTimeout(background, duration)
	defer cancel()
	var workers sync.WaitGroup
	for range s.workers {
		workers.Go(func() { worker(ctx) })
	}
	workers.Wait()
	check(pool.QueryRow(background,
		"SELECT count(*) / extract(epoch FROM max(at) - min(at)) FROM bench_effects WHERE is_hot = $1", s.isHot).Scan(&rate))
	return rate
}

func (s shape) handle(ctx context.Context, tx pgx.Tx, isHot bool) error {
	time.Sleep(s.pause)
	_, err := tx.Exec(ctx, "INSERT INTO bench_effects (is_hot) VALUES ($1)", isHot)
	return err
}

func (s shape) runInbox(ctx context.Context) {
	worker := must(queuebox.NewPgxWorker(pool, queuebox.Options{Source: "bench", MaxConcurrency: handlers / s.workers}))
	handler := func(ctx context.Context, message queuebox.Message, tx pgx.Tx) error {
		return s.handle(ctx, tx, message.AggregateID == "hot")
	}
	if s.isHot {
		must(worker.HandleDue(background, handler))
	} else {
		check(worker.Run(ctx, handler))
	}
}

type job struct{}

func (job) Kind() string { return "bench" }

func (s shape) runRiver(ctx context.Context) {
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(ctx context.Context, job *river.Job[job]) error {
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			if err := s.handle(ctx, tx, false); err != nil {
				return err
			}
			_, err := river.JobCompleteTx[*riverpgxv5.Driver](ctx, tx, job)
			return err
		})
	}))
	client := must(river.NewClient(riverpgxv5.New(pool), &river.Config{
		Queues:  map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: handlers / s.workers}},
		Workers: workers,
		Logger:  slog.New(slog.DiscardHandler),
		// With its default, River would fetch only ten times a second.
		FetchCooldown: time.Millisecond,
	}))
	check(client.Start(background))
	<-ctx.Done()
	check(client.Stop(background))
}

// runBare does the work of the hot aggregate without any queue.
func (s shape) runBare(ctx context.Context) {
	for ctx.Err() == nil {
		check(pgx.BeginFunc(background, pool, func(tx pgx.Tx) error { return s.handle(background, tx, true) }))
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
