// Package queuebox handles the messages that QueueBox received, each exactly once, and publishes through its outbox.
package queuebox

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// Handler handles one message. Write with tx: the worker commits it together with the mark that the message is done, and rolls it
// back when the handler returns an error. ctx ends when the worker stops or loses the message, and after HandlerTimeout.
type Handler func(ctx context.Context, message Message, tx *sql.Tx) error

// DeadLetter wraps the error of a handler that gives up on its message at once.
func DeadLetter(err error) error { return deadLetter{err} }

type deadLetter struct{ error }

func (d deadLetter) Unwrap() error { return d.error }

var (
	errLost = errors.New("another worker has taken over the message; nothing of this attempt was saved")
	// A pool that the worker cannot look into, such as that of stdlib.OpenDBFromPool, may be too small.
	errNotRenewed = errors.New("the lease of the message was not renewed in time: " +
		"check that the database responds, and that the pool has more connections than MaxConcurrency")
	errStopped = errors.New("the worker stops")
)

const (
	maxPause = 30 * time.Second
	// recheckPause is the pause of a worker that may not claim at the moment.
	recheckPause  = 100 * time.Millisecond
	maxRetryDelay = 10 * time.Minute
	// backlogBatches is the number of full batches in a row after which a worker tries take.sql. clients/sql/README.md has the rule.
	backlogBatches = 4
)

// InboxWorker handles the messages of one source.
type InboxWorker struct {
	db         database
	options    Options
	statements map[string][]statement
	// current belongs to the latest call of Run, until that returns.
	current    atomic.Pointer[activity]
	cannotName atomic.Bool
	// avoidsSnapshot is set once handlers on PostgreSQL are known to need a transaction in which no query has run.
	avoidsSnapshot atomic.Bool
	probes         atomic.Int64
	uuids          atomic.Pointer[uuidLayout]
	connections    connections
	conflicts      conflicts
	isClosingIdle  atomic.Bool
}

// NewInboxWorker checks the options. The driver of db is yours to choose.
func NewInboxWorker(db *sql.DB, options Options) (*InboxWorker, error) {
	return newWorker(sqlDatabase{sqlSession{db}, db, options.Dialect}, db.Stats().MaxOpenConnections, options)
}

func newWorker(db database, connections int, options Options) (*InboxWorker, error) {
	options, err := options.resolve(connections)
	if err != nil {
		return nil, err
	}
	statements, err := readStatements(options.Dialect, options.Schema)
	if err != nil {
		return nil, err
	}
	return &InboxWorker{db: db, options: options, statements: statements}, nil
}

// anyHandler is a handler of either driver.
type anyHandler func(ctx context.Context, message Message, tx transaction) error

// Run handles messages until ctx ends and the running attempts have ended, at the latest after ShutdownGrace. It then returns nil.
// It panics if another handler is running for the same source and pool.
func (w *InboxWorker) Run(ctx context.Context, handler Handler) error {
	w.withoutRival(handler, func() { w.run(ctx, handler.adapt, nil) })
	return nil
}

func (h Handler) adapt(ctx context.Context, message Message, tx transaction) error {
	return h(ctx, message, tx.(sqlTransaction).tx)
}

// With a tally, run ends as soon as nothing is due.
func (w *InboxWorker) run(ctx context.Context, handler anyHandler, due *tally) {
	// Handlers go on when ctx ends, until the grace is over.
	handlers, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	ended := make(chan struct{}, w.options.MaxConcurrency)
	running, failures := 0, 0
	activity := newActivity(w.options)
	defer activity.awaitAbandoned()
	if due == nil {
		w.current.Store(activity)
		defer w.current.CompareAndSwap(activity, nil)
	}
	go w.watch(handlers, activity)
	var quiet quietPeriod
	var pace pace
	fullBatches := 0
	var hasRoom atomic.Bool
	mayGoOn := func() bool { return hasRoom.Load() && ctx.Err() == nil }
	arrived := make(chan struct{}, 1)
	if due == nil && w.options.Dialect == PostgreSQL && !w.options.NoListen {
		go w.keepListening(ctx, arrived)
	}

	for ctx.Err() == nil {
		for len(ended) > 0 {
			<-ended
			running--
		}
		pause := vary(w.options.PollInterval, 0.1)
		var rows []*claimedRow
		mayClaim := activity.mayClaim()
		if !mayClaim {
			pause = min(pause, recheckPause)
		} else if free := quiet.limit(w.options.MaxConcurrency) - running; free > 0 {
			var err error
			file := "claim"
			if w.options.Dialect == PostgreSQL && fullBatches >= backlogBatches {
				file = "take"
			}
			rows, err = w.claim(handlers, file, free)
			fullBatches++
			if len(rows) < free {
				fullBatches = 0
			}
			if file == "take" && err == nil && len(rows) == 0 {
				continue
			}
			activity.setReadError(err)
			if err != nil && due != nil {
				due.add(fmt.Errorf("queuebox: cannot read the inbox: %w", err))
				break
			} else if err != nil {
				pause = min(w.options.PollInterval<<min(failures, 5), maxPause)
				failures++
				w.options.Logger.Error("cannot read the inbox", "source", w.options.Source, "next_try", pause, "error", describe(err))
			} else {
				failures = 0
				quiet.hasSuspect = false
			}
			if len(rows) == 0 {
				if due != nil && running == 0 {
					break
				}
				pace.foundNothing(running, pause)
			}
		}
		for _, row := range w.admit(ctx, rows, activity, &quiet) {
			place := activity.take(row)
			running++
			go func() {
				defer func() { ended <- struct{}{} }()
				defer place.free()
				w.handleInTurn(handlers, place, handler, mayGoOn, due)
			}()
		}
		limit := quiet.limit(w.options.MaxConcurrency)
		hasRoom.Store(mayClaim && running < limit)
		// With these messages in work, the next claim sees past the rest of their aggregates.
		if len(rows) > 0 && running < limit {
			if pause = pace.pause(running); pause == 0 {
				continue
			}
		}
		wake := arrived
		if failures > 0 {
			wake = nil
		}
		select {
		case <-ctx.Done():
		case <-wake:
		case <-ended:
			running--
		case <-time.After(quiet.shorten(pause)):
		}
	}

	grace := time.AfterFunc(w.options.ShutdownGrace, func() { cancel(errStopped) })
	defer grace.Stop()
	for ; running > 0; running-- {
		<-ended
	}
}

