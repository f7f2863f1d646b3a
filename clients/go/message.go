package queuebox

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Message is a message that QueueBox received. Source and IdempotencyKey identify it. Texts that a message lacks are empty.
type Message struct {
	ID             string
	Source         string
	IdempotencyKey string
	AggregateID    string
	EventType      string
	Payload        json.RawMessage
	Headers        map[string]string
	CorrelationID  string
	// TraceParent is the W3C trace context.
	TraceParent string
	CreatedAt   time.Time
	// Attempt is the number of failed attempts so far.
	Attempt int
}

// Header returns the value of a header, or an empty text. Unlike a key of Headers, the name matches in any letter case.
func (m Message) Header(name string) string {
	for stored, value := range m.Headers {
		if strings.EqualFold(stored, name) {
			return value
		}
	}
	return ""
}

// Bytes returns the payload of a message whose Source has "payloadFormat: Bytes", and its content type. A tombstone has nil.
func (m Message) Bytes() (payload []byte, contentType string, err error) {
	var stored struct {
		PayloadBase64 json.RawMessage
		ContentType   string
	}
	if json.Unmarshal(m.Payload, &stored) != nil || json.Unmarshal(stored.PayloadBase64, &payload) != nil {
		return nil, "", errors.New("queuebox: the payload is JSON: set payloadFormat of the Source to Bytes")
	}
	return payload, stored.ContentType, nil
}

// claimedRow is a message as it comes from the database, and what the worker needs to know about it.
type claimedRow struct {
	Message
	token   string
	crashes int
	headers []byte
	created any
	claimed time.Time
	// An empty text is an aggregate too.
	hasAggregate bool
	// next is the message that was claimed together with the end of this one.
	next *claimedRow
}

// scanRow reads the columns of a claim in their order. Those of no interest go to skip.
func scanRow(from scanner) (*claimedRow, error) {
	row := &claimedRow{}
	var aggregate, event, correlation, trace sql.NullString
	skip := new(any)
	err := from.Scan(
		&row.ID, &row.Source, &row.IdempotencyKey, &aggregate, &event, (*[]byte)(&row.Payload), &row.headers, &correlation, skip,
		&row.crashes, &trace, skip,
		skip, &row.created, skip, skip, &row.Attempt, skip, skip, skip, &row.token)
	row.hasAggregate = aggregate.Valid
	row.AggregateID, row.EventType = aggregate.String, event.String
	row.CorrelationID, row.TraceParent = correlation.String, trace.String
	return row, err
}

// decode fills in what may be invalid, so that it fails this message and no other one.
func (row *claimedRow) decode(dialect Dialect) (Message, error) {
	message := row.Message
	var err error
	switch created := row.created.(type) {
	case time.Time:
		message.CreatedAt = created
		if dialect == MySQL || dialect == SQLServer {
			// The column has no zone, and the driver adds the one that it is told.
			message.CreatedAt = time.Date(created.Year(), created.Month(), created.Day(),
				created.Hour(), created.Minute(), created.Second(), created.Nanosecond(), time.UTC)
		}
	case string:
		message.CreatedAt, err = time.Parse(time.RFC3339Nano, created)
	case []byte:
		message.CreatedAt, err = time.Parse(time.DateTime, string(created))
	}
	if err != nil {
		return message, fmt.Errorf("created_at: %w", err)
	}
	var headers map[string]json.RawMessage
	if err := json.Unmarshal(row.headers, &headers); err != nil {
		return message, fmt.Errorf("headers: %w", err)
	}
	message.Headers = make(map[string]string, len(headers))
	for name, value := range headers {
		var text *string
		if err := json.Unmarshal(value, &text); err != nil {
			message.Headers[name] = string(value)
		} else if text != nil {
			message.Headers[name] = *text
		}
	}
	return message, nil
}
