package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static shop.Databases.query;
import static shop.SpringTest.start;

import io.micrometer.core.instrument.MeterRegistry;
import io.queuebox.InboxHandler;
import io.queuebox.InboxMessage;
import io.queuebox.OutboxMessage;
import io.queuebox.spring.AutoConfigureQueueBox;
import io.queuebox.spring.InboxSource;
import io.queuebox.spring.OutboxTemplate;
import io.queuebox.spring.QueueBoxTester;
import jakarta.persistence.EntityManager;
import java.math.BigDecimal;
import java.sql.Connection;
import java.time.DayOfWeek;
import java.time.Instant;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.annotation.Bean;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** What users of Spring write out of habit either works or is refused. */
@ExtendWith(OutputCaptureExtension.class)
class SpringHabitsTest {
    private static final String SCHEMA = "--queuebox.schema=queuebox";

    @AutoConfigureQueueBox
    static class Tested {
    }

    @EnableAutoConfiguration
    static class Handlers {
        @Bean
        InboxHandler annotatedMethod() {
            return new Persisting();
        }

        @Bean
        @InboxSource("hooks")
        InboxHandler failingHook() {
            return (message, tx) -> afterCommit(() -> Integer.parseInt("x"));
        }
    }

    static class Persisting implements InboxHandler {
        @Autowired
        EntityManager entities;

        @Override
        @Transactional
        @InboxSource("orders")
        public void handle(InboxMessage message, Connection tx) {
            var shipment = new SpringTest.Shipment();
            shipment.id = "1";
            entities.persist(shipment);
        }
    }

    static class Listener {
        @InboxSource("refunds")
        void onRefund(InboxMessage message) {
        }
    }

    record Paid(BigDecimal total, UUID order, Instant at, DayOfWeek day) {
    }

    @Test
    void timeLimitCoversTheFlushAndAFailedHookIsNoFailedMessage(CapturedOutput log) throws Exception {
        String properties = SCHEMA + " --queuebox.workers.orders.handler-timeout=1s --queuebox.workers.orders.max-attempts=1";
        try (var pool = Databases.create("postgresql", null); var context = start(pool, properties, Handlers.class, Tested.class);
                var blocker = pool.getConnection()) {
            var queuebox = context.getBean(QueueBoxTester.class);
            queuebox.receive("hooks", "1");
            assertThrows(NumberFormatException.class, queuebox::handleDue);
            assertTrue(log.getAll().contains("a hook failed after the commit") && !log.getAll().contains("message failed"));

            Databases.update(pool, "CREATE TABLE shipments (id TEXT)");
            blocker.setAutoCommit(false);
            blocker.createStatement().execute("SET LOCAL idle_in_transaction_session_timeout = '3min'; LOCK shipments");
            queuebox.receive("orders", "1");
            assertEquals("exceeded its time limit of 1000ms", assertThrows(RuntimeException.class, queuebox::handleDue).getMessage());
            assertEquals(List.of("processed", "dead"), query(pool, "SELECT state FROM queuebox.inbox ORDER BY source"));

            var meters = context.getBean(MeterRegistry.class);
            assertEquals(1, meters.get("queuebox.handler.attempts").tags("source", "hooks", "outcome", "processed").timer().count());
            assertEquals(1, meters.get("queuebox.handler.attempts").tags("source", "orders", "outcome", "failed").timer().count());
            assertEquals(0, meters.get("queuebox.handler.up").tags("source", "orders").gauge().value());
        }
    }

    @Test
    void annotationOnAnotherMethodFailsTheStart() {
        try (var pool = Databases.open("sqlite", ":memory:")) {
            var error = assertThrows(RuntimeException.class,
                    () -> start(pool, SCHEMA, SpringTest.WithoutJpa.class, Listener.class, Tested.class).close());
            assertTrue(error.getMessage().contains("@InboxSource on void shop.SpringHabitsTest$Listener.onRefund"), error.getMessage());
        }
    }

    @Test
    void publishAfterTheCommitNeedsANewTransaction() throws Exception {
        var pool = Databases.create("postgresql", null);
        pool.setAutoCommit(false);
        try (pool; var context = start(pool, SCHEMA, SpringTest.WithoutJpa.class, Tested.class)) {
            var outbox = context.getBean(OutboxTemplate.class);
            var transaction = new TransactionTemplate(context.getBean(PlatformTransactionManager.class));
            transaction.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
            transaction.executeWithoutResult(status -> TransactionSynchronizationManager.registerSynchronization(
                    new TransactionSynchronization() {
                        @Override
                        public void beforeCommit(boolean readOnly) {
                            outbox.publish(OutboxMessage.json("before", "1"));
                        }

                        @Override
                        public void afterCommit() {
                            transaction.execute(inner -> outbox.publish(OutboxMessage.json("new", "1")));
                            assertThrows(IllegalTransactionStateException.class, () -> outbox.publish(OutboxMessage.json("lost", "1")));
                        }
                    }));
            assertEquals(List.of("before", "new"),
                    context.getBean(QueueBoxTester.class).published().stream().map(OutboxMessage::topic).toList());
        }
    }

    @Test
    void objectsAreWrittenByTheMapperOfTheApplication() {
        String property = "--spring.jackson.property-naming-strategy=UPPER_CAMEL_CASE";
        try (var pool = Databases.open("sqlite", ":memory:");
                var context = start(pool, property, SpringTest.WithoutJpa.class, Tested.class)) {
            var outbox = context.getBean(OutboxTemplate.class);
            var paid = new Paid(new BigDecimal("12345678901234567890.12"), new UUID(0, 7), Instant.EPOCH, DayOfWeek.MONDAY);
            assertEquals(OutboxMessage.json("paid", """
                    {"Total": 12345678901234567890.12, "Order": "%s", "At": "1970-01-01T00:00:00Z", "Day": "MONDAY"}"""
                    .formatted(paid.order())), outbox.message("paid", paid));
            assertThrows(IllegalArgumentException.class, () -> outbox.message("twice", "{}"));
        }
    }

    private static void afterCommit(Runnable hook) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                hook.run();
            }
        });
    }
}
