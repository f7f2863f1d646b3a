package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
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
import java.sql.Connection;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.event.TransactionalEventListenerFactory;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** What Spring runs between the return of a handler and the commit belongs to the attempt. */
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
                case "rolls back" -> event.tx().rollback();
                default -> throw new IllegalTransactionStateException("Spring's own commit would not roll back after this");
            }
        }
    }

    @EnableAutoConfiguration
    static class HangingListener {
        final CountDownLatch released = new CountDownLatch(1);

        @TransactionalEventListener
        void sendMail(Handled event) throws InterruptedException {
            released.await();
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
    void listenerThatHangsIsReportedDespiteATimeLimit() throws Exception {
        String options = "--queuebox.workers.orders.lease=500ms --queuebox.workers.orders.handler-timeout=1m";
        try (var pool = Databases.create("postgresql", null);
                var context = SpringTest.start(pool, options, Announcing.class, HangingListener.class)) {
            Databases.receive(pool, "hangs", "1");
            Databases.eventually(() -> SpringTest.health(context).startsWith("DOWN {orders=takes no messages"));
            context.getBean(HangingListener.class).released.countDown();
            Databases.eventually(() -> SpringTest.health(context).startsWith("UP"));
        }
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
