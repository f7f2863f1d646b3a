package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static shop.Databases.query;

import io.queuebox.InboxWorker;
import java.io.IOException;
import java.util.List;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The recipe for jOOQ that the README links. */
class JooqTest {
    @ParameterizedTest
    @CsvSource({"postgresql, SELECT pg_terminate_backend(pg_backend_pid())", "mysql, KILL CONNECTION_ID()"})
    void transactionsOfJooqJoinThatOfTheHandler(String kind, String kill) throws Exception {
        try (var pool = Databases.create(kind, null)) {
            Databases.update(pool, "CREATE TABLE notes (note TEXT)");
            for (String key : List.of("fails", "lost", "ok")) {
                Databases.receive(pool, key, "1");
            }
            var worker = InboxWorker.builder(pool, "orders").build((message, tx) -> {
                var jooq = Savepoints.using(tx);
                String key = message.idempotencyKey();
                jooq.transaction(inner -> inner.dsl().execute("INSERT INTO notes VALUES (?)", key));
                if (key.equals("fails")) {
                    throw new IOException();
                } else if (key.equals("lost")) {
                    assertThrows(RuntimeException.class, () -> jooq.execute(kill));
                }
                assertThrows(RuntimeException.class, () -> jooq.transaction(inner -> {
                    inner.dsl().execute("INSERT INTO notes VALUES ('undone')");
                    inner.dsl().execute("SELECT * FROM missing");
                }));
            });
            assertThrows(Exception.class, worker::handleDue);
            assertEquals(List.of("pending", "pending", "processed"), query(pool, "SELECT state FROM inbox ORDER BY idempotency_key"));
            assertEquals(List.of("ok"), query(pool, "SELECT * FROM notes"));
        }
    }
}
