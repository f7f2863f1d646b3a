package tests

// The shared contract tests run database/sql. These show the same endings for pgx, and for handlers that don't pass their context on.

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	queuebox "github.com/alternayte/queuebox/clients/go"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	uniqueEffects = "DROP TABLE effects; CREATE TABLE effects (effect VARCHAR(20) PRIMARY KEY)"
	lockEffect    = "INSERT INTO effects VALUES ('locked')"
)

var limited = queuebox.Options{Source: "orders", HandlerTimeout: time.Second, MaxCrashes: 1, PollInterval: 20 * time.Millisecond}

func expectEnded(t *testing.T, tx pgx.Tx) {
	t.Helper()
	_, err := tx.Exec(t.Context(), "INSERT INTO effects VALUES ('late')")
	equal(t, "a late write fails", err != nil, true)
	_, err = queuebox.Publish(t.Context(), queuebox.FromPgx(tx), orderPaid)
	equal(t, "a late publish fails", err != nil, true)
}

func TestContract31ATransactionOfPgxEndsWithItsAttempt(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	d.receive("", "", "")
	var earlier []pgx.Tx
	startPgx(t, openPgx(t, d, ""), queuebox.Options{}, func(_ context.Context, _ queuebox.Message, tx pgx.Tx) error {
		for _, ended := range earlier {
			expectEnded(t, ended)
		}
		if earlier = append(earlier, tx); len(earlier) == 1 {
			return errors.New("no stock")
		}
		return nil
	})
	d.settled("processed")
	equal(t, "effects", d.text("SELECT effect FROM effects UNION ALL SELECT topic FROM outbox"), "")
}

func TestContract32HangingHandlersOfPgxLoseTheirLocksAndConnections(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	d.exec(uniqueEffects)
	d.receive("")
	pool := openPgx(t, d, "pool_max_conns=2")
	hanging := make(chan pgx.Tx, 1)
	stop := startPgx(t, pool, limited, func(ctx context.Context, message queuebox.Message, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, lockEffect)
		switch {
		case message.Attempt == 0:
			_, err = tx.Exec(t.Context(), "SELECT pg_sleep(600)")
		case len(hanging) == 0:
			hanging <- tx
			<-t.Context().Done()
		}
		return err
	})
	d.settled("processed")
	stop()
	eventually(t, "the pool is free", func() bool { return pool.Stat().AcquiredConns() == 0 })
	expectEnded(t, <-hanging)
	equal(t, "effects", d.text("SELECT effect FROM effects"), "locked")
}

type tenantPool struct{ *pgxpool.Pool }

func (p tenantPool) Begin(ctx context.Context) (pgx.Tx, error) {
	return p.BeginTx(ctx, pgx.TxOptions{BeginQuery: "BEGIN; SET LOCAL shop.tenant = 'acme'"})
}

func TestContract32AWrappedPoolOfPgxBeginsTheTransactionsAndLosesItsLocks(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	d.exec(uniqueEffects)
	d.receive("")
	worker, err := queuebox.NewPgxWorker(tenantPool{openPgx(t, d, "")}, limited)
	must(t, err)
	stop := background(t, func(ctx context.Context) error {
		return worker.Run(ctx, func(ctx context.Context, message queuebox.Message, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, "INSERT INTO effects VALUES (current_setting('shop.tenant'))")
			if message.Attempt == 0 {
				<-t.Context().Done()
			}
			return err
		})
	})
	d.settled("processed")
	must(t, worker.Problem())
	stop()
	refused(t, worker.Problem(), "the worker is not running")
	equal(t, "effects", d.text("SELECT effect FROM effects"), "acme")
}

func TestContract32AQueryWithoutTheContextAndOpenRowsEndWithTheAttempt(t *testing.T) {
	t.Parallel()
	for dialect, sleep := range map[queuebox.Dialect]string{queuebox.PostgreSQL: "SELECT pg_sleep(600)", queuebox.MySQL: "SELECT SLEEP(600)"} {
		t.Run(string(dialect), func(t *testing.T) {
			t.Parallel()
			d := open(t, dialect)
			d.exec(uniqueEffects)
			d.receive("")
			d.start(limited, func(_ context.Context, message queuebox.Message, tx *sql.Tx) error {
				if _, err := tx.Exec(lockEffect); err != nil || message.Attempt > 1 {
					return err
				}
				rows, err := tx.Query([]string{sleep, "SELECT 1 UNION SELECT 2"}[message.Attempt])
				if err != nil {
					return err
				}
				defer rows.Close()
				for rows.Next() {
					<-t.Context().Done()
				}
				return rows.Err()
			})
			d.settled("processed")
			equal(t, "effects", d.text("SELECT effect FROM effects"), "locked")
		})
	}
}
