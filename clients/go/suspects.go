package queuebox

// A message that was running in several crashes is a suspect: it may end this process too. Two suspects never run together, so only
// the guilty one becomes a dead letter. A suspect also runs without other messages, but only during a short quiet period.

import (
	"context"
	"fmt"
	"time"
)

const (
	quietTime     = 3 * time.Second
	quietInterval = 30 * time.Second
	suspectDelay  = time.Second
)

func (row *claimedRow) isSuspect(maxCrashes int) bool {
	return row.crashes >= 2 || row.crashes > 0 && row.crashes == maxCrashes-1
}

type quietPeriod struct {
	begun time.Time
	// hasSuspect says whether the last claim has found a suspect.
	hasSuspect bool
}

// request begins a quiet period unless there was one recently, and says whether one is going on.
func (q *quietPeriod) request() bool {
	if time.Since(q.begun) >= quietInterval {
		q.begun = time.Now()
	}
	q.hasSuspect = true
	return q.isOn()
}

func (q *quietPeriod) isOn() bool { return q.hasSuspect && time.Since(q.begun) < quietTime }

func (q *quietPeriod) limit(places int) int {
	if q.isOn() {
		return 1
	}
	return places
}

// shorten ends a pause with the quiet period.
func (q *quietPeriod) shorten(pause time.Duration) time.Duration {
	if q.isOn() {
		return min(pause, quietTime-time.Since(q.begun))
	}
	return pause
}

// admit returns the claimed messages that may start. It first writes the outcome of the others, which a crash then cannot hit.
func (w *InboxWorker) admit(ctx context.Context, rows []*claimedRow, activity *activity, quiet *quietPeriod) (admitted []*claimedRow) {
	running, hasSuspect := activity.running()
	for _, row := range rows {
		switch {
		case row.crashes >= w.options.MaxCrashes:
			w.giveUp(row, fmt.Sprintf("crashes: its worker ended without an outcome %d times in a row; see why, then replay it", row.crashes))
		case row.crashes > 0 && row.Attempt >= w.options.MaxAttempts:
			w.giveUp(row, "handler: lost its lease in its last attempt")
		case ctx.Err() != nil:
			w.settle("release", row, nil)
		case !row.isSuspect(w.options.MaxCrashes):
			admitted = append(admitted, row)
		case hasSuspect:
			w.settle("postpone", row, parameters{"delay_ms": suspectDelay.Milliseconds()})
		case quiet.request() && running+len(rows) > 1:
			w.settle("release", row, nil)
		default:
			hasSuspect = true
			admitted = append(admitted, row)
		}
	}
	return admitted
}

func (w *InboxWorker) giveUp(row *claimedRow, reason string) {
	w.options.Logger.Error("message is a dead letter now", "source", w.options.Source, "message", row.ID, "error", reason)
	w.settle("dead", row, parameters{"error": reason})
}
