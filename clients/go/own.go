package queuebox

// The worker's own statements must not inherit what the application has set for its connections.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// connections is what a worker knows about its connections to PostgreSQL. It asks at its start, and after a failure.
type connections struct {
	areKnown atomic.Bool
	// areStrict says that their default isolation level is not READ COMMITTED.
	areStrict atomic.Bool
	// pooledMode is the mode of unnamed, if they are those of pgx and lead to a pooler.
	pooledMode atomic.Value
	advice     sync.Once
}

// alone runs statements of the worker outside of a handler's transaction.
func (w *InboxWorker) alone(ctx context.Context, work func(session) error) error {
	if w.options.Dialect != PostgreSQL {
		return work(w.db)
	}
	err := w.atReadCommitted(ctx, work)
	if err != nil && !errors.Is(err, errLost) {
		w.connections.areKnown.Store(false)
		w.adviseOnPooler(err)
	}
	return err
}

func (w *InboxWorker) atReadCommitted(ctx context.Context, work func(session) error) error {
	if err := w.inspect(ctx); err != nil {
		return err
	}
	if !w.connections.areStrict.Load() {
		return work(w.own(w.db))
	}
	tx, err := w.db.begin(ctx, sql.LevelDefault)
	if err != nil {
		return err
	}
	defer tx.close(ctx, "")
	// The Begin of an application's wrapper may have run a query, which fixes the level of its transaction.
	const startAgain = "COMMIT AND CHAIN"
	// This transaction locks messages too. With the limit, PostgreSQL ends that of a lost node.
	limitIdleTime := fmt.Sprint("SET LOCAL idle_in_transaction_session_timeout = ", w.options.Lease.Milliseconds())
	if err := tx.execAll(ctx, startAgain, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", limitIdleTime); err != nil {
		return err
	}
	if err := work(w.own(tx)); err != nil {
		return err
	}
	return tx.commit(ctx)
}

func (w *InboxWorker) inspect(ctx context.Context) error {
	if w.connections.areKnown.Load() {
		return nil
	}
	tx, err := w.db.begin(ctx, sql.LevelDefault)
	if err != nil {
		return err
	}
	defer tx.close(ctx, "")
	var on session = tx
	var mode any
	var announced, pid uint32
	var level string
	tx.withDriver(func(driver any) { mode, announced = describePgx(driver) })
	if mode != nil {
		on = unnamed{tx, mode}
	}
	read := func(row scanner) error { return row.Scan(&level, &pid) }
	if err := on.query(ctx, read, "SELECT current_setting('default_transaction_isolation'), pg_backend_pid()"); err != nil {
		return err
	}
	if level != "read committed" {
		w.connections.areStrict.Store(true)
	}
	// A pooler makes up the process id.
	if mode != nil && pid != announced {
		w.connections.pooledMode.Store(mode)
	}
	w.connections.areKnown.Store(true)
	return nil
}
