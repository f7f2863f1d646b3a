package queuebox

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"strings"
)

// beginAttempt begins a handler's transaction. Call release after its end.
//
// When ctx ends, the drivers of other databases cancel their query. That of MySQL only closes its socket, which a session that waits for
// a lock doesn't notice. With a time limit those would add up, so the worker kills the session.
func (w *InboxWorker) beginAttempt(ctx context.Context) (_ transaction, release func(), _ error) {
	pool, ok := w.db.(sqlDatabase)
	if !ok || w.options.Dialect != MySQL || w.options.HandlerTimeout == 0 {
		tx, err := w.db.begin(ctx)
		return tx, func() {}, err
	}
	conn, err := pool.db.Conn(ctx)
	if err != nil {
		return nil, nil, err
	}
	// ctx only limits the begin. Later, database/sql would roll back in a goroutine that may close conn during the call of Raw.
	beginning, cancel := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, cancel)
	var id uint64
	var tx *sql.Tx
	if err = conn.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&id); err == nil {
		tx, err = conn.BeginTx(beginning, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	}
	if !detach() || err != nil {
		cancel()
		conn.Close()
		return nil, nil, cmp.Or(err, ctx.Err())
	}
	killed := make(chan struct{})
	spare := context.AfterFunc(ctx, func() {
		defer close(killed)
		w.kill(id)
	})
	return sqlTransaction{sqlSession{tx}, tx}, func() {
		defer cancel()
		defer conn.Close()
		// A handler can see the end of ctx and return before the kill has started, which spare would then prevent.
		if ctx.Err() != nil || !spare() {
			// This keeps the connection from returning to the pool, where the kill would hit its next user.
			_ = conn.Raw(func(any) error { return driver.ErrBadConn })
			<-killed
		}
	}, nil
}

func (w *InboxWorker) kill(id uint64) {
	ctx, cancel := context.WithTimeout(context.Background(), w.options.Lease)
	defer cancel()
	const hasEnded = "Error 1094"
	if _, err := w.db.exec(ctx, fmt.Sprintf("KILL %d", id)); err != nil && !strings.Contains(err.Error(), hasEnded) {
		w.options.Logger.Warn("cannot cancel the query of a handler", "source", w.options.Source, "error", describe(err))
	}
}
