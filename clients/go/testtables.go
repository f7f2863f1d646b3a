package queuebox

import (
	"cmp"
	"context"
	"database/sql"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

//go:embed testtables
var testTables embed.FS

var tableNames = regexp.MustCompile(`\b(inbox|outbox|outbox_sequence_seq)\b`)

// TestTables are inbox and outbox for the tests of your application, without QueueBox itself. Use them only in a test database.
type TestTables struct {
	// DB is the test database. For a pool of pgx, use stdlib.OpenDBFromPool.
	DB *sql.DB
	// Dialect and Schema are those of your worker. SQL Server is not supported.
	Dialect Dialect
	Schema  string
}

// Create creates the schema and the tables, unless they exist.
func (t TestTables) Create(ctx context.Context) error {
	if _, err := t.qualify(""); err != nil {
		return err
	}
	file, err := testTables.ReadFile("testtables/" + string(cmp.Or(t.Dialect, PostgreSQL)) + ".sql")
	if err == nil && t.Schema != "" {
		_, err = t.DB.ExecContext(ctx, "CREATE SCHEMA IF NOT EXISTS "+t.Dialect.quote(t.Schema))
	}
	if err != nil {
		return err
	}
	for text := range strings.SplitSeq(string(file), ";\n") {
		if err := t.exec(ctx, text); err != nil {
			return err
		}
	}
	return nil
}

// Clear deletes all messages of inbox and outbox.
func (t TestTables) Clear(ctx context.Context) error {
	return cmp.Or(t.exec(ctx, "DELETE FROM inbox"), t.exec(ctx, "DELETE FROM outbox"))
}

// Receive inserts a message as a Source would, for HandleDue. It stores Source, Payload, AggregateID, EventType, Headers and
// IdempotencyKey, whose default is a new one.
func (t TestTables) Receive(ctx context.Context, message Message) error {
	if message.Source == "" {
		return errors.New("queuebox: Source: required")
	}
	if message.Headers == nil {
		message.Headers = map[string]string{}
	}
	headers, err := json.Marshal(message.Headers)
	if err != nil {
		return err
	}
	key := cmp.Or(message.IdempotencyKey, newID())
	values := []any{message.Source, key, message.AggregateID, message.EventType, string(message.Payload), string(headers)}
	places := make([]any, len(values))
	for i := range places {
		places[i] = placeholder(t.Dialect, i+1)
	}
	return t.exec(ctx, fmt.Sprintf(`INSERT INTO inbox (consumption, source, idempotency_key, aggregate_id, event_type, payload, headers)
		VALUES ('pull', %s, %s, NULLIF(%s, ''), NULLIF(%s, ''), %s, %s)`, places...), values...)
}

// Published lists the outbox in order, with each message's topic, key, headers and content. A Payload is a json.RawMessage without
// spaces and with sorted names, on every database.
func (t TestTables) Published(ctx context.Context) ([]OutboxMessage, error) {
	text, err := t.qualify(`SELECT topic, COALESCE(o.key, ''), payload, headers, payload_bytes, payload_bytes IS NULL,
		COALESCE(content_type, '') FROM outbox o ORDER BY sequence`)
	if err != nil {
		return nil, err
	}
	var all []OutboxMessage
	err = sqlSession{t.DB}.query(ctx, func(row scanner) error {
		message, err := scanPublished(row)
		all = append(all, message)
		return err
	}, text)
	return all, err
}

func scanPublished(row scanner) (m OutboxMessage, err error) {
	var payload, headers string
	var isJSON bool
	if err := row.Scan(&m.Topic, &m.Key, &payload, &headers, &m.PayloadBytes, &isJSON, &m.ContentType); err != nil {
		return m, err
	}
	if isJSON {
		m.Payload, err = normalize(payload)
	} else if m.ContentType == "" || m.ContentType == tombstoneType {
		m.Tombstone, m.PayloadBytes, m.ContentType = true, nil, ""
	}
	if err == nil && headers != "{}" {
		err = json.Unmarshal([]byte(headers), &m.Headers)
	}
	return m, err
}

func normalize(text string) (json.RawMessage, error) {
	var value any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		return nil, err
	}
	return json.Marshal(value)
}

func (t TestTables) qualify(text string) (string, error) {
	if t.Dialect == SQLServer || t.Dialect == SQLite && t.Schema != "" {
		return "", errors.New("queuebox: TestTables: not supported on SQL Server or in a schema of SQLite")
	}
	table, err := t.Dialect.table(t.Schema, "$1")
	return tableNames.ReplaceAllString(text, table), cmp.Or(t.Dialect.check(), err)
}

func (t TestTables) exec(ctx context.Context, text string, arguments ...any) error {
	text, err := t.qualify(text)
	if err == nil {
		_, err = t.DB.ExecContext(ctx, text, arguments...)
	}
	return err
}
