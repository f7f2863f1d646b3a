package queuebox

// A handler that ends the worker's transaction may have saved its writes without the mark that the message is done, so another attempt
// could repeat them. The worker leaves a mark that only lives as long as the transaction, and looks for it afterwards.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
)

var errEnded = errors.New("ended the worker's transaction, so its writes may be saved; check them before you replay the message")

var (
	// The savepoint is gone on MySQL or SQLite, or pgx knows that its transaction is over.
	saysEnded = regexp.MustCompile(`Error 1305\b|no such savepoint|^tx is closed$`)
	// A deadlock, a lock that was not granted in time, and a row that changed since it was read.
	mysqlConflict = regexp.MustCompile(`Error (1213|1205|1020)\b`)
)

// guard runs work. If the transaction has ended by then, the error is a dead letter that says so. With mayRestart, it is
// errRestart if work hides the error of a statement, which may have been SET TRANSACTION.
func guard(ctx context.Context, dialect Dialect, tx session, mayRestart bool, work func() error) error {
	isOpen, err := mark(ctx, dialect, tx)
	if err != nil {
		return err
	}
	failure := work()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if failure != nil && (rollsBack(dialect, failure) || dialect == MySQL && endsWithConflict(ctx, tx)) {
		return failure
	}
	open, err := isOpen()
	if mayRestart && hidesFailedStatement(failure, err) {
		return errRestart
	}
	if ctx.Err() != nil || err != nil && !errors.Is(err, sql.ErrTxDone) && !saysEnded.MatchString(err.Error()) {
		// The check fails on a lost connection, and on PostgreSQL after a failed statement. Both are ordinary failures.
		if failure != nil {
			return failure
		}
		return errors.Join(err, ctx.Err())
	}
	if open {
		return failure
	}
	if failure != nil {
		return DeadLetter(fmt.Errorf("%w: %w", errEnded, failure))
	}
	return DeadLetter(errEnded)
}

func mark(ctx context.Context, dialect Dialect, tx session) (isOpen func() (bool, error), err error) {
	value := func(query string) (string, error) {
		var text sql.NullString
		err := tx.query(ctx, func(row scanner) error { return row.Scan(&text) }, query)
		return text.String, err
	}
	equals := func(query, marked string) func() (bool, error) {
		return func() (bool, error) {
			found, err := value(query)
			return err == nil && found == marked, err
		}
	}
	switch dialect {
	case PostgreSQL:
		// The mark was set together with the name of the transaction.
		return equals("SELECT current_setting('queuebox.handler', true)", "on"), nil
	case SQLServer:
		const query = "SELECT CURRENT_TRANSACTION_ID()"
		id, err := value(query)
		return equals(query, id), err
	default:
		_, err := tx.exec(ctx, "SAVEPOINT queuebox_handler")
		return func() (bool, error) {
			_, err := tx.exec(ctx, "RELEASE SAVEPOINT queuebox_handler")
			return err == nil, err
		}, err
	}
}

// rollsBack says whether the database itself may have rolled everything back with this error, so that another attempt is safe.
func rollsBack(dialect Dialect, err error) bool {
	var server interface{ SQLErrorNumber() int32 }
	if dialect == SQLServer && errors.As(err, &server) {
		// 266 is the response to a COMMIT or ROLLBACK in a statement.
		return server.SQLErrorNumber() != 266
	}
	return dialect == MySQL && mysqlConflict.MatchString(err.Error())
}

// endsWithConflict asks MySQL for the error of the last statement, since a handler may have replaced it by one of its own.
func endsWithConflict(ctx context.Context, tx session) (found bool) {
	err := tx.query(ctx, func(row scanner) error {
		var level, code, text string
		err := row.Scan(&level, &code, &text)
		found = found || mysqlConflict.MatchString(level+" "+code)
		return err
	}, "SHOW ERRORS")
	return err == nil && found
}
