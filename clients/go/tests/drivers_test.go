package tests

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	queuebox "github.com/alternayte/queuebox/clients/go"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

const ended = "handler: ended the worker's transaction"

var orderPaid = queuebox.OutboxMessage{
	Topic: "order.paid", Key: "customer-7", Payload: map[string]int{"order": 7}, Headers: map[string]string{"x-tenant": "acme"},
	ScheduledAt: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC), MaxAttempts: 3,
}

// expectOrderPaid checks that the outbox has orderPaid and nothing else.
func expectOrderPaid(t *testing.T, d *database) {
	t.Helper()
	got := d.text(`SELECT concat_ws(' ', topic, key, payload, headers, scheduled_at AT TIME ZONE 'UTC', max_attempts) FROM outbox`)
	equal(t, "outbox", got, `order.paid customer-7 {"order": 7} {"x-tenant": "acme"} 2030-01-02 03:04:05 3`)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func refused(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func openPgx(t *testing.T, d *database, settings string) *pgxpool.Pool {
	t.Helper()
	pool, err := pgxpool.New(t.Context(), d.address+" "+settings)
	must(t, err)
	t.Cleanup(pool.Close)
	return pool
}

// background runs a worker until the test ends, or until the returned function is called.
func background(t *testing.T, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		must(t, <-done)
	})
	t.Cleanup(stop)
	return stop
}

func startPgx(t *testing.T, pool *pgxpool.Pool, options queuebox.Options, handler func(context.Context, queuebox.Message, pgx.Tx) error) func() {
	t.Helper()
	options.Source, options.PollInterval = "orders", 20*time.Millisecond
	worker, err := queuebox.NewPgxWorker(pool, options)
	must(t, err)
	return background(t, func(ctx context.Context) error { return worker.Run(ctx, handler) })
}

func TestPgxPublishesAndHandles(t *testing.T) {
	t.Parallel()
	// The second mode is that for poolers, in which pgx does not know the types of parameters.
	for _, mode := range []string{"cache_statement", "simple_protocol"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			d := open(t, queuebox.PostgreSQL)
			d.receive("a", "a")
			var handled []queuebox.Message
			pool := openPgx(t, d, "default_query_exec_mode="+mode)
			stop := startPgx(t, pool, queuebox.Options{KeepOrder: true}, func(ctx context.Context, message queuebox.Message, tx pgx.Tx) error {
				if handled = append(handled, message); message.IdempotencyKey == "k1" {
					return nil
				}
				err := pgx.BeginFunc(ctx, tx, func(nested pgx.Tx) error {
					_, err := queuebox.Publish(ctx, queuebox.FromPgx(nested), orderPaid)
					return err
				})
				if err == nil && message.Attempt == 0 {
					_, err = tx.Exec(ctx, "DELETE FROM missing")
				}
				return err
			})
			d.settled("processed")
			stop()
			expectOrderPaid(t, d)
			var got []string
			for _, message := range handled {
				got = append(got, fmt.Sprintf("%s/%d %s %s", message.IdempotencyKey, message.Attempt, message.AggregateID, message.Payload))
			}
			equal(t, "attempts", got, []string{`k0/0 a {"n": 0}`, `k0/1 a {"n": 0}`, `k1/0 a {"n": 1}`})
			stored := d.text("SELECT id || ' ' || (extract(epoch FROM created_at) * 1e6)::bigint FROM inbox WHERE idempotency_key = 'k0'")
			equal(t, "id and time", fmt.Sprint(handled[0].ID, " ", handled[0].CreatedAt.UnixMicro()), stored)
		})
	}
}

func TestPgxHandlerThatIsCancelledLeavesNothing(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	d.receive("")
	begun := make(chan error)
	stop := startPgx(t, openPgx(t, d, ""), queuebox.Options{ShutdownGrace: -1}, func(ctx context.Context, _ queuebox.Message, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "INSERT INTO effects VALUES ('cancelled')")
		begun <- err
		<-ctx.Done()
		return nil
	})
	must(t, <-begun)
	stop()
	equal(t, "state", d.text("SELECT state FROM inbox WHERE attempt = 0"), "pending")
	equal(t, "effects", d.text("SELECT effect FROM effects"), "")
}

func TestPgxHandlerThatCommitsMakesADeadLetter(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	d.receive("")
	startPgx(t, openPgx(t, d, ""), queuebox.Options{}, func(ctx context.Context, _ queuebox.Message, tx pgx.Tx) error {
		return tx.Commit(ctx)
	})
	d.settled("dead")
	refused(t, errors.New(d.text("SELECT last_error FROM inbox WHERE attempt = 0")), ended)
}

func TestHandlerThatCallsCommitMakesADeadLetter(t *testing.T) {
	t.Parallel()
	for _, dialect := range []queuebox.Dialect{queuebox.PostgreSQL, queuebox.MySQL, queuebox.SQLite} {
		d := open(t, dialect)
		d.receive("")
		d.start(queuebox.Options{}, func(_ context.Context, _ queuebox.Message, tx *sql.Tx) error {
			panic(errors.Join(write(tx, "early"), tx.Commit(), errors.New("its own error")))
		})
		d.settled("dead")
		reason := errors.New(d.text("SELECT last_error FROM inbox WHERE attempt = 0"))
		refused(t, reason, ended)
		refused(t, reason, "panic: its own error")
		equal(t, "effects", d.text("SELECT effect FROM effects"), "early")
	}
}

