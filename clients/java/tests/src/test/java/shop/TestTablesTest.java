package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.queuebox.InboxWorker;
import io.queuebox.Outbox;
import io.queuebox.OutboxMessage;
import io.queuebox.TestTables;
import java.nio.file.Path;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** What the tests of an application use. */
class TestTablesTest {
    private static final List<OutboxMessage> MESSAGES = List.of(
            OutboxMessage.json("paid", "{\"total\":1.50,\"a\":[\"\\u00e4\",{}]}").withKey(7).withHeaders(Map.of("bb", "1", "c", "2"))
                    .withMaxAttempts(2).withScheduledAt(Instant.parse("2030-01-02T03:04:05Z")),
            OutboxMessage.bytes("binary", new byte[] {0, -1}, "avro/binary").withKey(new UUID(0, 7)),
            OutboxMessage.tombstone("gone"));

    @ParameterizedTest
    @ValueSource(strings = {"postgresql", "mysql", "sqlite"})
    void tablesAreCreatedFilledListedAndEmptied(String kind, @TempDir Path directory) throws Exception {
        String schema = kind.equals("sqlite") ? null : "Test-" + System.nanoTime();
        var tables = new TestTables(schema);
        try (var pool = schema == null ? Databases.open(kind, directory + "/new") : Databases.create(kind, null);
                var connection = pool.getConnection()) {
            var worker = InboxWorker.builder(pool, "orders").schema(schema).lease(Duration.ofMinutes(10)).build((message, tx) -> {
                assertEquals(List.of("7", "k", "a", "e", Map.of("h", "i")), List.of(message.payload(), message.idempotencyKey(),
                        message.aggregateId(), message.eventType(), message.headers()));
                for (var each : MESSAGES) {
                    new Outbox(schema).publish(tx, each);
                }
            });
            for (int run = 0; run < 2; run++) {
                tables.create(connection);
                tables.clear(connection);
                tables.receive(connection, TestTables.Received.json("orders", "7").withIdempotencyKey("k").withAggregateId("a")
                        .withEventType("e").withHeaders(Map.of("h", "i")));
                assertEquals(1, worker.handleDue());
                assertEquals(MESSAGES, tables.published(connection));
            }
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"", ";MODE=PostgreSQL;DATABASE_TO_LOWER=TRUE", ";MODE=MySQL"})
    void h2OnlyPublishes(String settings) throws Exception {
        var tables = new TestTables("queuebox");
        var outbox = new Outbox("queuebox");
        try (var tx = DriverManager.getConnection("jdbc:h2:mem:" + settings)) {
            tables.create(tx);
            tx.setAutoCommit(false);
            for (var each : MESSAGES) {
                outbox.publish(tx, each);
            }
            assertThrows(SQLException.class, () -> outbox.publish(tx, OutboxMessage.json("invalid", "{a")));
            assertEquals(MESSAGES, tables.published(tx));
            tables.clear(tx);
            assertEquals(List.of(), tables.published(tx));
            assertThrows(IllegalArgumentException.class, () -> tables.receive(tx, TestTables.Received.json("orders", "7")));
        }
    }

    @Test
    void messagesAreValues() {
        var message = OutboxMessage.json("paid", "{\"a\":[1,true]}");
        assertEquals(message.hashCode(), OutboxMessage.json("paid", " { \"a\": [1.0, true] }").hashCode());
        for (String other : List.of("{\"a\":[true,1]}", "{\"a\":[1,\"true\"]}", "{\"b\":[1,true]}", "[\"a\",[1,true]]", "\"")) {
            assertNotEquals(message, OutboxMessage.json("paid", other));
        }
        assertNotEquals(message, message.withKey(0));
        assertEquals("7", message.withKey(7L).key());
        assertNull(message.withKey(null).key());
        assertThrows(IllegalArgumentException.class, () -> message.withKey(new Object()));
        assertEquals("OutboxMessage{headers=[card], topic=paid}", message.withHeaders(Map.of("card", "4242")).toString());
        assertEquals("OutboxMessage{content_type=a/b, headers=[], topic=paid}",
                OutboxMessage.bytes("paid", new byte[] {7}, "a/b").toString());
    }
}
