package queuebox

import (
	"context"
	"errors"
	"time"
)

// Problem says why the worker takes no messages, for a health check. It is nil while all is well, and contains no secrets.
func (w *InboxWorker) Problem() error {
	activity := w.current.Load()
	if activity == nil {
		return errors.New("the worker is not running")
	}
	return activity.problem()
}

// Problem is InboxWorker.Problem.
func (w *PgxWorker[Tx]) Problem() error { return w.worker.Problem() }

// watch logs when the worker stops taking messages, and ends the sessions of lost workers. It goes on while all places are taken.
func (w *InboxWorker) watch(ctx context.Context, activity *activity) {
	wasStalled := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(w.options.Lease / 3):
		}
		stall := activity.stall()
		if stall != nil && !wasStalled {
			w.options.Logger.Error(stall.Error(), "source", w.options.Source)
		}
		wasStalled = stall != nil
		if activity.isOverdue() {
			continue
		}
		if err := w.evict(ctx); err != nil && ctx.Err() == nil {
			w.options.Logger.Warn("cannot end the sessions of lost workers", "source", w.options.Source, "error", describe(err))
		}
	}
}