func TestHandlerChoosesItsIsolationLevelOnPostgreSQL(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	d.receive("")
	result := make(chan error, 1)
	d.start(queuebox.Options{MaxAttempts: 1}, func(_ context.Context, _ queuebox.Message, tx *sql.Tx) error {
		_, err := tx.Exec("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
		result <- err
		return err
	})
	must(t, <-result)
	d.settled("processed")
}

func TestRefusedSetTransactionIsFoundAmongTheCauses(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	d.receive("")
	d.start(queuebox.Options{MaxAttempts: 1, Isolation: sql.LevelReadCommitted}, func(_ context.Context, _ queuebox.Message, tx *sql.Tx) error {
		if _, err := tx.Exec("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ"); err != nil {
			return queuebox.DeadLetter(errors.Join(quietError{err}))
		}
		_, err := tx.Exec(writeLevel)
		return err
	})
	d.settled("processed")
	equal(t, "level", d.text("SELECT effect FROM effects"), "repeatable read")
}

// quietError leaves its cause out of its text.
type quietError struct{ cause error }

func (quietError) Error() string   { return "cannot ship" }
func (e quietError) Unwrap() error { return e.cause }

const writeLevel = "INSERT INTO effects VALUES (current_setting('transaction_isolation'))"

type wrappedPool struct {
	*pgxpool.Pool
	begin string
}

func (p wrappedPool) Begin(ctx context.Context) (pgx.Tx, error) {
	return p.BeginTx(ctx, pgx.TxOptions{BeginQuery: p.begin})
}

func TestContract36PgxAppliesTheIsolationLevelOrSaysWhyNot(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	pool := openPgx(t, d, "")
	handle := func(worker *queuebox.PgxWorker[pgx.Tx], err error) error {
		must(t, err)
		d.exec("DELETE FROM inbox")
		d.receive("")
		_, err = worker.HandleDue(t.Context(), func(ctx context.Context, _ queuebox.Message, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, writeLevel)
			return err
		})
		return err
	}
	options := queuebox.Options{Source: "orders", Isolation: sql.LevelSerializable}
	must(t, handle(queuebox.NewPgxWorker(pool, options)))
	must(t, handle(queuebox.NewPgxWorker(wrappedPool{pool, "BEGIN"}, options)))
	refused(t, handle(queuebox.NewPgxWorker(wrappedPool{pool, "BEGIN; SELECT 1"}, options)), "cannot apply Isolation")
	choosing := wrappedPool{pool, "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 1"}
	must(t, handle(queuebox.NewPgxWorker(choosing, options)))
	must(t, handle(queuebox.NewPgxWorker(choosing, queuebox.Options{Source: "orders"})))
	equal(t, "levels", d.text("SELECT count(*) || ' ' || effect FROM effects GROUP BY effect"), "4 serializable")
}

func TestContract38GORMWritesNothingAfterTheLossOfItsConnection(t *testing.T) {
	t.Parallel()
	type Effect struct{ Effect string }
	for _, prepares := range []bool{false, true} {
		d := open(t, queuebox.PostgreSQL)
		db, err := gorm.Open(postgres.New(postgres.Config{Conn: d.DB}), &gorm.Config{PrepareStmt: prepares, Logger: logger.Discard})
		must(t, err)
		d.receive("")
		d.start(queuebox.Options{}, func(ctx context.Context, message queuebox.Message, tx *sql.Tx) error {
			orm := db.WithContext(ctx)
			orm.Statement.ConnPool = tx
			if message.Attempt == 0 {
				orm.Exec("SELECT pg_terminate_backend(pg_backend_pid())")
			}
			effect := &Effect{fmt.Sprint(message.Attempt)}
			orm.Create(effect)
			orm.Session(&gorm.Session{NewDB: true}).Create(effect)
			orm.Session(&gorm.Session{PrepareStmt: true}).Create(effect)
			_ = orm.Transaction(func(nested *gorm.DB) error { return nested.Create(effect).Error })
			return nil
		})
		d.settled("processed")
		equal(t, "attempts that have written", d.text("SELECT effect FROM effects"), "1,1,1,1")
	}
}

func TestDeadlockOnMySQLIsAnOrdinaryFailure(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.MySQL)
	d.exec("CREATE TABLE locks (id CHAR(2) PRIMARY KEY, n INT); INSERT INTO locks VALUES ('k0', 0), ('k1', 0)")
	d.receive("", "")
	var locked sync.WaitGroup
	locked.Add(2)
	d.start(queuebox.Options{MaxConcurrency: 2}, func(_ context.Context, message queuebox.Message, tx *sql.Tx) error {
		const update = "UPDATE locks SET n = n + 1 WHERE id = ?"
		_, first := tx.Exec(update, message.IdempotencyKey)
		if message.Attempt == 0 {
			locked.Done()
			locked.Wait()
		}
		_, second := tx.Exec(update, map[string]string{"k0": "k1", "k1": "k0"}[message.IdempotencyKey])
		return errors.Join(first, second)
	})
	d.settled("processed")
	equal(t, "attempts", d.text("SELECT attempt FROM inbox ORDER BY attempt"), "0,1")
	equal(t, "counts", d.text("SELECT n FROM locks"), "2,2")
}

