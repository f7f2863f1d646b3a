package queuebox

// After a fail-over, the old connections may stay open and never respond. So each statement of the worker has a deadline, at which
// its connection is closed. The idle connections are then probably silent too, and each would cost another deadline.

import (
	"context"
	"errors"
	"io"
	"reflect"
	"sync"
	"time"
)

// within limits statements of the worker. Call end afterwards.
func (w *InboxWorker) within(ctx context.Context, limit time.Duration) (limited context.Context, end func()) {
	limited, cancel := context.WithTimeout(ctx, limit)
	return limited, func() {
		isSilent := errors.Is(limited.Err(), context.DeadlineExceeded) && w.options.Dialect != SQLite
		cancel()
		if isSilent && w.isClosingIdle.CompareAndSwap(false, true) {
			go func() {
				defer w.isClosingIdle.Store(false)
				w.db.closeIdle(w.options.Lease / 3)
			}()
		}
	}
}

// inAttempt limits a step of an attempt. On SQLite, which has no connection to lose, it may wait for other writers.
func (w *InboxWorker) inAttempt(ctx context.Context, step func(context.Context) error) error {
	if w.options.Dialect == SQLite {
		return step(ctx)
	}
	ctx, end := w.within(ctx, w.options.Lease)
	defer end()
	return step(ctx)
}

// timed runs the worker's statements in a handler's transaction.
type timed struct {
	worker *InboxWorker
	tx     transaction
}

func (t timed) exec(ctx context.Context, text string, arguments ...any) (changed int64, err error) {
	err = t.worker.inAttempt(ctx, func(ctx context.Context) error {
		changed, err = t.worker.own(t.tx).exec(ctx, text, arguments...)
		return err
	})
	return changed, err
}

func (t timed) query(ctx context.Context, each func(scanner) error, text string, arguments ...any) error {
	return t.worker.inAttempt(ctx, func(ctx context.Context) error { return t.worker.own(t.tx).query(ctx, each, text, arguments...) })
}

// database/sql cannot close its idle connections, so this checks all of them at once.
func (d sqlDatabase) closeIdle(limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	var checked sync.WaitGroup
	idle := d.db.Stats().Idle
	checked.Add(idle)
	for range idle {
		go func() {
			conn, err := d.db.Conn(ctx)
			if err == nil {
				defer conn.Close()
				_ = conn.PingContext(ctx)
			}
			checked.Done()
			// Otherwise one connection that works could get all checks.
			checked.Wait()
		}()
	}
	checked.Wait()
}

func (d pgxDatabase[Tx, Tag, Rows]) closeIdle(time.Duration) {
	pool, canReset := d.pool.(interface{ Reset() })
	stat, knowsIdle := get(reflect.ValueOf(d.pool).MethodByName("Stat")).Interface().(interface{ IdleConns() int32 })
	if canReset && knowsIdle && stat.IdleConns() > 0 {
		pool.Reset()
	}
}

// socketOf returns the socket of a connection of pgx or go-sql-driver/mysql, or nil. Closing it ends a commit or rollback, which
// database/sql gives no context.
func socketOf(driver any) (socket io.Closer) {
	// Another driver lacks these members.
	defer func() { _ = recover() }()
	conn := reflect.ValueOf(driver)
	if inner := conn.MethodByName("Conn"); inner.IsValid() {
		return get(get(get(inner).MethodByName("PgConn")).MethodByName("Conn")).Interface().(io.Closer)
	}
	field := conn.Elem().FieldByName("netConn")
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Interface().(io.Closer)
}
