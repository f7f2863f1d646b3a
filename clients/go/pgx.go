package queuebox

// The types of pgx are type parameters here, which the compiler infers. So this module does not depend on pgx.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
)

type pgxTag interface{ RowsAffected() int64 }

type pgxRows interface {
	Next() bool
	Scan(targets ...any) error
	Err() error
	Close()
}

type pgxQuerier[Tag pgxTag, Rows pgxRows] interface {
	Exec(ctx context.Context, text string, arguments ...any) (Tag, error)
	Query(ctx context.Context, text string, arguments ...any) (Rows, error)
}

type pgxTx[Tag pgxTag, Rows pgxRows] interface {
	pgxQuerier[Tag, Rows]
	Commit(ctx context.Context) error
	Rollback(ctx context.Context) error
}

type pgxPool[Tx pgxTx[Tag, Rows], Tag pgxTag, Rows pgxRows, Stat interface{ MaxConns() int32 }] interface {
	pgxQuerier[Tag, Rows]
	Begin(ctx context.Context) (Tx, error)
	Stat() Stat
}

// FromPgx lets Publish write to a pgx.Tx.
func FromPgx[Tag pgxTag, Rows pgxRows](tx pgxTx[Tag, Rows]) Execer {
	return pgxSession[Tag, Rows]{tx}
}

// PgxWorker is an InboxWorker whose handlers get a pgx.Tx.
type PgxWorker[Tx any] struct {
	worker *InboxWorker
	unwrap func(transaction) Tx
}

// NewPgxWorker checks the options. It takes a *pgxpool.Pool.
func NewPgxWorker[Tx pgxTx[Tag, Rows], Tag pgxTag, Rows pgxRows, Stat interface{ MaxConns() int32 }](
	pool pgxPool[Tx, Tag, Rows, Stat], options Options,
) (*PgxWorker[Tx], error) {
	if options.Dialect != "" && options.Dialect != PostgreSQL {
		return nil, errors.New("queuebox: Dialect: must be PostgreSQL with pgx")
	}
	db := pgxDatabase[Tx, Tag, Rows]{pgxSession[Tag, Rows]{pool}, pool.Begin, pool}
	worker, err := newWorker(db, int(pool.Stat().MaxConns()), options)
	if err != nil {
		return nil, err
	}
	return &PgxWorker[Tx]{worker, func(tx transaction) Tx { return tx.(pgxTransaction[Tx, Tag, Rows]).tx }}, nil
}

// Run is InboxWorker.Run for a handler that takes a pgx.Tx.
func (w *PgxWorker[Tx]) Run(ctx context.Context, handler func(ctx context.Context, message Message, tx Tx) error) error {
	w.worker.withoutRival(handler, func() { w.worker.run(ctx, w.adapt(handler), nil) })
	return nil
}

func (w *PgxWorker[Tx]) adapt(handler func(context.Context, Message, Tx) error) anyHandler {
	return func(ctx context.Context, message Message, tx transaction) error {
		return handler(ctx, message, w.unwrap(tx))
	}
}

type pgxSession[Tag pgxTag, Rows pgxRows] struct{ on pgxQuerier[Tag, Rows] }

func (s pgxSession[Tag, Rows]) ExecContext(ctx context.Context, text string, arguments ...any) (sql.Result, error) {
	changed, err := s.exec(ctx, text, arguments...)
	return driver.RowsAffected(changed), err
}

func (s pgxSession[Tag, Rows]) exec(ctx context.Context, text string, arguments ...any) (int64, error) {
	tag, err := s.on.Exec(ctx, text, arguments...)
	if err != nil {
		return 0, err
	}
	return tag.RowsAffected(), nil
}

func (s pgxSession[Tag, Rows]) query(ctx context.Context, each func(scanner) error, text string, arguments ...any) error {
	rows, err := s.on.Query(ctx, text, arguments...)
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

type pgxDatabase[Tx pgxTx[Tag, Rows], Tag pgxTag, Rows pgxRows] struct {
	pgxSession[Tag, Rows]
	beginTx func(context.Context) (Tx, error)
	pool    any
}

func (d pgxDatabase[Tx, Tag, Rows]) begin(ctx context.Context, level sql.IsolationLevel) (transaction, error) {
	pool := reflect.ValueOf(d.pool)
	if pool.Type().String() != "*pgxpool.Pool" {
		// An application's wrapper may do more in its Begin.
		tx, err := d.beginTx(ctx)
		if err == nil && level != sql.LevelDefault {
			if _, err = tx.Exec(ctx, "SET TRANSACTION ISOLATION LEVEL "+levelNames[level]); err != nil {
				_ = tx.Rollback(ctx)
				return nil, fmt.Errorf("cannot apply Isolation after the Begin of the pool: choose the same level there: %w", err)
			}
		}
		return pgxTransaction[Tx, Tag, Rows]{pgxSession[Tag, Rows]{tx}, tx, nil}, err
	}
	acquired, err := call(pool.MethodByName("Acquire"), ctx)
	if err != nil {
		return nil, err
	}
	conn := acquired.Interface().(pgxPooled)
	beginTx := acquired.MethodByName("BeginTx")
	options := reflect.New(beginTx.Type().In(1)).Elem()
	options.FieldByName("IsoLevel").SetString(levelNames[level])
	begun, err := call(beginTx, ctx, options.Interface())
	if err != nil {
		conn.Release()
		return nil, err
	}
	tx := begun.Interface().(Tx)
	return pgxTransaction[Tx, Tag, Rows]{pgxSession[Tag, Rows]{tx}, tx, conn}, nil
}

// pgxPooled is a *pgxpool.Conn.
type pgxPooled interface{ Release() }

type pgxTransaction[Tx pgxTx[Tag, Rows], Tag pgxTag, Rows pgxRows] struct {
	pgxSession[Tag, Rows]
	tx Tx
	// conn is nil if the pool is wrapped. Then tx releases the connection.
	conn pgxPooled
}

func (t pgxTransaction[Tx, Tag, Rows]) execAll(ctx context.Context, texts ...string) error {
	_, err := t.exec(ctx, strings.Join(texts, "; "))
	return err
}

func (t pgxTransaction[Tx, Tag, Rows]) withDriver(look func(any)) { look(t.tx) }

func (t pgxTransaction[Tx, Tag, Rows]) commit(ctx context.Context) error { return t.tx.Commit(ctx) }

// When the rollback fails, as it does once ctx has ended, pgx closes the connection and the server rolls back.
func (t pgxTransaction[Tx, Tag, Rows]) close(ctx context.Context, _ string) {
	_ = t.tx.Rollback(ctx)
	if t.conn != nil {
		t.conn.Release()
	}
}

func (t pgxTransaction[Tx, Tag, Rows]) abort(handlerReturned <-chan struct{}, kill func()) {
	if t.conn != nil {
		// Of a connection of pgx, only the socket may be used by two goroutines.
		conn := get(reflect.ValueOf(t.conn).MethodByName("Hijack"))
		socket := get(get(conn.MethodByName("PgConn")).MethodByName("Conn"))
		_ = socket.Interface().(io.Closer).Close()
	}
	kill()
	go func() {
		<-handlerReturned
		_ = t.tx.Rollback(context.Background())
	}()
}
