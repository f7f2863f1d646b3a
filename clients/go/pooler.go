package queuebox

// Behind a pooler, the next transaction may run in a session that lacks a prepared statement, or has it already.

import (
	"context"
	"reflect"
)

// unnamed runs statements without preparing them by name.
type unnamed struct {
	on session
	// mode is pgx.QueryExecModeExec, which pgx takes in front of the arguments.
	mode any
}

func (u unnamed) exec(ctx context.Context, text string, arguments ...any) (int64, error) {
	return u.on.exec(ctx, text, append([]any{u.mode}, arguments...)...)
}

func (u unnamed) query(ctx context.Context, each func(scanner) error, text string, arguments ...any) error {
	return u.on.query(ctx, each, text, append([]any{u.mode}, arguments...)...)
}

// own returns the session for the worker's own statements.
func (w *InboxWorker) own(on session) session {
	if mode := w.connections.pooledMode.Load(); mode != nil {
		return unnamed{on, mode}
	}
	return on
}

// describePgx returns pgx.QueryExecModeExec, and the process id that the server or a pooler has announced.
// The mode is nil unless the driver's connection leads to a *pgx.Conn.
func describePgx(driver any) (mode any, pid uint32) {
	// Another driver lacks these methods, or has others of the same names.
	defer func() {
		if recover() != nil {
			mode = nil
		}
	}()
	const queryExecModeExec = 4
	conn := get(reflect.ValueOf(driver).MethodByName("Conn"))
	modeType := get(conn.MethodByName("Config")).Elem().FieldByName("DefaultQueryExecMode").Type()
	pid = get(conn.MethodByName("PgConn")).Interface().(interface{ PID() uint32 }).PID()
	return reflect.ValueOf(queryExecModeExec).Convert(modeType).Interface(), pid
}

// adviseOnPooler names the driver's setting, at the first error that it would have prevented.
func (w *InboxWorker) adviseOnPooler(err error) {
	const missing, duplicate = "26000", "42P05"
	if state := sqlState(err); state == missing || state == duplicate {
		w.connections.advice.Do(func() {
			w.options.Logger.Warn("a prepared statement is missing or exists already, as happens behind a pooler: "+
				"add default_query_exec_mode=exec to the connection string", "source", w.options.Source)
		})
	}
}
