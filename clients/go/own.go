package queuebox

// The worker's own statements must not inherit what the application has set for its connections.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
)

// connections is what a worker knows about its connections to PostgreSQL. It asks at its start, and after a failure.
type connections struct {
	areKnown atomic.Bool
	// areStrict says that their default isolation level is not READ COMMITTED.
	areStrict atomic.Bool
}

// alone runs statements of the worker outside of a handler's transaction.
func (w *InboxWorker) alone(ctx context.Context, work func(session) error) error {
	if w.options.Dialect != PostgreSQL {
		return work(w.db)
	}
	err := w.atReadCommitted(ctx, work)
	if err != nil && !errors.Is(err, errLost) {
		w.connections.areKnown.Store(false)
	}
	return err
}

func (w *InboxWorker) atReadCommitted(ctx context.Context, work func(session) error) error {
	if err := w.inspect(ctx); err != nil {
		return err
	}
	if !w.connections.areStrict.Load() {
		return work(w.db)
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
	if err := work(tx); err != nil {
		return err
	}
	return tx.commit(ctx)
}

func (w *InboxWorker) inspect(ctx context.Context) error {
	if w.connections.areKnown.Load() {
		return nil
	}
	strict, err := w.db.exec(ctx, "SELECT 1 WHERE current_setting('transaction_isolation') <> 'read committed'")
	if err != nil {
		return err
	}
	if strict > 0 {
		w.connections.areStrict.Store(true)
	}
	w.connections.areKnown.Store(true)
	return nil
}

// changeAlone is change in a transaction of its own.
func (w *InboxWorker) changeAlone(ctx context.Context, name string, row *claimedRow, more parameters) error {
	return w.alone(ctx, func(on session) error { return w.change(ctx, on, name, row, more) })
}
