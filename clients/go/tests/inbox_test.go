// Package tests has the contract tests of clients/README.md, by their numbers. Those that need worker processes run for all
// languages together, in clients/typescript/test.
package tests

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	queuebox "github.com/alternayte/queuebox/clients/go"
)

func TestEveryDatabase(t *testing.T) {
	tests := map[string]func(*testing.T, *database){
		"1 every field reaches the handler":                                      everyField,
		"2 writes of the handler and the end of the message are one commit":      oneCommit,
		"3 a failed attempt leaves nothing and is repeated later":                failedAttempt,
		"4 the last attempt and DeadLetter make a dead letter":                   deadLetters,
		"6 a message that another worker took over is not completed":             takenOver,
		"8 a stop lets running handlers finish and starts no others":             stopWaits,
		"9 handlers that outlast the grace are cancelled and no attempt counted": stopCancels,
		"11 an idle worker looks into the inbox once per interval":               idle,
		"13 a message is published with the transaction or not at all":           publish,
		"13 bytes and tombstones are published and read":                         publishBytes,
	}
	for name, test := range tests {
		for _, dialect := range []queuebox.Dialect{queuebox.PostgreSQL, queuebox.SQLite, queuebox.MySQL} {
			t.Run(string(dialect)+" "+name, func(t *testing.T) {
				t.Parallel()
				test(t, open(t, dialect))
			})
		}
	}
}

func write(tx *sql.Tx, effect string) error {
	_, err := tx.Exec("INSERT INTO effects VALUES ('" + effect + "')")
	return err
}

func everyField(t *testing.T, d *database) {
	d.exec(`INSERT INTO inbox (source, idempotency_key, aggregate_id, event_type, payload, headers, correlation_id, trace_parent, consumption)
		VALUES ('orders', 'key "1" 🐘 ', 'a', 'created', '{"id": 12345678901234567890}', '{"x-a": "b", "n": 1, "none": null}', 'c', 't', 'pull')`)
	d.receive("")
	var mutex sync.Mutex
	messages := map[string]queuebox.Message{}
	stop := d.start(queuebox.Options{}, func(_ context.Context, message queuebox.Message, _ *sql.Tx) error {
		mutex.Lock()
		defer mutex.Unlock()
		messages[message.IdempotencyKey] = message
		return nil
	})
	d.settled("processed")
	stop()
	full := messages[`key "1" 🐘 `]
	if since := time.Since(full.CreatedAt); since < 0 || since > time.Hour {
		t.Errorf("created %s", full.CreatedAt)
	}
	equal(t, "payload", string(full.Payload), `{"id": 12345678901234567890}`)
	full.CreatedAt, full.Payload = time.Time{}, nil
	equal(t, "message", full, queuebox.Message{
		ID: d.text("SELECT id FROM inbox WHERE aggregate_id = 'a'"), Source: "orders", IdempotencyKey: `key "1" 🐘 `, AggregateID: "a",
		EventType: "created", Headers: map[string]string{"x-a": "b", "n": "1"}, CorrelationID: "c", TraceParent: "t",
	})
	bare := messages["k0"]
	equal(t, "absent fields", []string{bare.AggregateID, bare.EventType, bare.CorrelationID, bare.TraceParent}, []string{"", "", "", ""})
}

func oneCommit(t *testing.T, d *database) {
	d.receive("")
	stop := d.start(queuebox.Options{}, func(_ context.Context, _ queuebox.Message, tx *sql.Tx) error {
		err := write(tx, "done")
		equal(t, "effects before the commit", d.text("SELECT effect FROM effects"), "")
		equal(t, "state before the commit", d.text("SELECT state FROM inbox"), "processing")
		return err
	})
	d.settled("processed")
	stop()
	equal(t, "effects", d.text("SELECT effect FROM effects"), "done")
}

func failedAttempt(t *testing.T, d *database) {
	d.receive("", "")
	stop := d.start(queuebox.Options{}, func(_ context.Context, message queuebox.Message, tx *sql.Tx) error {
		if message.Attempt > 0 {
			return write(tx, message.IdempotencyKey)
		}
		if err := write(tx, "failed"); err != nil {
			return err
		}
		if message.IdempotencyKey == "k1" {
			panic("no \x00 stock 🐘")
		}
		return errors.New("connect: password=hunter2")
	})
	eventually(t, "both fail", func() bool { return d.text("SELECT count(*) FROM inbox WHERE attempt = 1") == "2" })
	reasons := d.text("SELECT last_error FROM inbox ORDER BY idempotency_key")
	if !strings.HasPrefix(reasons, "handler: connect: password=[REDACTED],handler: panic: no \ufffd stock 🐘\n") {
		t.Error(reasons)
	}
	equal(t, "later", d.text("SELECT count(*) FROM inbox WHERE scheduled_at > created_at"), "2")
	d.settled("processed")
	stop()
	equal(t, "effects", d.text("SELECT effect FROM effects ORDER BY effect"), "k0,k1")
}

