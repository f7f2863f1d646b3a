package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static shop.Databases.query;

import io.queuebox.InboxHandler;
import io.queuebox.InboxMessage;
import io.queuebox.InboxWorker;
import io.queuebox.OutboxMessage;
import io.queuebox.spring.InboxSource;
import io.queuebox.spring.InboxWorkers;
import io.queuebox.spring.OutboxTemplate;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.postgresql.PGStatement;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The contract tests 31, 32 and 34 for Spring, and for a data source whose connections still work after {@code close}. */
class EndingsTest {
    @EnableAutoConfiguration
    @InboxSource("orders")
    static class Hanging implements InboxHandler, TransactionSynchronization {
        final CompletableFuture<Void> go = new CompletableFuture<>();
        final CompletableFuture<Void> refused = new CompletableFuture<>();
        volatile String nameQuery;
        volatile boolean isNamedAtCommit;
        @Autowired
        JdbcTemplate jdbc;
        @Autowired
        OutboxTemplate outbox;

        @Override
        public void handle(InboxMessage message, Connection tx) throws SQLException {
            jdbc.update("INSERT INTO effects VALUES ('locked')");
            boolean isFirst = nameQuery == null;
            String token = jdbc.queryForObject("SELECT claim_token FROM inbox", String.class);
            nameQuery = tx.getMetaData().getURL().contains("postgresql")
                    ? "SELECT 1 FROM pg_stat_activity WHERE application_name LIKE 'queuebox " + message.id() + " %'"
                    : "SELECT 1 FROM inbox WHERE IS_USED_LOCK('queuebox " + token + "')";
            if (!isFirst) {
                TransactionSynchronizationManager.registerSynchronization(this);
                return;
            }
            go.join();
            refused.completeAsync(() -> {
                assertThrows(RuntimeException.class, () -> jdbc.update("INSERT INTO effects VALUES ('late')"));
                assertThrows(RuntimeException.class, () -> outbox.publish(OutboxMessage.json("late", "1")));
                return null;
            }, Runnable::run);
        }

        @Override
        public void beforeCompletion() {
            isNamedAtCommit = !jdbc.queryForList(nameQuery).isEmpty();
        }
    }

    @ParameterizedTest
    @CsvSource({
        "postgresql, '', true",
        "mysql, '', true",
        "mysql, --spring.jpa.properties.hibernate.connection.handling_mode=DELAYED_ACQUISITION_AND_RELEASE_AFTER_TRANSACTION, false",
    })
    void hangingHandlerOfSpringLosesItsLocksAndItsConnection(String kind, String property, boolean isNamedAtCommit) throws Exception {
        String properties = "--queuebox.workers.orders.handler-timeout=1s --queuebox.workers.orders.poll-interval=20ms " + property;
        try (var pool = Databases.create(kind, null); var context = SpringTest.start(pool, properties, Hanging.class)) {
            var handler = context.getBean(Hanging.class);
            try {
                Databases.update(pool, "CREATE TABLE effects (effect VARCHAR(20) PRIMARY KEY)");
                Databases.update(pool,
                        "INSERT INTO inbox (source, consumption, idempotency_key, payload) VALUES ('orders', 'pull', 'k', '1')");
                Databases.eventually(() -> query(pool, "SELECT state FROM inbox").equals(List.of("processed")));
                context.getBean(InboxWorkers.class).stop();
                Databases.eventually(() -> pool.getHikariPoolMXBean().getActiveConnections() == 0);
            } finally {
                handler.go.complete(null);
            }
            handler.refused.join();
            assertEquals(List.of("locked"), query(pool, "SELECT effect FROM effects"));
            assertEquals(List.of(), query(pool, "SELECT topic FROM outbox"));
            assertEquals(isNamedAtCommit, handler.isNamedAtCommit);
            assertEquals(List.of(), query(pool, handler.nameQuery));
        }
    }

    @Test
    void handlerThatCommitsAndClosesItsConnectionKeepsItsLease() throws Exception {
        try (var pool = Databases.create("mysql", null)) {
            Databases.receive(pool, "k", "1");
            String outlasted = "SELECT 1 FROM inbox WHERE attempt > 10 OR lease_expires_at > claimed_at + INTERVAL 18 SECOND";
            var worker = InboxWorker.builder(pool, "orders").lease(Duration.ofSeconds(12)).build((message, tx) -> {
                tx.commit();
                tx.close();
                Databases.eventually(() -> !query(pool, outlasted).isEmpty());
            });
            assertThrows(Exception.class, worker::handleDue);
            assertEquals(List.of("dead"), query(pool, "SELECT state FROM inbox"));
        }
    }

    @Test
    void statementsEndWithTheirAttempt() throws Exception {
        try (var pool = Databases.create("postgresql", null); var connection = pool.getConnection()) {
            Databases.receive(pool, "fails", "\"no number\"");
            Databases.receive(pool, "succeeds", "1");
            List<Statement> kept = new CopyOnWriteArrayList<>();
            var reused = new SingleConnectionDataSource(connection.unwrap(Connection.class), true);
            var worker = InboxWorker.builder(reused, "orders").lease(Duration.ofHours(1)).build((message, tx) -> {
                kept.add(tx.createStatement().executeQuery("SELECT 1").getStatement().getConnection().createStatement());
                Integer.parseInt(message.payload());
            });
            assertThrows(NumberFormatException.class, worker::handleDue);
            assertEquals(2, kept.size());
            for (var statement : kept) {
                assertTrue(statement instanceof PGStatement);
                assertThrows(SQLException.class, () -> statement.execute("DELETE FROM inbox"));
            }
        }
    }
}
