package main

import (
	"context"
	"database/sql"

	queuebox "github.com/alternayte/queuebox/clients/go"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// consumer is a worker of either driver, with its handler.
type consumer struct {
	run       func(context.Context) error
	handleDue func(context.Context) (int, error)
	problem   func() error
}

func onSQL(driver, name string, h handler) (consumer, error) {
	db, err := sql.Open(driver, name)
	if err != nil {
		return consumer{}, err
	}
	worker, err := queuebox.NewInboxWorker(db, h.options)
	handle := func(ctx context.Context, message queuebox.Message, tx *sql.Tx) error {
		return h.handle(ctx, message, tx)
	}
	return consumer{
		run:       func(ctx context.Context) error { return worker.Run(ctx, handle) },
		handleDue: func(ctx context.Context) (int, error) { return worker.HandleDue(ctx, handle) },
		problem:   worker.Problem,
	}, err
}

func onPgx(name string, h handler) (consumer, error) {
	pool, err := pgxpool.New(context.Background(), name+" pool_max_conns=20")
	if err != nil {
		return consumer{}, err
	}
	worker, err := queuebox.NewPgxWorker(pool, h.options)
	handle := func(ctx context.Context, message queuebox.Message, tx pgx.Tx) error {
		return h.handle(ctx, message, queuebox.FromPgx(tx))
	}
	return consumer{
		run: func(ctx context.Context) error {
			defer pool.Close()
			return worker.Run(ctx, handle)
		},
		handleDue: func(ctx context.Context) (int, error) { return worker.HandleDue(ctx, handle) },
		problem:   worker.Problem,
	}, err
}
