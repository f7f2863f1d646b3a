package shop;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static shop.Databases.query;

import com.google.gson.Gson;
import io.queuebox.InboxHandler;
import io.queuebox.InboxWorker;
import io.queuebox.Outbox;
import io.queuebox.OutboxMessage;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** What the contract tests don't cover. */
class JdbcTest {
    private static final InboxHandler IGNORE = (message, tx) -> { };

    @TempDir
    Path directory;

    @Test
    void sourceHasOneHandlerWhichAnyNumberOfWorkersMayRun() throws Exception {
        try (var pool = Databases.create("sqlite", directory); var other = InboxWorker.builder(pool, "orders").build(IGNORE)) {
            try (var first = InboxWorker.builder(pool, "orders").build(shipWith("post"));
                    var second = InboxWorker.builder(pool, "orders").build(shipWith("courier"));
                    var refunds = InboxWorker.builder(pool, "refunds").build(IGNORE)) {
                first.start();
                second.start();
                refunds.start();
                String refusal = assertThrows(IllegalStateException.class, other::start).getMessage();
                assertTrue(refusal.startsWith("source orders has two handlers"), refusal);
            }
            other.start();
        }
    }

    private static InboxHandler shipWith(String carrier) {
        return (message, tx) -> assertEquals(carrier, message.eventType());
    }

    @ParameterizedTest
    @ValueSource(strings = {"postgresql", "mysql", "sqlite"})
    void everyFieldIsPublishedWithTheTransactionOrNotAtAll(String kind) throws Exception {
        var outbox = new Outbox();
        String text = "🐘 '?' \"$1\" \\ \n";
        var id = UUID.randomUUID();
        var full = OutboxMessage.json("paid", "[7]").withKey(text).withHeaders(Map.of(text, text)).withMaxAttempts(3).withId(id)
                .withTraceParent("t").withScheduledAt(Instant.parse("2030-01-02T03:04:05Z"));
        try (var pool = Databases.create(kind, directory); var tx = pool.getConnection()) {
            assertThrows(IllegalStateException.class, () -> outbox.publish(tx, full));
            tx.setAutoCommit(false);
            assertEquals(7, outbox.publish(tx, OutboxMessage.json("lost", "1")).version());
            tx.rollback();
            assertEquals(id, outbox.publish(tx, full));
            outbox.publish(tx, OutboxMessage.bytes("binary", new byte[] {8, 0, -1}, "avro/binary"));
            outbox.publish(tx, OutboxMessage.tombstone("gone"));
            tx.commit();

            assertEquals(List.of("paid", "null", "null", "binary", "[8, 0, -1]", "avro/binary", "gone", "[]", "tombstone"),
                    query(pool, "SELECT topic, payload_bytes, content_type FROM outbox ORDER BY sequence"));
            String row = " FROM outbox o WHERE scheduled_at = '2030-01-02T03:04:05.000000" + (kind.equals("mysql") ? "'" : "Z'");
            assertEquals(List.of(id.toString(), "[7]", text, "3", "t"),
                    query(pool, "SELECT id, payload, o.key, max_attempts, trace_parent" + row));
            assertEquals(Map.of(text, text), new Gson().fromJson(query(pool, "SELECT headers" + row).get(0), Map.class));
        }
    }

    @Test
    void headersAndBytesAreDecoded() throws Exception {
        try (var pool = Databases.create("sqlite", directory)) {
            Databases.receive(pool, "1", "{\"contentType\": null, \"payloadBase64\": \"" + "CAD\\/".repeat(100_000) + "\"}");
            Databases.update(pool, """
                    UPDATE inbox SET headers = ' { "a\\":" : "\\ud83d\\udc18\\t\\\\n$1,}", "b": {"c": [1, "]"]}, "d": null, "e":true}'""");
            assertEquals(1, InboxWorker.builder(pool, "orders").build((message, tx) -> {
                assertEquals(Map.of("a\":", "🐘\t\\n$1,}", "b", "{\"c\": [1, \"]\"]}", "e", "true"), message.headers());
                assertArrayEquals(new byte[] {8, 0, -1}, Arrays.copyOfRange(message.payloadBytes(), 299_997, 300_000));
            }).handleDue());
        }
    }

    @Test
    void onlyTheTypeAndPlaceOfAFailureAreStored() throws Exception {
        try (var pool = Databases.create("sqlite", directory)) {
            Databases.receive(pool, "1", "\"hunter2\"");
            var worker = InboxWorker.builder(pool, "orders").build((message, tx) -> Integer.parseInt(message.payload()));
            assertThrows(NumberFormatException.class, worker::handleDue);
            String stored = query(pool, "SELECT last_error FROM inbox").get(0);
            assertTrue(stored.matches("handler: java.lang.NumberFormatException at shop\\S+\\(JdbcTest.java:\\d+\\)"), stored);
        }
    }

    @Test
    void workerStartsWhileItsDatabaseIsMissing() throws Exception {
        String name = "later_" + System.nanoTime();
        try (var server = Databases.open("postgresql", "postgres"); var pool = Databases.open("postgresql", name);
                var worker = InboxWorker.builder(pool, "orders").pollInterval(Duration.ofMillis(20)).build(IGNORE)) {
            worker.start();
            assertTrue(worker.problem().orElseThrow().startsWith("cannot read the inbox"));
            Databases.update(server, "CREATE DATABASE " + name);
            Databases.eventually(() -> worker.problem().isEmpty());
        }
    }

    @Test
    void wrongOptionIsNamed() throws Exception {
        Map<String, UnaryOperator<InboxWorker.Builder>> wrong = Map.of(
                "schema: ", builder -> builder.schema("a\"b"),
                "maxAttempts: ", builder -> builder.maxAttempts(0),
                "lease: ", builder -> builder.lease(Duration.ofMillis(30)),
                "pollInterval: ", builder -> builder.pollInterval(null),
                "handlerTimeout: ", builder -> builder.handlerTimeout(Duration.ZERO),
                "maxConcurrency: must be less than the 10", builder -> builder.maxConcurrency(10),
                "maxConcurrency: must be 1 on SQLite", builder -> builder.maxConcurrency(2));
        try (var pool = Databases.open("sqlite", ":memory:")) {
            wrong.forEach((expected, option) -> {
                var builder = option.apply(InboxWorker.builder(pool, "orders"));
                String text = assertThrows(IllegalArgumentException.class, () -> builder.build(IGNORE).start()).getMessage();
                assertTrue(text.startsWith(expected), text);
            });
        }
    }
}
