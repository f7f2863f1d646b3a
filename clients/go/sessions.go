package queuebox

// On PostgreSQL and MySQL, each transaction of a worker has a name by which another connection can end its session. A session that
// waits for a lock doesn't notice a closed socket, and that of a lost node keeps its locks for hours.

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// sessionName has the statements for a named transaction. They are empty where the database needs or has none.
type sessionName struct {
	// kill ends the session from another connection.
	kill string
	// remove takes the name off the connection after its transaction.
	remove string
}

// beginNamed begins the transaction of a handler, or without id and token that of a claim.
func (w *InboxWorker) beginNamed(ctx context.Context, id, token string) (transaction, sessionName, error) {
	var name sessionName
	tx, err := w.db.begin(ctx)
	if err != nil {
		return nil, name, err
	}
	switch w.options.Dialect {
	case PostgreSQL:
		named := fmt.Sprintf("application_name = 'queuebox %s %.8s'", id, token)
		name.kill = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE " + named
		err = tx.execAll(ctx, postgresMark, "SET LOCAL "+named)
	case MySQL:
		name, err = w.nameOnMySQL(ctx, tx, token)
	}
	if err != nil {
		tx.close(ctx, "")
	}
	return tx, name, err
}

func (w *InboxWorker) nameOnMySQL(ctx context.Context, tx transaction, token string) (sessionName, error) {
	given := parameters{"source": w.options.Source, "token": token}
	_, refusal := tx.exec(ctx, w.statements["name"][0].withLiterals(given))
	if refusal == nil {
		return sessionName{"KILL IS_USED_LOCK('queuebox " + token + "')", w.statements["unname"][0].withLiterals(given)}, nil
	}
	// Galera has no named locks.
	var id uint64
	if err := tx.query(ctx, func(row scanner) error { return row.Scan(&id) }, "SELECT CONNECTION_ID()"); err != nil {
		return sessionName{}, refusal
	}
	w.cannotName.Do(func() {
		w.options.Logger.Warn("cannot name a transaction, so its locks stay if this node is lost",
			"source", w.options.Source, "error", describe(refusal))
	})
	return sessionName{kill: fmt.Sprint("KILL ", id)}, nil
}

// kill ends the session of an aborted attempt.
func (w *InboxWorker) kill(statement string) {
	if statement == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), w.options.Lease)
	defer cancel()
	if _, err := w.db.exec(ctx, statement); err != nil && !hasEndedAlready(err) {
		w.options.Logger.Warn("cannot cancel the query of a handler", "source", w.options.Source, "error", describe(err))
	}
}

func hasEndedAlready(err error) bool { return strings.Contains(err.Error(), "Error 1094") }

// evict ends the sessions of lost workers.
func (w *InboxWorker) evict(ctx context.Context) error {
	if w.statements["evict"] == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, w.options.Lease)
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
	err = w.db.query(ctx, func(row scanner) error {
		var session string
		err := row.Scan(&session)
		sessions = append(sessions, session)
		return err
	}, evict.text, evict.arguments(parameters{"source": w.options.Source, "lease_ms": w.options.Lease.Milliseconds()})...)
	return sessions, err
}
