package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static shop.Databases.query;

import io.queuebox.InboxHandler;
import io.queuebox.InboxMessage;
import io.queuebox.spring.InboxSource;
import io.queuebox.spring.InboxWorkers;
import io.queuebox.spring.QueueBoxAutoConfiguration;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.Id;
import jakarta.persistence.PostPersist;
import java.io.IOException;
import java.sql.Connection;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.event.TransactionalEventListenerFactory;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** What Spring runs between the return of a handler and the commit belongs to the attempt. What it runs later does not. */
class SpringHooksTest {
    private static final String OPTION = "--queuebox.auto-startup=false --queuebox.workers.orders.";

    record Handled(String key, Connection tx) {
    }

    @Entity(name = "invoices")
    static class Invoice {
        @Id
        String id = "1";
        transient Runnable onFlush;

        @PostPersist
        void flushed() {
            onFlush.run();
        }
    }

    @InboxSource("orders")
    static class Announcing implements InboxHandler {
        @Autowired
        ApplicationEventPublisher events;

        @Override
        public void handle(InboxMessage message, Connection tx) {
            events.publishEvent(new Handled(message.idempotencyKey(), tx));
            Integer.parseInt(message.payload());
        }
    }

    @EnableAutoConfiguration
    static class SlowHooks implements TransactionSynchronization {
        final List<String> calls = new CopyOnWriteArrayList<>();
        @Autowired
        DataSource pool;
        @Autowired
        EntityManager entities;

        @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT)
        void writeInvoice(Handled event) {
            awaitRenewal("listener");
            var invoice = new Invoice();
            invoice.onFlush = () -> awaitRenewal("flush");
            entities.persist(invoice);
            TransactionSynchronizationManager.registerSynchronization(this);
        }

        @Override
        public void beforeCompletion() {
            awaitRenewal("beforeCompletion");
        }

        @TransactionalEventListener
        void sendMail(Handled event) {
            calls.add("mail");
        }

