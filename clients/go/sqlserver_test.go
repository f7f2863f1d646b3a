package queuebox

// No SQL Server takes part in these tests: they look at what the library sends.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestClaimOfSQLServerIsOneCommand(t *testing.T) {
	statements, err := readStatements(SQLServer, "shop")
	if err != nil || len(statements["claim"]) != 1 {
		t.Fatal(statements, err)
	}
	claim := statements["claim"][0]
	if want := []string{"source", "cand_limit", "batch", "lease_ms"}; !slices.Equal(claim.names, want) {
		t.Errorf("parameters: got %v, want %v", claim.names, want)
	}
	for _, part := range []string{"@Resource = @p1,", "TOP (@p2)", "FROM [shop].inbox i WITH"} {
		if !strings.Contains(claim.text, part) {
			t.Errorf("%q is not in\n%s", part, claim.text)
		}
	}
}

// oneMessage is a driver with one message in its inbox. It notes the isolation levels that it is asked for.
type oneMessage struct {
	driver.Connector
	driver.Conn
	encode    func(id string) []byte
	isClaimed bool
	levels    []string
}

const messageID = "0198d1b2-a3c4-75e6-8798-f1f2f3f4f5f6"

func (o *oneMessage) Connect(context.Context) (driver.Conn, error) { return o, nil }
func (*oneMessage) Close() error                                   { return nil }
func (*oneMessage) Commit() error                                  { return nil }
func (*oneMessage) Rollback() error                                { return nil }

func (o *oneMessage) BeginTx(_ context.Context, options driver.TxOptions) (driver.Tx, error) {
	o.levels = append(o.levels, sql.IsolationLevel(options.Isolation).String())
	return o, nil
}

func (o *oneMessage) ExecContext(_ context.Context, text string, _ []driver.NamedValue) (driver.Result, error) {
	o.levels = append(o.levels, strings.TrimPrefix(text, "SET TRANSACTION ISOLATION LEVEL "))
	return driver.RowsAffected(0), nil
}

func (o *oneMessage) QueryContext(_ context.Context, text string, arguments []driver.NamedValue) (driver.Rows, error) {
	switch {
	case text == layoutQuery:
		return &oneRow{o.encode(strings.Split(text, "'")[1])}, nil
	case !strings.Contains(text, "@Resource"):
		if slices.ContainsFunc(arguments, func(argument driver.NamedValue) bool { return argument.Value != messageID }) {
			return nil, fmt.Errorf("unknown id or token: %v", arguments)
		}
		return &oneRow{1}, nil
	case o.isClaimed:
		return &oneRow{}, nil
	}
	o.isClaimed = true
	id := o.encode(messageID)
	return &oneRow{id, "orders", "k", nil, nil, "{}", "{}", nil, nil, 0, nil, nil, nil, time.Now(), nil, nil, 0, nil, nil, nil, id}, nil
}

type oneRow []driver.Value

func (r *oneRow) Columns() []string { return make([]string, len(*r)) }
func (*oneRow) Close() error        { return nil }

func (r *oneRow) Next(targets []driver.Value) error {
	if copy(targets, *r) == 0 {
		return io.EOF
	}
	*r = nil
	return nil
}

func TestSQLServerGetsItsUUIDsAndItsIsolationLevelBack(t *testing.T) {
	inOrder := func(id string) []byte {
		bytes, _ := hex.DecodeString(strings.ReplaceAll(id, "-", ""))
		return bytes
	}
	littleEndian := func(id string) []byte {
		bytes := inOrder(id)
		slices.Reverse(bytes[:4])
		slices.Reverse(bytes[4:6])
		slices.Reverse(bytes[6:8])
		return bytes
	}
	asText := func(id string) []byte { return []byte(strings.ToUpper(id)) }
	for _, encode := range []func(string) []byte{inOrder, littleEndian, asText} {
		server := &oneMessage{encode: encode}
		worker, err := NewInboxWorker(sql.OpenDB(server), Options{Source: "orders", Dialect: SQLServer, Isolation: sql.LevelSerializable})
		if err != nil {
			t.Fatal(err)
		}
		processed, err := worker.HandleDue(t.Context(), func(context.Context, Message, *sql.Tx) error { return nil })
		if processed != 1 || err != nil || !slices.Equal(server.levels, []string{"Serializable", "READ COMMITTED"}) {
			t.Error(processed, err, server.levels)
		}
	}
}

type recorder struct{ sent string }

func (r *recorder) ExecContext(_ context.Context, query string, arguments ...any) (sql.Result, error) {
	r.sent = fmt.Sprint(query, " ", arguments)
	return nil, nil
}

func TestPublishOnSQLServer(t *testing.T) {
	tx := &recorder{}
	at := time.Date(2030, 1, 2, 4, 4, 5, 0, time.FixedZone("", 3600))
	message := OutboxMessage{Dialect: SQLServer, Schema: "shop", ID: "id", Topic: "next", Payload: 7, Key: "k", ScheduledAt: at}
	want := "INSERT INTO [shop].outbox (id, topic, payload, [key], scheduled_at) VALUES (@p1, @p2, @p3, @p4, @p5) " +
		"[id next 7 k 2030-01-02 03:04:05.000000]"
	if _, err := Publish(t.Context(), tx, message); err != nil || tx.sent != want {
		t.Errorf("got %q, %v", tx.sent, err)
	}
}

// serverError has the method of the errors of go-mssqldb.
type serverError int32

func (e serverError) Error() string         { return "refused" }
func (e serverError) SQLErrorNumber() int32 { return int32(e) }

// changingTransaction has another id each time that it is asked.
type changingTransaction struct {
	transaction
	id int64
}

func (c *changingTransaction) query(_ context.Context, each func(scanner) error, _ string, _ ...any) error {
	c.id++
	return each(c)
}

func (c *changingTransaction) Scan(targets ...any) error { return targets[0].(sql.Scanner).Scan(c.id) }

func TestRollbackBySQLServerIsToldFromOneByTheHandler(t *testing.T) {
	for failure, want := range map[error]bool{nil: true, errors.New("own"): true, serverError(266): true, serverError(1205): false} {
		err := guard(t.Context(), SQLServer, &changingTransaction{}, false, func() error { return failure })
		if errors.Is(err, errEnded) != want {
			t.Errorf("%#v: got %v", failure, err)
		}
	}
}

// noCount is a session with NOCOUNT, in which the server tells the number of changed rows only when it is asked.
type noCount struct{ changed int64 }

func (noCount) exec(context.Context, string, ...any) (int64, error) { return 0, nil }

func (n noCount) query(_ context.Context, each func(scanner) error, text string, _ ...any) error {
	if !strings.HasSuffix(text, ";\nSELECT @@ROWCOUNT") {
		return nil
	}
	return each(n)
}

func (n noCount) Scan(targets ...any) error {
	*targets[0].(*int64) = n.changed
	return nil
}

func TestCompletionIsToldFromALostClaimUnderNOCOUNT(t *testing.T) {
	worker, err := newWorker(nil, 0, Options{Source: "orders", Dialect: SQLServer})
	if err != nil {
		t.Fatal(err)
	}
	for changed, want := range map[int64]error{0: errLost, 1: nil} {
		if err := worker.change(t.Context(), noCount{changed}, "complete", &claimedRow{}, nil); !errors.Is(err, want) {
			t.Errorf("%d changed rows: got %v", changed, err)
		}
	}
}
