package queuebox

// On PostgreSQL and MySQL, each transaction of a worker has a name by which another connection can end its session. A session that
// waits for a lock doesn't notice a closed socket, and that of a lost node keeps its locks for hours.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// sessionName has the statements for a named transaction. They are empty where the database needs or has none.
type sessionName struct {
	// kill ends the session from another connection.
	kill          string
	killArguments []any
	// remove takes the name or the isolation level off the connection after its transaction.
	remove string
	// hasSnapshot says that naming was a query, after which PostgreSQL refuses SET TRANSACTION.
	hasSnapshot bool
	// isProbe says that the worker wants to know the isolation level at which the handler succeeds.
	isProbe bool
}

// maxProbes bounds the attempts with which a worker finds out how it may name them. clients/sql/README.md has the rule.
const maxProbes = 10

var errRestart = errors.New("the attempt starts again, because the worker's own statement has failed it")

// beginNamed begins the transaction of a handler, or with an empty row that of a claim.
func (w *InboxWorker) beginNamed(ctx context.Context, level sql.IsolationLevel, row *claimedRow) (transaction, sessionName, error) {
	var name sessionName
	tx, err := w.db.begin(ctx, level)
	if err != nil {
		return nil, name, err
	}
	switch w.options.Dialect {
	case PostgreSQL:
		name, err = w.nameOnPostgreSQL(ctx, tx, row)
	case MySQL:
		name, err = w.nameOnMySQL(ctx, tx, row.token)
	case SQLServer:
		if level > sql.LevelReadCommitted {
			name.remove = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED"
		}
	}
	if err != nil {
		tx.close(ctx, "")
	}
	return tx, name, err
}

func (w *InboxWorker) nameOnPostgreSQL(ctx context.Context, tx transaction, row *claimedRow) (sessionName, error) {
	id, token := row.ID, row.token
	given := parameters{"id": id, "token": token}
	locks, kill := w.statements["name"][0], w.statements["kill"][0]
	name := sessionName{kill: kill.text, killArguments: kill.arguments(given)}
	name.isProbe = w.options.Isolation == sql.LevelDefault && w.probes.Add(1) <= maxProbes
	name.hasSnapshot = !name.isProbe && !w.avoidsSnapshot.Load()
	const setMark = "SET LOCAL queuebox.handler = 'on'"
	if !name.hasSnapshot {
		return name, tx.execAll(ctx, setMark, fmt.Sprintf("SET LOCAL application_name = 'queuebox %s %.8s'", id, token))
	}
	// A prepared query keeps its snapshot, which holds back VACUUM, until the next statement. Without parameters, both share a round trip.
	return name, tx.execAll(ctx, strings.NewReplacer("$1", "'"+id+"'", "$2", "'"+token+"'").Replace(locks.text), setMark)
}

// learn ends the probes. If the handler chooses its level, the worker names its transactions without a query from now on.
func (w *InboxWorker) learn(choosesLevel bool) {
	if choosesLevel && !w.avoidsSnapshot.Swap(true) {
		const cost = "so each attempt gets its own application_name; set the option Isolation instead"
		w.options.Logger.Warn("a handler or its connection may choose the isolation level, "+cost, "source", w.options.Source)
	}
	w.probes.Store(maxProbes)
}

// mentionsSetTransaction looks at an error and at all of its causes.
func mentionsSetTransaction(err error) bool {
	if joined, ok := err.(interface{ Unwrap() []error }); ok && slices.ContainsFunc(joined.Unwrap(), mentionsSetTransaction) {
		return true
	}
	return err != nil && (strings.Contains(fmt.Sprint(err), "SET TRANSACTION") || mentionsSetTransaction(errors.Unwrap(err)))
}

// hidesFailedStatement says whether a statement has failed on PostgreSQL, and the handler's error doesn't show that it was another one
// than SET TRANSACTION. checkError is the error of the worker's next statement.
func hidesFailedStatement(failure, checkError error) bool {
	const refusedLevel, alreadyFailed = "25001", "25P02"
	return sqlState(checkError) == alreadyFailed && slices.Contains([]string{"", refusedLevel, alreadyFailed}, sqlState(failure))
}

func sqlState(err error) string {
	var server interface{ SQLState() string }
	if errors.As(err, &server) {
		return server.SQLState()
	}
	return ""
}

func (w *InboxWorker) nameOnMySQL(ctx context.Context, tx transaction, token string) (sessionName, error) {
	given := parameters{"source": w.options.Source, "token": token}
	_, refusal := tx.exec(ctx, w.statements["name"][0].withLiterals(given))
	if refusal == nil {
		return sessionName{kill: "KILL IS_USED_LOCK('queuebox " + token + "')", remove: w.statements["unname"][0].withLiterals(given)}, nil
	}
	// Galera has no named locks.
	var id uint64
	if err := tx.query(ctx, func(row scanner) error { return row.Scan(&id) }, "SELECT CONNECTION_ID()"); err != nil {
		return sessionName{}, refusal
	}
	if !w.cannotName.Swap(true) {
		w.options.Logger.Warn("cannot name a transaction, so its locks stay if this node is lost",
			"source", w.options.Source, "error", describe(refusal))
	}
	return sessionName{kill: fmt.Sprint("KILL ", id)}, nil
}

// kill ends the session of an aborted attempt.
func (w *InboxWorker) kill(name sessionName) {
	if name.kill == "" {
		return
	}
	ctx, cancel := w.within(context.Background(), w.options.Lease)
	defer cancel()
	if _, err := w.own(w.db).exec(ctx, name.kill, name.killArguments...); err != nil && !hasEndedAlready(err) {
		w.options.Logger.Warn("cannot cancel the query of a handler", "source", w.options.Source, "error", describe(err))
	}
}

func hasEndedAlready(err error) bool { return strings.Contains(err.Error(), "Error 1094") }

// evict ends the sessions of lost workers.
func (w *InboxWorker) evict(ctx context.Context) error {
	if w.statements["evict"] == nil {
		return nil
	}
	ctx, cancel := w.within(ctx, w.options.Lease)
	defer cancel()
	sessions, err := w.lostSessions(ctx)
	if err != nil {
		return err
	}
	for _, session := range sessions {
		if w.options.Dialect == MySQL {
			// Here the statement only lists them, and a session may have woken while it ran.
			again, err := w.lostSessions(ctx)
			if err != nil {
				return err
			}
			if !slices.Contains(again, session) {
				continue
			}
			if _, err := w.db.exec(ctx, "KILL "+session); err != nil && !hasEndedAlready(err) {
				return err
			}
		}
		w.options.Logger.Warn("ended the session of a lost worker", "source", w.options.Source, "session", session)
	}
	return nil
}

func (w *InboxWorker) lostSessions(ctx context.Context) (sessions []string, err error) {
	evict := w.statements["evict"][0]
	arguments := evict.arguments(parameters{"source": w.options.Source, "lease_ms": w.options.Lease.Milliseconds()})
	read := func(row scanner) error {
		var session string
		err := row.Scan(&session)
		sessions = append(sessions, session)
		return err
	}
	err = w.alone(ctx, func(on session) error { return on.query(ctx, read, evict.text, arguments...) })
	return sessions, err
}