        private void awaitRenewal(String hook) {
            try {
                String sql = "SELECT lease_expires_at FROM inbox";
                var before = query(pool, sql);
                Databases.eventually(() -> !query(pool, sql).equals(before));
            } catch (Exception error) {
                throw new IllegalStateException(error);
            }
            calls.add(hook);
        }
    }

    static class FailingListener {
        @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT)
        void fail(Handled event) throws Exception {
            event.tx().createStatement().execute("INSERT INTO invoices VALUES ('" + event.key() + "')");
            switch (event.key()) {
                case "is slow" -> Thread.sleep(3_000);
                case "hangs" -> new CountDownLatch(1).await();
                case "checked" -> throw new IOException();
                case "rolls back" -> event.tx().rollback();
                default -> throw new IllegalTransactionStateException("Spring's own commit would not roll back after this");
            }
        }
    }

    static class HangingListener {
        final CompletableFuture<Void> released = new CompletableFuture<>();
        final List<Integer> reads = new CopyOnWriteArrayList<>();
        @Autowired
        DataSource pool;

        @TransactionalEventListener(phase = TransactionPhase.AFTER_COMPLETION)
        void sendMail(Handled event) {
            released.join();
            reads.add(new JdbcTemplate(pool).queryForObject("SELECT 1 FROM pg_sleep(1.5)", Integer.class));
        }
    }

    static class Manager {
        @Bean
        JdbcTransactionManager transactionManager(DataSource pool) {
            return new JdbcTransactionManager(pool);
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"postgresql", "mysql"})
    void hooksBeforeTheCommitKeepTheLeaseAndRunOnce(String kind) throws Exception {
        try (var pool = Databases.create(kind, null);
                var context = SpringTest.start(pool, OPTION + "lease=2s", Announcing.class, SlowHooks.class)) {
            Databases.update(pool, "CREATE TABLE invoices (id TEXT)");
            Databases.receive(pool, "slow", "1");
            assertEquals(1, context.getBean(InboxWorkers.class).handleDue());
            assertEquals(List.of("listener", "flush", "beforeCompletion", "mail"), context.getBean(SlowHooks.class).calls);
            assertEquals(List.of("processed", "1"), query(pool, "SELECT state, invoices.id FROM inbox, invoices"));
        }
    }

    @Test
    void hangingListenersLeaveHalfOfThePoolAndHoldUpNoStop() throws Exception {
        String options = "lease=500ms --queuebox.workers.orders.handler-timeout=1m --queuebox.workers.orders.shutdown-grace=0";
        var pool = Databases.create("postgresql", null);
        pool.setMaximumPoolSize(5);
        try (pool; var context = start(pool, options, HangingListener.class)) {
            for (String key : List.of("1", "2", "3", "4")) {
                Databases.receive(pool, key, "1");
            }
            var workers = context.getBean(InboxWorkers.class);
            workers.start();
            Databases.eventually(() -> query(pool, "SELECT 1 FROM inbox WHERE state = 'processed'").size() >= 3);
            Databases.eventually(() -> SpringTest.health(context).startsWith("DOWN {orders=takes no messages"));
            CompletableFuture.runAsync(workers::stop).get(3, TimeUnit.MINUTES);
            assertEquals(List.of("3"), query(pool, "SELECT count(*) FROM inbox WHERE state = 'processed'"));
            context.getBean(HangingListener.class).released.complete(null);
        }
    }

    @Test
    void abandonedListenerDelaysNoFailureAndHasItsConnectionAndTheGrace() throws Exception {
        try (var pool = Databases.create("postgresql", null); var context = start(pool, "shutdown-grace=3m", HangingListener.class)) {
            Databases.receive(pool, "fails", "{}");
            context.getBean(InboxWorkers.class).start();
            Databases.eventually(() -> query(pool, "SELECT last_error FROM inbox").get(0).contains("NumberFormatException"));
            context.getBean(HangingListener.class).released.complete(null);
            context.getBean(InboxWorkers.class).stop();
            assertEquals(List.of(1), context.getBean(HangingListener.class).reads);
            assertEquals(List.of("11", "0"), query(pool, "SELECT attempt, crashes FROM inbox"));
        }
    }

    @ParameterizedTest
    @CsvSource({
        "checked, lease=10m, java.io.IOException at shop.SpringHooksTest$FailingListener.fail",
        "hangs, handler-timeout=1s --queuebox.workers.orders.limit-listeners=true, exceeded its time limit",
    })
    void storedErrorSaysWhyAListenerFailed(String key, String options, String expected) throws Exception {
        try (var pool = Databases.create("postgresql", null); var context = start(pool, options, FailingListener.class)) {
            Databases.update(pool, "CREATE TABLE invoices (id TEXT)");
            Databases.receive(pool, key, "1");
            assertThrows(RuntimeException.class, context.getBean(InboxWorkers.class)::handleDue);
            String stored = query(pool, "SELECT last_error FROM inbox").get(0);
            assertTrue(stored.startsWith("handler: " + expected), stored);
        }
    }

    private static ConfigurableApplicationContext start(DataSource pool, String options, Class<?> listener) {
        return SpringTest.start(pool, OPTION + options, Announcing.class, listener, Manager.class, TransactionalEventListenerFactory.class,
                QueueBoxAutoConfiguration.class);
    }

    @Test
    void listenerBeforeTheCommitFailsLikeAHandlerButHasNoTimeLimit() throws Exception {
        try (var pool = Databases.create("postgresql", null);
                var context = SpringTest.start(pool, OPTION + "handler-timeout=2s", Announcing.class, FailingListener.class,
                        Manager.class, TransactionalEventListenerFactory.class, QueueBoxAutoConfiguration.class)) {
            Databases.update(pool, "CREATE TABLE invoices (id TEXT)");
            for (String key : List.of("is slow", "rolls back", "throws")) {
                Databases.receive(pool, key, "1");
            }
            assertThrows(RuntimeException.class, context.getBean(InboxWorkers.class)::handleDue);
            assertEquals(List.of("processed", "dead", "pending"), query(pool, "SELECT state FROM inbox ORDER BY idempotency_key"));
            assertEquals(List.of("is slow"), query(pool, "SELECT id FROM invoices"));
        }
    }
}
