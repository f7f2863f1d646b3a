package queuebox

import (
	"context"
	"errors"
	"sync"
)

// HandleDue handles messages until none is due, for tests of your handler. It returns the number of processed messages, and the
// first error: that of a failed attempt, of reading the inbox, or of ctx. It does not wait for the next attempt of a message.
func (w *InboxWorker) HandleDue(ctx context.Context, handler Handler) (processed int, err error) {
	return w.handleDue(ctx, handler.adapt)
}

// HandleDue is InboxWorker.HandleDue for a handler that takes a pgx.Tx.
func (w *PgxWorker[Tx]) HandleDue(
	ctx context.Context, handler func(ctx context.Context, message Message, tx Tx) error,
) (processed int, err error) {
	return w.worker.handleDue(ctx, w.adapt(handler))
}

func (w *InboxWorker) handleDue(ctx context.Context, handler anyHandler) (int, error) {
	due := &tally{}
	w.run(ctx, handler, due)
	if due.first == nil {
		return due.processed, ctx.Err()
	}
	return due.processed, due.first
}

// tally collects the outcomes for HandleDue. A worker that runs until it is stopped has none.
type tally struct {
	mutex     sync.Mutex
	processed int
	first     error
}

func (t *tally) add(err error) {
	if t == nil || errors.Is(err, errRestart) {
		return
	}
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if err == nil {
		t.processed++
	} else if t.first == nil {
		t.first = err
	}
}