func (w *InboxWorker) claim(ctx context.Context, file string, count int) ([]*claimedRow, error) {
	ctx, cancel := w.within(ctx, w.options.Lease)
	defer cancel()
	given := parameters{
		"source": w.options.Source, "batch": count, "lease_ms": w.options.Lease.Milliseconds(), "cand_limit": min(max(3*count, 50), 500),
	}
	claim, claimed := w.statements[file], time.Now()
	if w.options.Dialect == SQLServer {
		return w.claimOnSQLServer(ctx, given, claimed)
	}
	if len(claim) == 1 {
		var rows []*claimedRow
		err := w.alone(ctx, func(on session) (err error) {
			rows, err = query(ctx, on, claim[0], given, claimed)
			return err
		})
		if err != nil {
			return nil, err
		}
		return rows, nil
	}
	tx, name, err := w.beginNamed(ctx, sql.LevelDefault, &claimedRow{})
	if err != nil {
		return nil, err
	}
	defer tx.close(ctx, name.remove)
	last := len(claim) - 1
	for _, statement := range claim[:last] {
		if _, err := tx.exec(ctx, statement.withLiterals(given)); err != nil {
			return nil, err
		}
	}
	rows, err := query(ctx, tx, claim[last], given, claimed)
	if err != nil {
		return nil, err
	}
	if err := tx.commit(ctx); err != nil {
		return nil, err
	}
	return rows, nil
}

func query(ctx context.Context, on session, claim statement, given parameters, claimed time.Time) ([]*claimedRow, error) {
	var all []*claimedRow
	err := on.query(ctx, func(from scanner) error {
		row, err := scanRow(from)
		row.claimed = claimed
		all = append(all, row)
		return err
	}, claim.text, claim.arguments(given)...)
	if err != nil {
		return nil, err
	}
	return all, nil
}

// fail is also right when the response to a commit was lost: the statements change nothing once the message is processed.
func (w *InboxWorker) fail(row *claimedRow, err error) {
	reason := redact("handler: " + describe(err))
	attempt := row.Attempt + 1
	log := w.options.Logger.With("source", w.options.Source, "message", row.ID, "attempt", attempt, "error", reason)
	if errors.As(err, new(deadLetter)) || attempt >= w.options.MaxAttempts {
		log.Error("message failed, it is a dead letter now")
		w.settle("dead", row, parameters{"error": reason})
		return
	}
	delay := vary(min(time.Second<<min(row.Attempt, 30), maxRetryDelay), 0.2)
	log.Warn("message failed", "next_attempt", delay)
	next := "retry"
	if (w.options.KeepOrder == true || w.options.WaitForDeadLetters) && row.hasAggregate {
		next = "hold"
	}
	w.settle(next, row, parameters{"error": reason, "delay_ms": delay.Milliseconds()})
}

// settle writes the outcome of a message in a transaction of its own.
func (w *InboxWorker) settle(name string, row *claimedRow, more parameters) {
	if name == "dead" && w.options.WaitForDeadLetters {
		name = "block"
	}
	ctx, cancel := w.within(context.Background(), w.options.Lease)
	defer cancel()
	err := w.alone(ctx, func(on session) error { return w.change(ctx, on, name, row, more) })
	if errors.Is(err, errLost) {
		w.settle("forfeit", row, nil)
	} else if err != nil {
		w.options.Logger.Error("cannot write the state of a message, it is free again when its lease ends",
			"source", w.options.Source, "message", row.ID, "error", describe(err))
	}
}

// change runs a statement for a claimed message. It returns errLost when the message is not the worker's any more.
func (w *InboxWorker) change(ctx context.Context, on session, name string, row *claimedRow, more parameters) error {
	given := parameters{"id": row.ID, "token": row.token, "lease_ms": w.options.Lease.Milliseconds(), "crashes": row.crashes}
	for parameter, value := range more {
		given[parameter] = value
	}
	run := func(name string) error {
		statement := w.statements[name][0]
		changed, err := update(ctx, w.options.Dialect, on, statement, given)
		if err == nil && changed == 0 && name != "forfeit" {
			return errLost
		}
		return err
	}
	if err := run(name); !errors.Is(err, errLost) || w.options.Dialect == SQLite {
		return err
	}
	// The lease may only have ended, without another worker taking over.
	if err := run("regain"); err != nil {
		return err
	}
	return run(name)
}

// vary keeps workers from doing things all at the same time.
func vary(d time.Duration, share float64) time.Duration {
	return time.Duration(float64(d) * (1 - share + 2*share*rand.Float64()))
}
