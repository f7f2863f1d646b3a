package tests

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	queuebox "github.com/alternayte/queuebox/clients/go"
)

func TestContract30TablesAreCreatedFilledListedAndEmptied(t *testing.T) {
	t.Parallel()
	messages := []queuebox.OutboxMessage{
		{Topic: "paid", Key: "7", Payload: json.RawMessage(`{"aa":9007199254740993,"b":"🐘"}`), Headers: map[string]string{"c": "d"}},
		{Topic: "binary", PayloadBytes: []byte{0, 255}, ContentType: "avro/binary"},
		{Topic: "gone", Tombstone: true},
	}
	received := queuebox.Message{
		Source: "orders", Payload: []byte("7"), IdempotencyKey: "k", AggregateID: "a", EventType: "e", Headers: map[string]string{"h": "i"},
	}
	for _, dialect := range []queuebox.Dialect{queuebox.PostgreSQL, queuebox.MySQL, queuebox.SQLite} {
		t.Run(string(dialect), func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			d, ctx := open(t, dialect), t.Context()
			d.exec("DROP TABLE inbox; DROP TABLE outbox")
			tables := queuebox.TestTables{DB: d.DB, Dialect: dialect}
			if dialect != queuebox.SQLite {
				tables.Schema = fmt.Sprint("Test-", time.Now().UnixNano())
			}
			worker, err := queuebox.NewInboxWorker(d.DB, queuebox.Options{Source: "orders", Dialect: dialect, Schema: tables.Schema})
			check(err)
			for range 2 {
				check(tables.Create(ctx))
				check(tables.Clear(ctx))
				check(tables.Receive(ctx, received))
				_, err := worker.HandleDue(ctx, func(ctx context.Context, got queuebox.Message, tx *sql.Tx) error {
					got.ID, got.CreatedAt = "", time.Time{}
					equal(t, "received", got, received)
					for _, message := range messages {
						message.Dialect, message.Schema = dialect, tables.Schema
						if _, err := queuebox.Publish(ctx, tx, message); err != nil {
							return err
						}
					}
					return nil
				})
				check(err)
				published, err := tables.Published(ctx)
				check(err)
				equal(t, "published", published, messages)
			}
		})
	}
}
