package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static shop.Databases.query;

import io.queuebox.DeadLetterException;
import io.queuebox.InboxHandler;
import io.queuebox.InboxMessage;
import io.queuebox.OutboxMessage;
import io.queuebox.spring.InboxSource;
import io.queuebox.spring.InboxWorkers;
import io.queuebox.spring.OutboxTemplate;
import io.queuebox.spring.QueueBoxAutoConfiguration;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.Id;
import java.io.IOException;
import java.sql.Connection;
import java.util.List;
import javax.sql.DataSource;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.ClassUtils;

/** Spring Boot with Hibernate. */
class SpringTest {
    @Entity(name = "shipments")
    static class Shipment {
        @Id
        String id;
    }

    @EnableAutoConfiguration
    @InboxSource("${shop.source:orders}")
    static class Shipping implements InboxHandler {
        @Autowired
        EntityManager entities;
        @Autowired
        JdbcTemplate jdbc;
        @Autowired
        OutboxTemplate outbox;
        @Autowired
        TransactionTemplate nested;

        @Override
        @Transactional
        public void handle(InboxMessage message, Connection tx) throws IOException {
            String key = message.idempotencyKey();
            persist(key + " flushed");
            outbox.publish(OutboxMessage.json(key, "1"));
            // This finds a row only in the same transaction, and only if publishing has flushed.
            jdbc.update("INSERT INTO shipments SELECT CONCAT(id, ' jdbc') FROM shipments WHERE id = ?", key + " flushed");
            persist(key.equals("duplicate") ? "existing" : key + " late");
            switch (key) {
                case "checked" -> throw new IOException("Spring itself would commit after this");
                case "dead" -> throw new DeadLetterException("unknown order");
                case "marked" -> nested.executeWithoutResult(status -> status.setRollbackOnly());
                default -> { }
            }
        }

        private void persist(String id) {
            var shipment = new Shipment();
            shipment.id = id;
            entities.persist(shipment);
        }
    }

    static class WithoutJpa {
        @Bean
        JdbcTransactionManager transactionManager(DataSource dataSource) {
            return new JdbcTransactionManager(dataSource);
        }

        @Bean
        @InboxSource("orders")
        InboxHandler handler() {
            return (message, tx) -> { };
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"postgresql", "mysql"})
    void jpaAndJdbcTemplateAndPublishJoinTheTransactionOfTheHandler(String kind) throws Exception {
        String properties = "--queuebox.auto-startup=false --queuebox.workers.orders.lease=10m"
                + " --queuebox.workers.orders.poll-interval=20ms";
        try (var pool = Databases.create(kind, null); var context = start(pool, properties, Shipping.class)) {
            Databases.update(pool, "CREATE TABLE shipments (id VARCHAR(50) PRIMARY KEY); INSERT INTO shipments VALUES ('existing')");
            for (String key : List.of("checked", "dead", "duplicate", "marked", "ok")) {
                Databases.receive(pool, key, "1");
            }
            var workers = context.getBean(InboxWorkers.class);
            assertThrows(IOException.class, workers::handleDue);
            var outbox = context.getBean(OutboxTemplate.class);
            assertThrows(IllegalTransactionStateException.class, () -> outbox.publish(OutboxMessage.json("outside", "1")));

            assertEquals(List.of("pending", "dead", "pending", "pending", "processed"),
                    query(pool, "SELECT state FROM inbox ORDER BY idempotency_key"));
            assertEquals(List.of("existing", "ok flushed", "ok flushed jdbc", "ok late"),
                    query(pool, "SELECT id FROM shipments ORDER BY 1"));
            assertEquals(List.of("ok"), query(pool, "SELECT topic FROM outbox"));

            Databases.update(pool, "ALTER TABLE inbox RENAME TO away");
            workers.start();
            Databases.eventually(() -> health(context).startsWith("DOWN {orders=cannot read the inbox"));
            Databases.update(pool, "ALTER TABLE away RENAME TO inbox");
            Databases.eventually(() -> health(context).startsWith("UP"));
        }
    }

    @ParameterizedTest
    @CsvSource({
        "workers.orders.max-atempts=1, queuebox.workers.orders.max-atempts",
        "workers.orders.max-attempts=0, maxAttempts: invalid value 0",
        "workers.orders.isolation=read-uncommitted, isolation: unsupported value",
        "workers.orders.limit-listeners=true, limit-listeners: set handler-timeout",
        "transaction-manager=other, queuebox.transaction-manager: must name",
        "workers.ordres.keep-order=true, queuebox.workers.ordres: no bean",
        "workers.orders.max-concurrency=2, maxConcurrency: must be 1 on SQLite",
    })
    void wrongPropertyFailsTheStartByName(String property, String expected) {
        try (var pool = Databases.open("sqlite", ":memory:")) {
            var error = assertThrows(RuntimeException.class,
                    () -> start(pool, "--queuebox." + property, WithoutJpa.class, QueueBoxAutoConfiguration.class).close());
            String text = NestedExceptionUtils.getMostSpecificCause(error).getMessage();
            assertTrue(text.contains(expected), text);
        }
    }

    static ConfigurableApplicationContext start(DataSource pool, String arguments, Class<?>... beans) {
        var application = new SpringApplication(beans);
        application.addInitializers(context -> context.getBeanFactory().registerSingleton("dataSource", pool));
        return application.run(arguments.split(" "));
    }

    /** The interface of the indicator is in another package in Spring Boot 3. */
    static String health(ConfigurableApplicationContext context) throws ReflectiveOperationException {
        Object indicator = context.getBean("queueboxHealthIndicator");
        return ClassUtils.getAllInterfaces(indicator)[0].getMethod("health").invoke(indicator).toString();
    }
}
