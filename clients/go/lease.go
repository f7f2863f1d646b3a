package queuebox

import (
	"context"
	"errors"
	"sync"
	"time"
)

// renew keeps the message until the returned function is called, and cancels its attempt when it is lost.
func (w *InboxWorker) renew(place *place, cancel context.CancelCauseFunc) (stop func()) {
	if w.options.Dialect == SQLite {
		return func() {}
	}
	ctx, end := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := w.keepRenewing(ctx, place); ctx.Err() == nil {
			cancel(err)
		}
	}()
	return sync.OnceFunc(func() {
		end()
		<-done
		place.beginEnding()
	})
}

func (w *InboxWorker) keepRenewing(ctx context.Context, place *place) error {
	row, interval := place.row, w.options.Lease/3
	begun := row.claimed
	// The clock alone never ends an attempt: a process that was frozen, also during a renewal, may still have its message.
	for failures := 0; failures < 2 || time.Since(place.renewed) < w.options.Lease; {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(interval - time.Since(begun)):
		}
		begun = time.Now()
		renewal, release := w.within(ctx, interval)
		err := w.alone(renewal, func(on session) error { return w.renewOnce(renewal, on, row) })
		release()
		switch {
		case ctx.Err() != nil || errors.Is(err, errLost):
			return err
		case err == nil:
			failures = 0
			place.setRenewed(begun)
		default:
			failures++
			w.options.Logger.Warn("cannot renew the lease of a message", "source", w.options.Source, "message", row.ID, "error", describe(err))
		}
	}
	return errNotRenewed
}

var errGone = errors.New("the handler's transaction has no session in the database")

// renewOnce keeps no lease for a handler that may wait for ever on a silent connection.
func (w *InboxWorker) renewOnce(ctx context.Context, on session, row *claimedRow) error {
	if gone := w.statements["gone"]; gone != nil && !w.cannotName.Load() {
		isGone := false
		found := func(scanner) error {
			isGone = true
			return nil
		}
		if err := on.query(ctx, found, gone[0].text, gone[0].arguments(parameters{"id": row.ID, "token": row.token})...); err != nil {
			return err
		}
		if isGone {
			return errGone
		}
	}
	return w.change(ctx, on, "renew", row, nil)
}
