// The worker program of Go, as clients/typescript/test/processes.ts describes it.
package main

import (
	"bufio"
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"time"

	queuebox "github.com/alternayte/queuebox/clients/go"
	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"
)

type step struct {
	Do, Text string
	Attempt  *int
}

type handler struct {
	options queuebox.Options
	goOn    chan struct{}
}

func main() {
	kind, address := os.Args[1], os.Args[2]
	var given struct {
		queuebox.Options
		PollIntervalMs, LeaseMs, ShutdownGraceMs, HandlerTimeoutMs int64
		Isolation, Framework                                       string
		HandleDue, Trace, Pooled                                   bool
	}
	if err := json.Unmarshal([]byte(os.Args[3]), &given); err != nil {
		log.Fatal(err)
	}
	options := given.Options
	options.Source, options.Dialect = "orders", queuebox.Dialect(kind)
	options.PollInterval = time.Duration(given.PollIntervalMs) * time.Millisecond
	options.Lease = time.Duration(given.LeaseMs) * time.Millisecond
	options.ShutdownGrace = time.Duration(given.ShutdownGraceMs) * time.Millisecond
	options.HandlerTimeout = time.Duration(given.HandlerTimeoutMs) * time.Millisecond
	options.Isolation = map[string]sql.IsolationLevel{
		"read committed": sql.LevelReadCommitted, "repeatable read": sql.LevelRepeatableRead, "serializable": sql.LevelSerializable,
	}[given.Isolation]
	if given.Trace {
		options.Tracer = tracer{}
	}

	driver, name := "pgx", "dbname="+address
	if given.Pooled {
		name += " default_query_exec_mode=simple_protocol"
	}
	switch kind {
	case "sqlite":
		driver, name = "sqlite", "file:"+address+"?_pragma=busy_timeout(5000)"
	case "mysql":
		driver, name = "mysql", "root@unix("+os.Getenv("QUEUEBOX_TEST_MYSQL_SOCKET")+")/"+address
	}
	h := handler{options, make(chan struct{})}
	var worker consumer
	var err error
	if given.Framework == "pgx" {
		worker, err = onPgx(name, h)
	} else {
		worker, err = onSQL(driver, name, h)
	}
	if err != nil {
		log.Fatal(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			switch lines.Text() {
			case "go":
				close(h.goOn)
			case "health":
				log.Print("health: ", cmp.Or(worker.problem(), errors.New("ok")))
			default:
				stop()
			}
		}
	}()
	if given.HandleDue {
		if processed, err := worker.handleDue(ctx); err != nil {
			log.Print("due failed: ", err)
		} else {
			log.Print("due processed: ", processed)
		}
	} else if err := worker.run(ctx); err != nil {
		log.Fatal(err)
	}
}

func (h handler) handle(ctx context.Context, message queuebox.Message, tx queuebox.Execer) error {
	report("begin", message)
	if parent := ctx.Value(tracer{}); parent != nil {
		log.Print("in trace ", parent)
	}
	var payload struct{ Steps []step }
	if err := json.Unmarshal(message.Payload, &payload); err != nil {
		return err
	}
	write := step{Do: "sql", Text: "INSERT INTO effects VALUES ('" + message.IdempotencyKey + "')"}
	if slices.ContainsFunc(payload.Steps, func(s step) bool { return s.Do == "skip" }) {
		write.Do = "skip"
	}
	position := slices.IndexFunc(payload.Steps, func(s step) bool { return s.Do == "first" }) + 1
	for _, s := range slices.Insert(payload.Steps, position, write) {
		if s.Attempt != nil && *s.Attempt != message.Attempt {
			continue
		}
		if err := h.take(ctx, s, message, tx); err != nil {
			return err
		}
	}
	time.Sleep(rand.N(20 * time.Millisecond))
	report("end", message)
	return nil
}

func (h handler) take(ctx context.Context, s step, message queuebox.Message, tx queuebox.Execer) (err error) {
	switch s.Do {
	case "ignore":
		_, _ = tx.ExecContext(ctx, s.Text)
	case "sql", "first":
		_, err = tx.ExecContext(ctx, s.Text)
	case "try":
		if _, err = tx.ExecContext(ctx, s.Text); err != nil {
			err = errors.New("cannot reserve")
		}
	case "fail":
		err = errors.New(s.Text)
	case "header":
		if message.Header(s.Text) == "" {
			err = errors.New(s.Text)
		}
	case "dead":
		err = queuebox.DeadLetter(errors.New(s.Text))
	case "crash":
		err = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	case "publish":
		_, err = queuebox.Publish(ctx, tx, queuebox.OutboxMessage{
			Dialect: h.options.Dialect, Schema: h.options.Schema,
			Topic: s.Text, Payload: map[string]int{"order": 7}, Key: message.IdempotencyKey, Headers: message.Headers,
		})
	case "late":
		go h.callLate(s.Text, message, tx)
	case "hang":
		<-h.goOn
	case "wait":
		report("waiting", message)
		select {
		case <-h.goOn:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}

func (h handler) callLate(text string, message queuebox.Message, tx queuebox.Execer) {
	<-h.goOn
	failed := 0
	for _, s := range []step{{Do: "sql", Text: text}, {Do: "publish", Text: "late"}} {
		if h.take(context.Background(), s, message, tx) != nil {
			failed++
		}
	}
	log.Print("late calls failed: ", failed)
}

func report(event string, m queuebox.Message) {
	line, err := json.Marshal(map[string]any{"event": event, "timeMs": time.Now().UnixMilli(), "message": map[string]any{
		"id": m.ID, "source": m.Source, "idempotencyKey": m.IdempotencyKey, "aggregateId": m.AggregateID, "eventType": m.EventType,
		"payload": string(m.Payload), "headers": m.Headers, "correlationId": m.CorrelationID, "traceParent": m.TraceParent,
		"createdAtMs": m.CreatedAt.UnixMilli(), "attempt": m.Attempt,
	}})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(line))
}