func deadLetters(t *testing.T, d *database) {
	d.receive("", "")
	var attempts atomic.Int32
	stop := d.start(queuebox.Options{MaxAttempts: 2}, func(_ context.Context, message queuebox.Message, _ *sql.Tx) error {
		if message.IdempotencyKey == "k0" {
			return queuebox.DeadLetter(errors.New("unknown order"))
		}
		attempts.Add(1)
		return errors.New("no stock")
	})
	d.settled("dead")
	stop()
	equal(t, "reasons", d.text("SELECT last_error FROM inbox ORDER BY idempotency_key"), "handler: unknown order,handler: no stock")
	equal(t, "attempts", attempts.Load(), int32(2))
}

func takenOver(t *testing.T, d *database) {
	d.receive("")
	lost := make(chan struct{})
	stop := d.start(queuebox.Options{Lease: 12 * time.Second}, func(ctx context.Context, _ queuebox.Message, tx *sql.Tx) error {
		defer close(lost)
		if err := write(tx, "lost"); err != nil {
			return err
		}
		takeOver := "UPDATE inbox SET claim_token = '22222222-2222-4222-8222-222222222222'"
		if d.dialect == queuebox.SQLite {
			// Nobody else can write now.
			_, err := tx.Exec(takeOver)
			return err
		}
		d.exec(takeOver)
		<-ctx.Done()
		return errors.New("whatever a cancelled handler returns is no failed attempt")
	})
	<-lost
	stop()
	equal(t, "state", d.text("SELECT state FROM inbox WHERE attempt = 0"), "processing")
	equal(t, "effects", d.text("SELECT effect FROM effects"), "")
}

func stopWaits(t *testing.T, d *database) {
	d.receive("", "")
	begun, goOn := make(chan struct{}), make(chan struct{})
	stop := d.start(queuebox.Options{}, func(context.Context, queuebox.Message, *sql.Tx) error {
		close(begun)
		<-goOn
		return nil
	})
	<-begun
	stopped := make(chan struct{})
	go func() {
		stop()
		close(stopped)
	}()
	select {
	case <-stopped:
		t.Error("it did not wait")
	case <-time.After(100 * time.Millisecond):
	}
	close(goOn)
	<-stopped
	equal(t, "states", d.text("SELECT state FROM inbox ORDER BY state"), "pending,processed")
}

func stopCancels(t *testing.T, d *database) {
	d.receive("")
	begun := make(chan struct{})
	stop := d.start(queuebox.Options{ShutdownGrace: -1}, func(ctx context.Context, _ queuebox.Message, tx *sql.Tx) error {
		err := write(tx, "cancelled")
		close(begun)
		<-ctx.Done()
		return err
	})
	<-begun
	stop()
	equal(t, "state", d.text("SELECT state FROM inbox WHERE attempt = 0 AND crashes = 0"), "pending")
	equal(t, "effects", d.text("SELECT effect FROM effects"), "")
}

func publish(t *testing.T, d *database) {
	begin := func() (*sql.Tx, error) { return d.Begin() }
	if d.dialect == queuebox.PostgreSQL {
		// With the permissions of docs/guide/publish.md.
		role := strings.TrimPrefix(d.address, "dbname=")
		d.exec("CREATE ROLE " + role)
		d.exec("GRANT INSERT ON outbox TO " + role)
		d.exec("GRANT USAGE ON SEQUENCE outbox_sequence_seq TO " + role)
		begin = func() (*sql.Tx, error) {
			tx, err := d.Begin()
			if err == nil {
				_, err = tx.Exec("SET LOCAL ROLE " + role)
			}
			return tx, err
		}
	}
	send := func(message queuebox.OutboxMessage, end func(*sql.Tx) error) string {
		tx, err := begin()
		if err != nil {
			t.Fatal(err)
		}
		message.Dialect = d.dialect
		id, err := queuebox.Publish(context.Background(), tx, message)
		if err := errors.Join(err, end(tx)); err != nil {
			t.Fatal(err)
		}
		return id
	}
	send(queuebox.OutboxMessage{Topic: "order.created", Payload: 1}, (*sql.Tx).Rollback)
	equal(t, "after a rollback", d.text("SELECT id FROM outbox"), "")
	first := send(queuebox.OutboxMessage{Topic: "order.created", Payload: "text"}, (*sql.Tx).Commit)
	equal(t, "id", d.text(`SELECT id FROM outbox WHERE "key" IS NULL AND state = 'pending'`), first)
	const id = "11111111-1111-4111-8111-111111111111"
	equal(t, "own id", send(queuebox.OutboxMessage{
		Topic: "order.paid", Payload: map[string]int{"order": 7}, Key: "customer-7 🐘", Headers: map[string]string{"x-tenant": "acme"},
		ScheduledAt: time.Date(2030, 1, 2, 3, 4, 5, 678e6, time.UTC), MaxAttempts: 3, ID: id, TraceParent: "00-1-1-01",
	}, (*sql.Tx).Commit), id)
	equal(t, "columns", d.text(`SELECT id FROM outbox WHERE topic = 'order.paid' AND "key" = 'customer-7 🐘' AND max_attempts = 3
		AND trace_parent = '00-1-1-01' AND scheduled_at = '2030-01-02T03:04:05.678000Z'
		AND CAST(headers AS text) LIKE '%x-tenant%acme%' AND CAST(payload AS text) LIKE '{"order":%7}'`), id)
}

