package io.queuebox;

import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.OffsetDateTime;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.UUID;

/** Inbox and outbox for the tests of your application, without QueueBox itself. H2 gets only an outbox. No method commits. */
public final class TestTables {
    private final String schema;

    /** Uses the schema of the connection. */
    public TestTables() {
        this(null);
    }

    /** Uses this schema, on MySQL this database. */
    public TestTables(String schema) {
        this.schema = Dialect.checkSchema(schema);
    }

    /** Creates the schema and the tables, unless they exist. MySQL and H2 commit an open transaction for that. */
    public void create(Connection connection) throws SQLException {
        var dialect = Dialect.of(connection);
        if (dialect == Dialect.SQLSERVER || dialect == Dialect.SQLITE && schema != null) {
            throw new IllegalArgumentException("cannot create tables on SQL Server or in a schema of SQLite: run queuebox migrate");
        }
        if (schema != null) {
            Sql.run(connection, "CREATE SCHEMA IF NOT EXISTS " + dialect.quote(schema));
        }
        for (String sql : Sql.file("testing", dialect.name().toLowerCase(Locale.ROOT)).split(";\n")) {
            Sql.run(connection, sql.replaceAll("\\b(inbox|outbox|outbox_sequence_seq)\\b", dialect.table(schema, "$1")));
        }
    }

    /** Deletes all messages of inbox and outbox. */
    public void clear(Connection connection) throws SQLException {
        var dialect = Dialect.of(connection);
        for (String table : dialect == Dialect.H2 ? List.of("outbox") : List.of("inbox", "outbox")) {
            Sql.run(connection, "DELETE FROM " + dialect.table(schema, table));
        }
    }

    /** Inserts a message as a Source would. After the commit, {@link InboxWorker#handleDue} runs your handler. */
    public void receive(Connection connection, Received message) throws SQLException {
        var dialect = Dialect.of(connection).requireInbox();
        var columns = new LinkedHashMap<>(message.columns);
        columns.putIfAbsent("idempotency_key", UUID.randomUUID().toString());
        Sql.insert(connection, dialect, dialect.table(schema, "inbox"), columns);
    }

    /** Lists the outbox in order. Ids and traces differ in each run, so they are null. */
    public List<OutboxMessage> published(Connection connection) throws SQLException {
        var dialect = Dialect.of(connection);
        var messages = new ArrayList<OutboxMessage>();
        try (var select = connection.prepareStatement("SELECT * FROM " + dialect.table(schema, "outbox") + " ORDER BY sequence")) {
            for (var rows = select.executeQuery(); rows.next();) {
                messages.add(decode(dialect, rows));
            }
        }
        return messages;
    }

    private static OutboxMessage decode(Dialect dialect, ResultSet row) throws SQLException {
        String scheduled = dialect.readTime(row, "scheduled_at");
        String contentType = row.getString("content_type");
        return OutboxMessage.json(row.getString("topic"), row.getString("payload"))
                .withKey(row.getString("key"))
                .withScheduledAt(scheduled.equals(dialect.readTime(row, "created_at")) ? null : OffsetDateTime.parse(scheduled).toInstant())
                .with("headers", row.getString("headers"))
                .with("payload_bytes", row.getBytes("payload_bytes"))
                .with("content_type", Outbox.TOMBSTONE.equals(contentType) ? null : contentType)
                .with("max_attempts", row.getObject("max_attempts"));
    }

    /** A message for the inbox. Each {@code with} method returns a copy. */
    public static final class Received {
        private final Map<String, Object> columns;

        private Received(Map<String, Object> columns) {
            this.columns = columns;
        }

        /** Returns a message of this source whose payload is JSON. */
        public static Received json(String source, String payload) {
            return new Received(Map.of("source", source, "payload", payload, "consumption", "pull"));
        }

        /** The default is a new key each time that the message is received. */
        public Received withIdempotencyKey(String key) {
            return with("idempotency_key", key);
        }

        public Received withAggregateId(String aggregateId) {
            return with("aggregate_id", aggregateId);
        }

        public Received withEventType(String eventType) {
            return with("event_type", eventType);
        }

        public Received withHeaders(Map<String, String> headers) {
            return with("headers", Json.write(headers));
        }

        private Received with(String column, String value) {
            var copy = new LinkedHashMap<>(columns);
            copy.compute(column, (name, old) -> value);
            return new Received(copy);
        }
    }
}
