package queuebox

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// uuidLayout is the result of layoutQuery. Drivers of SQL Server return a UUID as bytes, in an order that depends on their settings.
type uuidLayout string

// Each byte of this UUID is its own position.
const layoutQuery = "SELECT CAST('00010203-0405-0607-0809-0a0b0c0d0e0f' AS UNIQUEIDENTIFIER)"

func (l uuidLayout) format(returned string) string {
	var id [16]byte
	if len(returned) != len(id) {
		return strings.ToLower(returned)
	}
	for i, position := range []byte(l) {
		id[position] = returned[i]
	}
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

func (w *InboxWorker) claimOnSQLServer(ctx context.Context, given parameters, claimed time.Time) ([]*claimedRow, error) {
	layout := w.uuids.Load()
	if layout == nil {
		layout = new(uuidLayout)
		if err := w.db.query(ctx, func(row scanner) error { return row.Scan((*string)(layout)) }, layoutQuery); err != nil {
			return nil, err
		}
		w.uuids.Store(layout)
	}
	rows, err := query(ctx, w.db, w.statements["claim"][0], given, claimed)
	for _, row := range rows {
		row.ID = layout.format(row.ID)
		row.token = layout.format(row.token)
	}
	return rows, err
}