func idle(t *testing.T, d *database) {
	watched := &watchedDriver{driver: d.DB.Driver(), address: d.address}
	db := sql.OpenDB(watched)
	defer db.Close()
	worker, err := queuebox.NewInboxWorker(db, queuebox.Options{Source: "orders", Dialect: d.dialect, PollInterval: 50 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	begun := time.Now()
	go func() {
		eventually(t, "it polls", func() bool { return watched.claims.Load() >= 5 })
		stop()
	}()
	worker.Run(ctx, nil)
	if most := 1 + int32(time.Since(begun)/(45*time.Millisecond)); watched.claims.Load() > most {
		t.Errorf("%d looks, expected at most %d", watched.claims.Load(), most)
	}
}

func TestABadOptionIsAnErrorThatNamesIt(t *testing.T) {
	db := open(t, queuebox.SQLite).DB
	for name, options := range map[string]queuebox.Options{
		"Source: required":          {Source: " "},
		"MaxConcurrency: must be 1": {Source: "orders", Dialect: queuebox.SQLite, MaxConcurrency: 2},
		"Lease: invalid value 1ms":  {Source: "orders", Lease: time.Millisecond},
		"Dialect: unsupported":      {Source: "orders", Dialect: "oracle"},
	} {
		if _, err := queuebox.NewInboxWorker(db, options); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func publishBytes(t *testing.T, d *database) {
	tx, err := d.connect().Begin()
	if err != nil {
		t.Fatal(err)
	}
	write := func(message queuebox.OutboxMessage) error {
		message.Dialect = d.dialect
		_, err := queuebox.Publish(context.Background(), tx, message)
		return err
	}
	payload := []byte{8, 0, 255}
	equal(t, "bytes", write(queuebox.OutboxMessage{Topic: "bytes", PayloadBytes: payload, ContentType: "avro/binary"}), nil)
	equal(t, "tombstone", write(queuebox.OutboxMessage{Topic: "tombstone", Tombstone: true}), nil)
	equal(t, "without a content type", write(queuebox.OutboxMessage{Topic: "t", PayloadBytes: payload}) != nil, true)
	equal(t, "two payloads", write(queuebox.OutboxMessage{Topic: "t", Payload: 1, Tombstone: true}) != nil, true)
	equal(t, "commit", tx.Commit(), nil)
	literal := "X'0800ff'"
	if d.dialect == queuebox.PostgreSQL {
		literal = `'\x0800ff'`
	}
	equal(t, "bytes", d.text("SELECT topic FROM outbox WHERE content_type = 'avro/binary' AND payload_bytes = "+literal), "bytes")
	equal(t, "tombstone", d.text("SELECT topic FROM outbox WHERE content_type = 'tombstone' AND length(payload_bytes) = 0"), "tombstone")

	read := func(stored string) []any {
		bytes, contentType, err := queuebox.Message{Payload: []byte(stored)}.Bytes()
		return []any{bytes, contentType, err != nil}
	}
	equal(t, "received", read(`{"contentType": "avro/binary", "payloadBase64": "CAD/"}`), []any{payload, "avro/binary", false})
	equal(t, "received tombstone", read(`{"contentType": null, "payloadBase64": null}`), []any{[]byte(nil), "", false})
	equal(t, "received JSON", read(`{"order": 7}`), []any{[]byte(nil), "", true})
}
