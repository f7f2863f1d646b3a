package tests

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	queuebox "github.com/alternayte/queuebox/clients/go"
)

type hiddenOrder struct{ id int }

type orderHead struct{ ID int }

type lockedOrder struct {
	sync.Mutex
	orderHead
	Secret   hiddenOrder `json:"-"`
	Optional hiddenOrder `json:",omitzero"`
	Total    big.Int
}

func TestPayloadThatWouldBeHollowIsRefused(t *testing.T) {
	d := open(t, queuebox.SQLite)
	tx, err := d.BeginTx(t.Context(), nil)
	must(t, err)
	defer func() { _ = tx.Rollback() }()
	for _, each := range []struct {
		payload any
		reason  string
	}{
		{nil, "Payload: required"},
		{(*orderHead)(nil), "Payload: required"},
		{hiddenOrder{id: 7}, "tests.hiddenOrder has no exported fields"},
		{struct{ hiddenOrder }{}, "has no exported fields"},
		{map[string]any{"all": []*hiddenOrder{{id: 7}}}, "tests.hiddenOrder has no exported fields"},
		{struct{ Reason error }{errors.New("no stock")}, "errors.errorString has no exported fields"},
		{struct{ Total big.Int }{*big.NewInt(7)}, "big.Int has no exported fields"},
		{[]float64{math.NaN()}, "NaN"},
	} {
		_, err := queuebox.Publish(t.Context(), tx, queuebox.OutboxMessage{Topic: "t", Payload: each.payload})
		refused(t, err, each.reason)
	}
}

func TestOrdinaryPayloadIsWrittenAsMarshalWritesIt(t *testing.T) {
	d := open(t, queuebox.SQLite)
	tx, err := d.BeginTx(t.Context(), nil)
	must(t, err)
	payload := []any{
		struct{}{}, map[string]struct{}{"a": {}}, nil, (*hiddenOrder)(nil), time.Unix(0, 0), big.NewInt(7), netip.IPv6Loopback(),
		&lockedOrder{Secret: hiddenOrder{id: 7}}, sql.NullString{}, []byte("a"),
		json.RawMessage(`{"id":820982911946154508,"price":19.899999999999999}`),
	}
	_, err = queuebox.Publish(t.Context(), tx, queuebox.OutboxMessage{Topic: "t", Payload: payload})
	must(t, errors.Join(err, tx.Commit()))
	expected, err := json.Marshal(payload)
	must(t, err)
	equal(t, "payload", d.text("SELECT payload FROM outbox"), string(expected))
}

func shipWith(carrier string) queuebox.Handler {
	return func(context.Context, queuebox.Message, *sql.Tx) error { return errors.New(carrier) }
}

func refund(context.Context, queuebox.Message, *sql.Tx) error { return nil }

func TestSourceHasOneHandlerWhichAnyNumberOfWorkersMayRun(t *testing.T) {
	d := open(t, queuebox.SQLite)
	worker := func(source string) *queuebox.InboxWorker {
		made, err := queuebox.NewInboxWorker(d.DB, queuebox.Options{Source: source, Dialect: queuebox.SQLite})
		must(t, err)
		return made
	}
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	first, ended := worker("orders"), make(chan error, 1)
	go func() { ended <- first.Run(ctx, shipWith("post")) }()
	for strings.Contains(fmt.Sprint(first.Problem()), "not running") {
		time.Sleep(time.Millisecond)
	}

	must(t, worker("orders").Run(stopped, shipWith("courier")))
	must(t, worker("refunds").Run(stopped, refund))
	func() {
		defer func() { refused(t, fmt.Errorf("%v", recover()), "source orders has two handlers") }()
		must(t, worker("orders").Run(stopped, refund))
	}()
	stop()
	must(t, <-ended)
	must(t, worker("orders").Run(stopped, refund))
}
