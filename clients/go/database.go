package queuebox

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"strings"
	"sync"
	"time"
)

// session runs statements, through database/sql or pgx.
type session interface {
	// exec returns the number of changed rows.
	exec(ctx context.Context, text string, arguments ...any) (int64, error)
	// query calls each for every row.
	query(ctx context.Context, each func(scanner) error, text string, arguments ...any) error
}

// update runs a statement and returns the number of rows that it changed.
func update(ctx context.Context, dialect Dialect, on session, change statement, given parameters) (changed int64, err error) {
	if dialect == MySQL {
		return on.exec(ctx, change.withLiterals(given))
	}
	text, arguments := change.text, change.arguments(given)
	if dialect != SQLServer {
		return on.exec(ctx, text, arguments...)
	}
	// The driver's count is 0 under NOCOUNT, and includes the rows of triggers.
	err = on.query(ctx, func(row scanner) error { return row.Scan(&changed) }, text+";\nSELECT @@ROWCOUNT", arguments...)
	return changed, err
}

type scanner interface{ Scan(targets ...any) error }

type database interface {
	session
	begin(ctx context.Context, level sql.IsolationLevel) (transaction, error)
	// connect returns a *pgx.Conn that takes no place in the pool, or errCannotListen.
	connect(ctx context.Context) (any, error)
	// closeIdle closes the pool's idle connections, at least those that don't respond within the limit.
	closeIdle(limit time.Duration)
	// origin returns the application's pool, as a value that can be compared.
	origin() any
}

type transaction interface {
	session
	// execAll runs statements of PostgreSQL that have no parameters, in one round trip if the driver can.
	execAll(ctx context.Context, texts ...string) error
	// withDriver shows the driver's connection of database/sql, or the pgx.Tx.
	withDriver(look func(driver any))
	commit(ctx context.Context) error
	// close rolls back unless there was a commit. The connection returns to the pool only if the statement last is empty or succeeds.
	close(ctx context.Context, last string)
	// abort replaces close while a handler may use the transaction. It calls kill, and the session gets no other work before that.
	abort(handlerReturned <-chan struct{}, kill func())
}

type sqlSession struct {
	on interface {
		Execer
		QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	}
}

func (s sqlSession) exec(ctx context.Context, text string, arguments ...any) (int64, error) {
	result, err := s.on.ExecContext(ctx, text, arguments...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

func (s sqlSession) query(ctx context.Context, each func(scanner) error, text string, arguments ...any) error {
	rows, err := s.on.QueryContext(ctx, text, arguments...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := each(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

type sqlDatabase struct {
	sqlSession
	db      *sql.DB
	dialect Dialect
}

func (d sqlDatabase) begin(ctx context.Context, level sql.IsolationLevel) (transaction, error) {
	// After a restart of the server, each idle connection may be broken.
	for retries := d.db.Stats().Idle; ; retries-- {
		tx, err := d.beginOnce(ctx, level)
		if retries < 0 || !errors.Is(err, driver.ErrBadConn) {
			return tx, err
		}
	}
}

func (d sqlDatabase) beginOnce(ctx context.Context, level sql.IsolationLevel) (transaction, error) {
	switch d.dialect {
	case MySQL, SQLServer:
		// With a snapshot, MariaDB and SQL Server refuse to change a row whose lease was renewed after the transaction began.
		level = cmp.Or(level, sql.LevelReadCommitted)
	case SQLite:
		level = sql.LevelDefault
	}
	conn, err := d.db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	// ctx only limits the begin. Later, database/sql would roll back, and a pooler could give the session away before it is killed.
	lifetime, cancel := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, cancel)
	var socket io.Closer
	if d.dialect != SQLite {
		_ = conn.Raw(func(driver any) error {
			socket = socketOf(driver)
			return nil
		})
	}
	// Only the first of these two counts, so that the socket of a connection that has returned to the pool stays open.
	var ending sync.Once
	cut := func() {
		ending.Do(func() {
			if socket != nil {
				_ = socket.Close()
			}
		})
	}
	release := func() {
		ending.Do(func() {})
		_ = conn.Close()
		cancel()
	}
	tx, err := conn.BeginTx(lifetime, &sql.TxOptions{Isolation: level})
	if !detach() || err != nil {
		release()
		return nil, cmp.Or(err, ctx.Err())
	}
	return sqlTransaction{sqlSession{tx}, tx, conn, d.dialect, release, cancel, cut}, nil
}

type sqlTransaction struct {
	sqlSession
	tx      *sql.Tx
	conn    *sql.Conn
	dialect Dialect
	release func()
	cancel  context.CancelFunc
	// cut closes the socket, unless the connection was released.
	cut func()
}

func (t sqlTransaction) withDriver(look func(any)) {
	_ = t.conn.Raw(func(conn any) error {
		look(conn)
		return nil
	})
}

func (t sqlTransaction) execAll(ctx context.Context, texts ...string) error {
	t.withDriver(func(conn any) {
		// Other drivers prepare every text, which must then be one statement.
		if _, ok := conn.(driver.ExecerContext); ok {
			texts = []string{strings.Join(texts, "; ")}
		}
	})
	for _, text := range texts {
		if _, err := t.tx.ExecContext(ctx, text); err != nil {
			return err
		}
	}
	return nil
}

func (t sqlTransaction) commit(ctx context.Context) error { return t.await(ctx, t.tx.Commit) }

// await runs work that takes no context, and closes the socket if ctx ends first.
func (t sqlTransaction) await(ctx context.Context, work func() error) error {
	err := start(work).wait(ctx)
	if err != nil && ctx.Err() != nil {
		t.cut()
	}
	return err
}

func (t sqlTransaction) close(ctx context.Context, last string) {
	_ = t.await(ctx, func() error {
		defer t.release()
		_ = t.tx.Rollback()
		if last == "" {
			return nil
		}
		if _, err := t.conn.ExecContext(ctx, last); err != nil {
			return t.discard()
		}
		return nil
	})
}

const rollbackTime = 100 * time.Millisecond

func (t sqlTransaction) abort(_ <-chan struct{}, kill func()) {
	// Each of these calls waits for a running query, which only the kill may end. The kill may in turn need this place in the pool.
	closing := start(func() error {
		defer t.release()
		if t.dialect == SQLite {
			return t.tx.Rollback()
		}
		// MySQL kills by number, so a pooler must not get the session back. A pool of pgx would take a closed connection at once.
		if t.dialect == MySQL {
			_ = t.conn.Raw(func(conn any) error { return conn.(driver.Conn).Close() })
		}
		_ = t.tx.Rollback()
		return t.discard()
	})
	if t.dialect == PostgreSQL {
		// This ends a rollback that gets no response.
		defer t.cancel()
		// A rollback that nothing holds up comes first, so that the kill does not meet a session on its way to other work.
		select {
		case <-closing.done:
		case <-time.After(rollbackTime):
		}
	}
	kill()
	select {
	case <-closing.done:
	case <-time.After(returnTime):
		t.cut()
	}
}

// discard keeps the connection from returning to the pool.
func (t sqlTransaction) discard() error {
	return t.conn.Raw(func(any) error { return driver.ErrBadConn })
}
