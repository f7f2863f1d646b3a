package queuebox

// An attempt is aborted at the time limit, when its lease is lost, and at the end of the grace period. All three cancel its context.
// The worker then ends the transaction and writes the outcome, without waiting for the handler.

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"time"
)

var errTimeout = errors.New("exceeded its time limit")

const renewedMeanwhile = "the lease was renewed meanwhile: at this isolation level, set a lease of more than three times the handler's duration"

// handle makes one attempt at the message in a place, and writes its outcome.
func (w *InboxWorker) handle(ctx context.Context, place *place, handler anyHandler, mayGoOn func() bool) error {
	row := place.row
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	attempt := attempt{w, place, cancel, w.renew(place, cancel)}
	err := attempt.transact(ctx, handler, mayGoOn)
	attempt.stopRenewing()
	if err == nil {
		return nil
	}
	switch err = causeOf(ctx, err); {
	case errors.Is(err, errLost):
		w.options.Logger.Warn(errLost.Error(), "source", w.options.Source, "message", row.ID)
		w.settle("forfeit", row, nil)
	case errors.Is(err, errStopped), errors.Is(err, errRestart):
		w.settle("release", row, nil)
	default:
		w.fail(row, err)
		w.adviseOnPooler(err)
	}
	return err
}

// causeOf returns why an attempt failed with err. A cancelled handler only reports that it was cancelled.
func causeOf(ctx context.Context, err error) error { return cmp.Or(context.Cause(ctx), err) }

type attempt struct {
	worker       *InboxWorker
	place        *place
	cancel       context.CancelCauseFunc
	stopRenewing func()
}

// transact runs the handler and completes the message in one transaction.
func (a attempt) transact(ctx context.Context, handler anyHandler, mayGoOn func() bool) (err error) {
	w, row := a.worker, a.place.row
	message, err := row.decode(w.options.Dialect)
	if err != nil {
		return err
	}
	ctx, end := w.trace(ctx, message)
	defer func() { end(err) }()
	var tx transaction
	var name sessionName
	err = w.inAttempt(ctx, func(ctx context.Context) (err error) {
		tx, name, err = w.beginNamed(ctx, w.options.Isolation, row)
		return err
	})
	if err != nil {
		return err
	}
	if w.options.Dialect == SQLite {
		// A write in front keeps every other writer out from here on, so nobody can take over the message.
		if err := w.change(ctx, tx, "renew", row, nil); err != nil {
			tx.close(ctx, name.remove)
			return err
		}
	}
	running := start(func() error { return a.runHandler(ctx, handler, message, tx, name) })
	err = running.wait(ctx)
	if ctx.Err() != nil {
		a.place.activity.abandon(row.ID, running.done)
		tx.abort(running.done, func() { w.kill(name) })
		return ctx.Err()
	}
	defer func() {
		_ = w.inAttempt(ctx, func(ctx context.Context) error {
			tx.close(ctx, name.remove)
			return nil
		})
	}()
	own := timed{w, tx}
	if name.hasSnapshot && !errors.Is(err, errEnded) && (errors.Is(err, errRestart) || mentionsSetTransaction(err)) {
		w.learn(true)
		return errRestart
	}
	if err != nil {
		return err
	}
	if name.isProbe {
		var level string
		if err := own.query(ctx, func(row scanner) error { return row.Scan(&level) }, "SELECT current_setting('transaction_isolation')"); err != nil {
			return err
		}
		w.learn(level != "read committed")
	}
	// From here on the transaction itself holds the row.
	a.stopRenewing()
	if err := w.change(ctx, own, "complete", row, nil); err != nil {
		if isSnapshotConflict(err) && time.Since(row.claimed) >= w.options.Lease/3 {
			return fmt.Errorf("%w (%s)", err, renewedMeanwhile)
		}
		return w.conflicts.forgive(row.ID, err)
	}
	if mayGoOn() {
		if err := w.takeNext(ctx, own, row); err != nil {
			return err
		}
	}
	return w.conflicts.forgive(row.ID, w.inAttempt(ctx, tx.commit))
}

// isSnapshotConflict says whether PostgreSQL or MariaDB has refused a write because of a change after the transaction's snapshot.
func isSnapshotConflict(err error) bool {
	return sqlState(err) == serializationFailure || strings.Contains(err.Error(), "Error 1020")
}

// runHandler calls the handler under its time limit. That also covers the check afterwards, which waits for a query that still runs.
func (a attempt) runHandler(ctx context.Context, handler anyHandler, message Message, tx transaction, name sessionName) error {
	options := &a.worker.options
	if limit := options.HandlerTimeout; limit != 0 {
		timer := time.AfterFunc(limit, func() {
			if ctx.Err() == nil {
				options.Logger.Warn("cancelling a handler at its time limit", "source", options.Source, "message", message.ID)
				a.cancel(fmt.Errorf("%w of %s", errTimeout, limit))
			}
		})
		defer timer.Stop()
	}
	mayRestart := name.hasSnapshot && options.Isolation == sql.LevelDefault
	return guard(ctx, options.Dialect, timed{a.worker, tx}, mayRestart, func() error {
		return recovering(func() error { return handler(ctx, message, tx) })
	})
}

// task is work in a goroutine of its own, for which the worker can stop waiting.
type task struct {
	done chan struct{}
	err  error
}

var errGoexit = errors.New("ended its goroutine without returning")

func start(work func() error) *task {
	t := &task{make(chan struct{}), errGoexit}
	go func() {
		defer close(t.done)
		t.err = recovering(work)
	}()
	return t
}

func (t *task) wait(ctx context.Context) error {
	select {
	case <-t.done:
		return t.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// recovering turns a panic into an error.
func recovering(work func() error) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("panic: %v\n%s", reason, debug.Stack())
		}
	}()
	return work()
}
