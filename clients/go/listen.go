package queuebox

// PostgreSQL wakes an idle worker. This module does not depend on pgx, so its methods are found by their names. Whatever fails here
// only costs time, because the worker polls as well.

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"
)

const listenStatement = "LISTEN queuebox_inbox"

var errCannotListen = errors.New("only a direct connection of pgx can listen")

func (w *InboxWorker) keepListening(ctx context.Context, arrived chan<- struct{}) {
	wake := func() {
		select {
		case arrived <- struct{}{}:
		default:
		}
	}
	for {
		err := w.listen(ctx, wake)
		if ctx.Err() != nil || errors.Is(err, errCannotListen) {
			return
		}
		w.options.Logger.Debug("cannot listen, polling goes on", "source", w.options.Source, "error", describe(err))
		select {
		case <-ctx.Done():
			return
		case <-time.After(maxPause):
		}
	}
}

func (w *InboxWorker) listen(ctx context.Context, wake func()) (err error) {
	// Another driver lacks these methods, or has others of the same names.
	defer func() {
		if recover() != nil {
			err = errCannotListen
		}
	}()
	starting, end := w.within(ctx, w.options.Lease)
	defer end()
	own, err := w.db.connect(starting)
	if err != nil {
		return err
	}
	defer own.(interface{ Close(context.Context) error }).Close(context.WithoutCancel(ctx))
	conn := reflect.ValueOf(own)

	// Behind a pooler, the notifications would pile up in the connections of other clients. A pooler makes up the process id.
	announced := get(conn.MethodByName("PgConn")).Interface().(interface{ PID() uint32 }).PID()
	direct, err := call(conn.MethodByName("Exec"), starting, fmt.Sprint("SELECT 1 WHERE pg_backend_pid() = ", announced))
	if err != nil {
		return err
	}
	if direct.Interface().(pgxTag).RowsAffected() == 0 {
		return errCannotListen
	}
	if _, err := call(conn.MethodByName("Exec"), starting, listenStatement); err != nil {
		return err
	}
	end()
	wake()
	for {
		if err := w.receive(ctx, conn, wake); err != nil {
			return err
		}
	}
}

// receive passes notifications on for a lease. Then it listens again, because nothing else would show a silent connection.
func (w *InboxWorker) receive(ctx context.Context, conn reflect.Value, wake func()) error {
	waiting, cancel := context.WithTimeout(ctx, w.options.Lease)
	defer cancel()
	for {
		notification, err := call(conn.MethodByName("WaitForNotification"), waiting)
		if err != nil && ctx.Err() == nil && waiting.Err() != nil {
			break
		} else if err != nil {
			return err
		}
		if notification.Elem().FieldByName("Payload").String() == w.options.Source {
			wake()
		}
	}
	ctx, end := w.within(ctx, w.options.Lease)
	defer end()
	_, err := call(conn.MethodByName("Exec"), ctx, listenStatement)
	return err
}

func (d pgxDatabase[Tx, Tag, Rows]) connect(ctx context.Context) (any, error) {
	pooled, err := call(reflect.ValueOf(d.pool).MethodByName("Acquire"), ctx)
	if err != nil {
		return nil, err
	}
	return get(pooled.MethodByName("Hijack")).Interface(), nil
}

// database/sql gives no connection away, so this opens another one with the same connection string.
func (d sqlDatabase) connect(ctx context.Context) (any, error) {
	pooled, err := d.db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	var address string
	err = pooled.Raw(func(conn any) error {
		if inner := reflect.ValueOf(conn).MethodByName("Conn"); inner.IsValid() {
			address = get(get(get(inner).MethodByName("Config")).MethodByName("ConnString")).String()
		}
		return nil
	})
	if err := errors.Join(err, pooled.Close()); err != nil {
		return nil, err
	}
	if address == "" {
		return nil, errCannotListen
	}
	own, err := d.db.Driver().Open(address)
	if err != nil {
		return nil, err
	}
	return get(reflect.ValueOf(own).MethodByName("Conn")).Interface(), nil
}

// call returns the first result of a method, and its error.
func call(method reflect.Value, arguments ...any) (reflect.Value, error) {
	values := make([]reflect.Value, len(arguments))
	for i, argument := range arguments {
		values[i] = reflect.ValueOf(argument)
	}
	results := method.Call(values)
	err, _ := results[len(results)-1].Interface().(error)
	return results[0], err
}

// get calls a method that returns no error.
func get(method reflect.Value, arguments ...any) reflect.Value {
	result, _ := call(method, arguments...)
	return result
}