func TestGORMPublishesAndHandles(t *testing.T) {
	t.Parallel()
	type Effect struct{ Effect string }
	for _, prepares := range []bool{false, true} {
		t.Run(fmt.Sprint("PrepareStmt ", prepares), func(t *testing.T) {
			t.Parallel()
			d := open(t, queuebox.PostgreSQL)
			db, err := gorm.Open(postgres.New(postgres.Config{Conn: d.DB}), &gorm.Config{PrepareStmt: prepares})
			must(t, err)
			for _, outcome := range []error{errors.New("rolled back"), nil} {
				err := db.Transaction(func(tx *gorm.DB) error {
					_, err := queuebox.Publish(t.Context(), tx.Statement.ConnPool, orderPaid)
					must(t, err)
					return outcome
				})
				equal(t, "outcome", err, outcome)
			}
			_, err = queuebox.Publish(t.Context(), db.Statement.ConnPool, orderPaid)
			refused(t, err, "a pool has no transaction")
			expectOrderPaid(t, d)

			d.receive("")
			d.start(queuebox.Options{}, func(ctx context.Context, message queuebox.Message, tx *sql.Tx) error {
				orm := db.WithContext(ctx)
				orm.Statement.ConnPool = tx
				effect := &Effect{fmt.Sprint("attempt ", message.Attempt)}
				err := errors.Join(orm.Create(effect).Error, orm.Transaction(func(nested *gorm.DB) error { return nested.Create(effect).Error }))
				if message.Attempt == 0 {
					return errors.Join(err, errors.New("fails once"))
				}
				return err
			})
			d.settled("processed")
			equal(t, "effects", d.text("SELECT effect FROM effects"), "attempt 1,attempt 1")
		})
	}
}

func TestInvalidUsesAreRefused(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	_, err := queuebox.NewPgxWorker(openPgx(t, d, "pool_max_conns=4"), queuebox.Options{Source: "orders", MaxConcurrency: 4})
	refused(t, err, "MaxConcurrency: must be less than the 4 connections")
	_, err = queuebox.NewInboxWorker(d.DB, queuebox.Options{Source: "orders", Schema: `a"b`})
	refused(t, err, "Schema: invalid value")
	_, err = queuebox.NewInboxWorker(d.DB, queuebox.Options{Source: "orders", Isolation: sql.LevelSnapshot})
	refused(t, err, `Isolation: unsupported value "Snapshot"`)
	_, err = queuebox.Publish(t.Context(), d.DB, orderPaid)
	refused(t, err, "a pool has no transaction")
	tx, err := d.BeginTx(t.Context(), nil)
	must(t, err)
	_, err = queuebox.Publish(t.Context(), tx, queuebox.OutboxMessage{Topic: "next", Schema: "a\n"})
	refused(t, err, "Schema: invalid value")
	_, err = queuebox.Publish(t.Context(), tx, queuebox.OutboxMessage{Topic: "next", Dialect: "mssql"})
	refused(t, err, "Dialect: unsupported value")
}

// logLines passes on what a logger writes, and drops what is not read.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

func TestPoolThatIsTooSmallIsNamedInTheLog(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	d.receive("")
	lines := make(logLines, 100)
	db := stdlib.OpenDBFromPool(openPgx(t, d, "pool_max_conns=1"))
	options := queuebox.Options{Source: "orders", Lease: time.Second, MaxCrashes: 100, Logger: slog.New(slog.NewTextHandler(lines, nil))}
	worker, err := queuebox.NewInboxWorker(db, options)
	must(t, err)
	background(t, func(ctx context.Context) error {
		return worker.Run(ctx, func(ctx context.Context, _ queuebox.Message, _ *sql.Tx) error {
			<-ctx.Done()
			return ctx.Err()
		})
	})
	eventually(t, "the log names the pool", func() bool {
		return len(lines) > 0 && strings.Contains(<-lines, "the pool has more connections than MaxConcurrency")
	})
}

func TestPgxWorkerIsWokenWithoutAPlaceInThePool(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	pool := openPgx(t, d, "")
	worker, err := queuebox.NewPgxWorker(pool, queuebox.Options{Source: "orders", PollInterval: time.Hour})
	must(t, err)
	background(t, func(ctx context.Context) error {
		return worker.Run(ctx, func(context.Context, queuebox.Message, pgx.Tx) error { return nil })
	})
	eventually(t, "the worker only listens", func() bool {
		return d.text(`SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'LISTEN%'
			AND state = 'idle' AND state_change < now() - interval '200 ms'`) == "1" && pool.Stat().AcquiredConns() == 0
	})
	d.receive("")
	d.exec("NOTIFY queuebox_inbox, 'orders'")
	d.settled("processed")
}
