package queuebox

// The messages of one aggregate run one after the other, so each claim between them is lost time. On PostgreSQL, the transaction that
// completes a message can take the next one. A worker does that only while it has places left for other aggregates.

import (
	"context"
	"database/sql"
	"time"
)

// handleInTurn handles a message, and those of its aggregate that it takes with it.
func (w *InboxWorker) handleInTurn(ctx context.Context, place *place, handler anyHandler, mayGoOn func() bool, due *tally) {
	for {
		err := w.handle(ctx, place, handler, mayGoOn)
		due.add(err)
		next := place.row.next
		if next == nil {
			return
		}
		// A commit may have succeeded although its response was lost.
		if err != nil || !mayGoOn() {
			w.settle("release", next, nil)
			return
		}
		// The first row must not keep all later ones in memory.
		place.row.next = nil
		place.goOnWith(next)
	}
}

func (w *InboxWorker) takeNext(ctx context.Context, tx session, row *claimedRow) error {
	// A claim must not decide from an old snapshot.
	if w.options.Dialect != PostgreSQL || !row.hasAggregate || w.options.Isolation > sql.LevelReadCommitted {
		return nil
	}
	given := parameters{"source": w.options.Source, "aggregate": row.AggregateID, "lease_ms": w.options.Lease.Milliseconds()}
	rows, err := query(ctx, tx, w.statements["next"][0], given, time.Now())
	if len(rows) > 0 {
		row.next = rows[0]
	}
	return err
}
