package queuebox

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"
)

// Options of an InboxWorker. Only Source is required; a zero value is the default.
type Options struct {
	// Source is the name of a Source with "consumption: pull".
	Source string
	// Dialect is the kind of the database. Default PostgreSQL.
	Dialect Dialect
	// Schema is the schema of the inbox; on MySQL its database. Default: that of the connection.
	Schema string
	// KeepOrder makes later messages of an aggregate wait while an earlier one waits for its next attempt.
	// It takes true or false. Default true, which a bool could not tell from false.
	KeepOrder any
	// MaxConcurrency is the number of messages handled at a time. Each uses one connection, and the worker one more. Default 1.
	MaxConcurrency int
	// MaxAttempts is the number of failed attempts until a message becomes a dead letter. Default 15, which takes an hour.
	MaxAttempts int
	// MaxCrashes is how often a message may end the process that handles it, until it becomes a dead letter. Default 5.
	MaxCrashes int
	// PollInterval is the pause between two looks into an empty inbox. Default 1 second.
	PollInterval time.Duration
	// Lease is the time until the messages of a crashed worker go to another one. Default 30 seconds.
	Lease time.Duration
	// ShutdownGrace is the time that running handlers have when the worker stops. Default 20 seconds; a negative value is none.
	ShutdownGrace time.Duration
	// HandlerTimeout is the time after which a handler is cancelled and its attempt has failed. Default: no limit.
	HandlerTimeout time.Duration
	// Tracer sees each attempt begin and end. Default: none.
	Tracer Tracer
	// Logger gets every failure, without secrets. Default slog.Default().
	Logger *slog.Logger
	// WaitForDeadLetters is like KeepOrder, and later messages also wait for a dead letter, until you replay or discard it.
	WaitForDeadLetters bool
	// NoListen does without the connection outside of the pool on which PostgreSQL wakes a worker that uses pgx.
	NoListen bool
	// Isolation is the level of a handler's transaction: sql.LevelReadCommitted, sql.LevelRepeatableRead or sql.LevelSerializable.
	// Default: that of the connection on PostgreSQL, else read committed. SQLite is always serializable.
	Isolation sql.IsolationLevel
}

var levelNames = map[sql.IsolationLevel]string{
	sql.LevelDefault:        "",
	sql.LevelReadCommitted:  "read committed",
	sql.LevelRepeatableRead: "repeatable read",
	sql.LevelSerializable:   "serializable",
}

func (o Options) resolve(connections int) (Options, error) {
	if strings.TrimSpace(o.Source) == "" {
		return o, errors.New("queuebox: Source: required")
	}
	o.Dialect = cmp.Or(o.Dialect, PostgreSQL)
	if o.KeepOrder == nil {
		o.KeepOrder = true
	}
	o.MaxConcurrency = cmp.Or(o.MaxConcurrency, 1)
	o.MaxAttempts = cmp.Or(o.MaxAttempts, 15)
	o.MaxCrashes = cmp.Or(o.MaxCrashes, 5)
	o.PollInterval = cmp.Or(o.PollInterval, time.Second)
	o.Lease = cmp.Or(o.Lease, 30*time.Second)
	o.ShutdownGrace = cmp.Or(o.ShutdownGrace, 20*time.Second)
	o.Logger = cmp.Or(o.Logger, slog.Default())

	if err := o.Dialect.check(); err != nil {
		return o, err
	}
	if _, ok := o.KeepOrder.(bool); !ok {
		return o, fmt.Errorf("queuebox: KeepOrder: invalid value of type %T: must be true or false", o.KeepOrder)
	}
	if _, ok := levelNames[o.Isolation]; !ok {
		return o, fmt.Errorf("queuebox: Isolation: unsupported value %q: must be read committed, repeatable read or serializable", o.Isolation)
	}
	if o.Dialect == SQLite && o.MaxConcurrency > 1 {
		return o, errors.New("queuebox: MaxConcurrency: must be 1 on SQLite, which has one writer at a time")
	}
	if connections > 0 && o.MaxConcurrency >= connections {
		return o, fmt.Errorf("queuebox: MaxConcurrency: must be less than the %d connections of the pool", connections)
	}
	for _, option := range []struct {
		name  string
		value int
	}{{"MaxConcurrency", o.MaxConcurrency}, {"MaxAttempts", o.MaxAttempts}, {"MaxCrashes", o.MaxCrashes}} {
		if option.value < 1 {
			return o, fmt.Errorf("queuebox: %s: invalid value %d: must be at least 1", option.name, option.value)
		}
	}
	if o.PollInterval < time.Millisecond {
		return o, fmt.Errorf("queuebox: PollInterval: invalid value %s: must be at least 1ms", o.PollInterval)
	}
	if o.Lease < 100*time.Millisecond {
		return o, fmt.Errorf("queuebox: Lease: invalid value %s: must be at least 100ms", o.Lease)
	}
	if o.HandlerTimeout != 0 && o.HandlerTimeout < time.Millisecond {
		return o, fmt.Errorf("queuebox: HandlerTimeout: invalid value %s: must be at least 1ms", o.HandlerTimeout)
	}
	return o, nil
}
