package queuebox

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	// maxAbandoned is the number of abandoned handlers at which a worker stops claiming.
	maxAbandoned = 100
	// returnTime is how long a cancelled handler may take to return before it is reported.
	returnTime = time.Second
	// stuckLeases is the number of leases after which a handler without a time limit probably hangs.
	stuckLeases = 10
)

// activity knows the attempts of a running worker, and the abandoned handlers, which still run after their attempts.
type activity struct {
	options   Options
	returning sync.WaitGroup

	// mutex guards the following fields and those of the places.
	mutex     sync.Mutex
	places    []*place
	abandoned []string
	readError error
}

// place runs one attempt at a time. Only that attempt changes it.
type place struct {
	activity *activity
	row      *claimedRow
	renewed  time.Time
	// ending is when the attempt stopped renewing in order to write its outcome.
	ending time.Time
}

func newActivity(options Options) *activity { return &activity{options: options} }

func (a *activity) locked(work func()) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	work()
}

func (a *activity) take(row *claimedRow) *place {
	taken := &place{activity: a, row: row, renewed: row.claimed}
	a.locked(func() { a.places = append(a.places, taken) })
	return taken
}

func (p *place) goOnWith(row *claimedRow) {
	p.activity.locked(func() {
		p.row = row
		p.renewed = row.claimed
		p.ending = time.Time{}
	})
}

func (p *place) setRenewed(at time.Time) { p.activity.locked(func() { p.renewed = at }) }

func (p *place) beginEnding() { p.activity.locked(func() { p.ending = time.Now() }) }

func (p *place) free() {
	p.activity.locked(func() { p.activity.places = without(p.activity.places, p) })
}

// abandon counts the handler of a message until it has returned.
func (a *activity) abandon(id string, returned <-chan struct{}) {
	a.locked(func() { a.abandoned = append(a.abandoned, id) })
	a.returning.Add(1)
	go func() {
		select {
		case <-returned:
		case <-time.After(returnTime):
			a.options.Logger.Warn("abandoned a handler that ignores its cancellation", "source", a.options.Source, "message", id)
		}
		a.returning.Done()
		<-returned
		a.locked(func() { a.abandoned = without(a.abandoned, id) })
	}()
}

// awaitAbandoned waits until each cancelled handler has returned or was reported.
func (a *activity) awaitAbandoned() { a.returning.Wait() }

func (a *activity) running() (count int, hasSuspect bool) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	return len(a.places), slices.ContainsFunc(a.places, func(p *place) bool { return p.row.isSuspect(a.options.MaxCrashes) })
}

// isOverdue says whether an attempt may still regain a lease that has ended. A claim would take over from this very worker then.
func (a *activity) isOverdue() bool {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	return a.options.Dialect != SQLite && slices.ContainsFunc(a.places, func(p *place) bool {
		return time.Since(p.renewed) > a.options.Lease && (p.ending.IsZero() || time.Since(p.ending) < a.options.Lease)
	})
}

func (a *activity) mayClaim() bool {
	var abandoned int
	a.locked(func() { abandoned = len(a.abandoned) })
	return abandoned < maxAbandoned && !a.isOverdue()
}

func (a *activity) setReadError(err error) {
	if err != nil {
		err = fmt.Errorf("cannot read the inbox: %s", describe(err))
	}
	a.locked(func() { a.readError = err })
}

func (a *activity) problem() error {
	var readError error
	a.locked(func() { readError = a.readError })
	return cmp.Or(readError, a.stall())
}

// stall says which handlers keep the worker from taking messages.
func (a *activity) stall() error {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	if len(a.abandoned) >= maxAbandoned {
		return fmt.Errorf("takes no messages: %d abandoned handlers still run, the oldest for message %s", maxAbandoned, a.abandoned[0])
	}
	isRecent := func(p *place) bool { return time.Since(p.row.claimed) <= stuckLeases*a.options.Lease }
	if a.options.HandlerTimeout != 0 || len(a.places) < a.options.MaxConcurrency || slices.ContainsFunc(a.places, isRecent) {
		return nil
	}
	oldest := slices.MinFunc(a.places, func(p, q *place) int { return p.row.claimed.Compare(q.row.claimed) })
	return fmt.Errorf("takes no messages: all handlers have run for more than %d leases, the oldest for message %s", stuckLeases, oldest.row.ID)
}

// without removes the first occurrence of an item that is in the list.
func without[T comparable](list []T, item T) []T {
	at := slices.Index(list, item)
	return slices.Delete(list, at, at+1)
}
