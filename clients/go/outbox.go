package queuebox

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"
)

// OutboxMessage is a message for the outbox. It needs a Topic, and one of Payload, PayloadBytes and Tombstone.
type OutboxMessage struct {
	// Dialect is the kind of the database. Only MySQL (also for MariaDB) and SQLServer must be set.
	Dialect Dialect
	// Schema is the schema of the outbox; on MySQL its database. Default: that of the connection.
	Schema string
	// Topic says what happened, in up to 255 characters. Routes match it.
	Topic string
	// Payload is anything that can be marshalled to JSON. Text that is JSON already is a json.RawMessage.
	Payload any
	// PayloadBytes are sent unchanged, if ContentType is set. That is their type, such as "application/x-protobuf".
	PayloadBytes []byte
	ContentType  string
	// Tombstone makes a message without a payload, which deletes its key from a compacted Kafka topic.
	Tombstone bool
	// Messages with the same Key are delivered in order.
	Key     string
	Headers map[string]string
	// ScheduledAt is the earliest time of delivery.
	ScheduledAt time.Time
	// MaxAttempts is the number of failed attempts until the message becomes a dead letter.
	MaxAttempts int
	// ID is a UUID that receivers get as X-Message-Id. Default a new one.
	ID string
	// TraceParent is the W3C trace context.
	TraceParent string
}

// tombstoneType is the content_type of a tombstone.
const tombstoneType = "tombstone"

// Execer is an open transaction: a *sql.Tx, tx.Statement.ConnPool of GORM, the result of FromPgx, or anything else with this method.
type Execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// isPool recognizes *sql.DB, what embeds it, and GORM's wrapper for prepared statements.
func isPool(tx Execer) bool {
	switch tx.(type) {
	case interface{ Commit() error }:
		return false
	case interface{ Stats() sql.DBStats }, interface{ GetDBConn() (*sql.DB, error) }:
		return true
	}
	return false
}

// Publish writes a message to the outbox in your transaction and returns its id. QueueBox delivers it after you have committed.
func Publish(ctx context.Context, tx Execer, message OutboxMessage) (string, error) {
	if isPool(tx) {
		return "", errors.New("queuebox: tx: a pool has no transaction: pass the one that you began")
	}
	if err := message.Dialect.check(); err != nil {
		return "", err
	}
	table, err := message.Dialect.table(message.Schema, "outbox")
	if err != nil {
		return "", err
	}
	if message.Topic == "" {
		return "", errors.New("queuebox: Topic: required")
	}
	hasBytes := message.ContentType != ""
	if message.PayloadBytes != nil && !hasBytes {
		return "", errors.New("queuebox: ContentType: required with PayloadBytes")
	}
	if hasBytes && message.Tombstone || message.Payload != nil && (hasBytes || message.Tombstone) {
		return "", errors.New("queuebox: Payload: set only one of Payload, PayloadBytes with ContentType, and Tombstone")
	}
	payload := []byte("null")
	if !hasBytes && !message.Tombstone {
		if payload, err = marshalPayload(message.Payload); err != nil {
			return "", fmt.Errorf("queuebox: Payload: %w", err)
		}
	}
	// An application may only insert, so it cannot ask the database for the id.
	id := cmp.Or(message.ID, newID())
	columns := []string{"id", "topic", "payload"}
	values := []any{id, message.Topic, string(payload)}
	add := func(column string, value any) {
		columns = append(columns, column)
		values = append(values, value)
	}
	if message.Key != "" {
		// MySQL and SQL Server reserve this name.
		add(message.Dialect.quote("key"), message.Key)
	}
	if message.Headers != nil {
		headers, err := json.Marshal(message.Headers)
		if err != nil {
			return "", fmt.Errorf("queuebox: Headers: %w", err)
		}
		add("headers", string(headers))
	}
	if !message.ScheduledAt.IsZero() {
		// SQLite compares times as text, with six decimals.
		layout := "2006-01-02T15:04:05.000000Z"
		if message.Dialect == MySQL || message.Dialect == SQLServer {
			layout = "2006-01-02 15:04:05.000000"
		}
		add("scheduled_at", message.ScheduledAt.UTC().Format(layout))
	}
	if message.MaxAttempts != 0 {
		add("max_attempts", message.MaxAttempts)
	}
	if message.TraceParent != "" {
		add("trace_parent", message.TraceParent)
	}
	if hasBytes {
		add("content_type", message.ContentType)
	} else if message.Tombstone {
		add("content_type", tombstoneType)
	}
	if len(message.PayloadBytes) > 0 {
		add("payload_bytes", message.PayloadBytes)
	}
	places := make([]string, len(columns))
	for i := range places {
		places[i] = placeholder(message.Dialect, i+1)
		// On MySQL, text beyond ASCII would depend on the connection's character set.
		if text, ok := values[i].(string); ok && message.Dialect == MySQL && utf8.RuneCountInString(text) < len(text) {
			places[i], values[i] = "CONVERT(FROM_BASE64(?) USING utf8mb4)", base64.StdEncoding.EncodeToString([]byte(text))
		}
	}
	if len(message.PayloadBytes) == 0 && (hasBytes || message.Tombstone) {
		// Some drivers would send an empty slice as NULL.
		empty := "''"
		if message.Dialect == SQLServer {
			empty = "0x"
		}
		columns, places = append(columns, "payload_bytes"), append(places, empty)
	}
	insert := fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s)", table, strings.Join(columns, ", "), strings.Join(places, ", "))
	if _, err := tx.ExecContext(ctx, insert, values...); err != nil {
		return "", err
	}
	return id, nil
}

// newID returns a UUID of version 7. It begins with the time, so that new messages are neighbours in the primary key.
func newID() string {
	var id [16]byte
	binary.BigEndian.PutUint64(id[:], uint64(time.Now().UnixMilli())<<16)
	rand.Read(id[6:]) // never fails
	id[6] = id[6]&0x0f | 0x70
	id[8] = id[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}
