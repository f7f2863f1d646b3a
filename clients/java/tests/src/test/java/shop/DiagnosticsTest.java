package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static shop.Databases.query;

import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;
import io.opentelemetry.api.trace.TraceFlags;
import io.opentelemetry.api.trace.TraceState;
import io.opentelemetry.context.Context;
import io.queuebox.InboxWorker;
import io.queuebox.Outbox;
import io.queuebox.OutboxMessage;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.jdbc.datasource.DelegatingDataSource;

/** Stored errors and traces. */
class DiagnosticsTest {
    @TempDir
    Path directory;

    @ParameterizedTest
    @CsvSource(delimiter = '|', value = {"postgresql | (SQLSTATE 23505, constraint once)", "mysql | once)", "sqlite | codes.code)"})
    void violatedConstraintIsNamedWithoutTheValue(String kind, String end) throws Exception {
        try (var pool = Databases.create(kind, directory)) {
            Databases.update(pool, "CREATE TABLE codes (code CHAR(7), CONSTRAINT once UNIQUE (code))");
            Databases.receive(pool, "1", "1");
            var worker = InboxWorker.builder(pool, "orders")
                    .build((message, tx) -> tx.createStatement().execute("INSERT INTO codes VALUES ('hunter2'), ('hunter2')"));
            assertThrows(SQLException.class, worker::handleDue);
            String stored = query(pool, "SELECT last_error FROM inbox").get(0);
            assertTrue(stored.endsWith(end) && !stored.contains("hunter2"), stored);
        }
    }

    @ParameterizedTest
    @CsvSource({"postgresql", "mysql", "sqlite"})
    void publishTakesTheCurrentTraceWhereTheOutboxHasItsColumn(String kind) throws Exception {
        var span = Span.wrap(SpanContext.create("a".repeat(32), "b".repeat(16), TraceFlags.getSampled(), TraceState.getDefault()));
        var message = OutboxMessage.json("paid", "1");
        try (var pool = Databases.create(kind, directory); var tx = pool.getConnection()) {
            tx.setAutoCommit(false);
            new Outbox().publish(tx, message);
            for (var each : List.of(message, message.withTraceParent("own"))) {
                Context.root().with(span).wrap(() -> new Outbox().publish(tx, each)).call();
            }
            tx.commit();
            assertEquals(List.of("null", "00-" + "a".repeat(32) + "-" + "b".repeat(16) + "-01", "own"),
                    query(pool, "SELECT trace_parent FROM outbox ORDER BY sequence"));

            Databases.update(pool, "ALTER TABLE outbox DROP COLUMN trace_parent");
            try (var other = pool.getConnection()) {
                other.setAutoCommit(false);
                Context.root().with(span).wrap(() -> new Outbox().publish(other, message)).call();
                other.commit();
            }
            assertEquals(List.of("4"), query(pool, "SELECT count(*) FROM outbox"));
        }
    }

    @Test
    void claimHasAParentThatIsNotSampled() throws Exception {
        var parents = new ArrayList<SpanContext>();
        try (var pool = Databases.create("sqlite", directory)) {
            InboxWorker.builder(new DelegatingDataSource(pool) {
                @Override
                public Connection getConnection() throws SQLException {
                    parents.add(Span.current().getSpanContext());
                    return super.getConnection();
                }
            }, "orders").build((message, tx) -> { }).handleDue();
        }
        assertEquals(List.of(true), parents.stream().map(parent -> parent.isValid() && !parent.isSampled()).toList());
    }
}
