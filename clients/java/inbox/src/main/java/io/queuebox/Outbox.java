package io.queuebox;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Instant;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.LinkedHashMap;
import java.util.UUID;

/** Publishes messages. QueueBox delivers them after your commit. */
public final class Outbox {
    /** The content type of a tombstone. */
    static final String TOMBSTONE = "tombstone";
    // SQLite compares times as text, with six decimals.
    private static final DateTimeFormatter TIME = DateTimeFormatter.ofPattern("uuuu-MM-dd'T'HH:mm:ss.SSSSSS").withZone(ZoneOffset.UTC);

    private final String schema;

    /** Uses the outbox in the schema of the connection. */
    public Outbox() {
        this(null);
    }

    /** Uses the outbox in this schema, on MySQL in this database. */
    public Outbox(String schema) {
        this.schema = Dialect.checkSchema(schema);
    }

    /** Writes a message to the outbox in your transaction, and returns its id. */
    public UUID publish(Connection tx, OutboxMessage message) throws SQLException {
        if (tx.getAutoCommit()) {
            throw new IllegalStateException("publish needs a transaction: call setAutoCommit(false) first");
        }
        var dialect = Dialect.of(tx);
        var columns = new LinkedHashMap<>(message.columns);
        // An application may only insert, so it cannot ask the database for the id.
        var id = (UUID) columns.computeIfAbsent("id", name -> newId());
        columns.put("id", id.toString());
        if (columns.containsKey("payload_bytes")) {
            columns.putIfAbsent("content_type", TOMBSTONE);
        }
        String zone = dialect == Dialect.MYSQL || dialect == Dialect.SQLSERVER ? "" : "Z";
        columns.computeIfPresent("scheduled_at", (name, time) -> TIME.format((Instant) time) + zone);
        String trace = message.traceParent() == null ? Tracing.currentTraceParent() : null;
        if (trace != null && TraceColumn.isWritable(tx, dialect, schema)) {
            columns.put("trace_parent", trace);
        }
        Sql.insert(tx, dialect, dialect.table(schema, "outbox"), columns);
        return id;
    }

    /** Returns a UUID of version 7. It begins with the time, so that new messages are neighbours in the primary key. */
    private static UUID newId() {
        var random = UUID.randomUUID();
        long high = System.currentTimeMillis() << 16 | 0x7000 | random.getMostSignificantBits() & 0xfff;
        return new UUID(high, random.getLeastSignificantBits());
    }
}
