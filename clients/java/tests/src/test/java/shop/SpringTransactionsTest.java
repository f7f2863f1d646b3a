package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static shop.Databases.query;

import io.queuebox.InboxHandler;
import io.queuebox.InboxMessage;
import io.queuebox.OutboxMessage;
import io.queuebox.spring.InboxSource;
import io.queuebox.spring.InboxWorkers;
import io.queuebox.spring.OutboxTemplate;
import io.queuebox.spring.QueueBoxAutoConfiguration;
import io.queuebox.spring.QueueBoxTester;
import jakarta.persistence.EntityManager;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.InvalidIsolationLevelException;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.util.StringUtils;

/** Isolation levels, several transaction managers, and lost connections. */
@ExtendWith(OutputCaptureExtension.class)
class SpringTransactionsTest {
    private static final String OPTION = "--queuebox.auto-startup=false --queuebox.workers.orders.";

    @EnableTransactionManagement(proxyTargetClass = true)
    static class Bank {
        @Autowired
        DataSource pool;

        @Transactional(isolation = Isolation.SERIALIZABLE)
        public void credit() {
            new JdbcTemplate(pool).update("INSERT INTO levels VALUES (current_setting('transaction_isolation'))");
        }

        @Transactional(isolation = Isolation.SERIALIZABLE, propagation = Propagation.REQUIRES_NEW)
        public void audit() {
        }
    }

    @InboxSource("orders")
    static class Credit implements InboxHandler {
        @Autowired
        Bank bank;

        @Override
        public void handle(InboxMessage message, Connection tx) throws Exception {
            bank.audit();
            bank.credit();
            bank.credit();
        }
    }

    @InboxSource("orders")
    static class SlowCredit extends Credit {
        @Override
        @Transactional(isolation = Isolation.SERIALIZABLE)
        public void handle(InboxMessage message, Connection tx) throws Exception {
            super.handle(message, tx);
            Thread.sleep(1_500);
        }
    }

    @InboxSource("orders")
    static class SerializableCredit extends Credit {
        @Override
        @Transactional(isolation = Isolation.SERIALIZABLE)
        public void handle(InboxMessage message, Connection tx) {
            bank.credit();
        }
    }

    static class TwoManagers {
        @Bean
        JdbcTransactionManager shop(DataSource pool) {
            return new JdbcTransactionManager(pool);
        }

        @Bean
        JdbcTransactionManager reports() {
            return new JdbcTransactionManager(Databases.open("sqlite", ":memory:"));
        }

        @Bean
        @InboxSource("orders")
        InboxHandler handler(OutboxTemplate outbox) {
            return (message, tx) -> outbox.publish(OutboxMessage.json("paid", "1"));
        }
    }

    @EnableAutoConfiguration
    @InboxSource("orders")
    static class Persistent implements InboxHandler {
        @Autowired
        EntityManager entities;
        @Autowired
        JdbcTemplate jdbc;

        @Override
        public void handle(InboxMessage message, Connection tx) throws SQLException {
            if (message.idempotencyKey().equals("closes")) {
                DataSourceUtils.getConnection(jdbc.getDataSource()).close();
                return;
            }
            boolean isPostgresql = tx.getMetaData().getURL().contains("postgresql");
            String kill = isPostgresql ? "SELECT pg_terminate_backend(pg_backend_pid())" : "KILL CONNECTION_ID()";
            for (String sql : List.of(kill, "INSERT INTO notes VALUES (1)", "INSERT INTO notes VALUES (2)")) {
                assertThrows(RuntimeException.class, () -> jdbc.execute(sql));
                if (message.idempotencyKey().equals("jpa")) {
                    assertThrows(RuntimeException.class, () -> entities.createNativeQuery(sql).executeUpdate());
                }
            }
        }
    }

    @ParameterizedTest
    @CsvSource({"lease=10m, read committed, 1", "isolation=repeatable-read, repeatable read, 1", "isolation=serializable, serializable, 0"})
    void serviceThatAsksForMoreIsNamedOnce(String option, String level, int warnings, CapturedOutput log) throws Exception {
        try (var pool = Databases.create("postgresql", null); var context = startBank(pool, option, Credit.class)) {
            assertEquals(1, context.getBean(InboxWorkers.class).handleDue());
            assertEquals(List.of(level, level), query(pool, "SELECT * FROM levels"));
            assertEquals(warnings, StringUtils.countOccurrencesOf(log.getAll(), "Bank.credit asks for SERIALIZABLE"));
            assertEquals(warnings, StringUtils.countOccurrencesOf(log.getAll(), " asks for "));
        }
    }

    @Test
    void serviceThatAsksForMoreCanFail() throws Exception {
        try (var pool = Databases.create("postgresql", null); var context = startBank(pool, "strict-isolation=true", Credit.class)) {
            assertThrows(InvalidIsolationLevelException.class, context.getBean(InboxWorkers.class)::handleDue);
            context.getBean(Bank.class).credit();
            assertEquals(List.of("serializable"), query(pool, "SELECT * FROM levels"));
        }
    }

    @Test
    void annotationOfTheHandlerDecidesAlsoIfItOutlastsARenewal() throws Exception {
        try (var pool = Databases.create("postgresql", null); var context = startBank(pool, "lease=2s", SlowCredit.class)) {
            Databases.update(pool, "UPDATE inbox SET attempt = 0");
            context.getBean(InboxWorkers.class).start();
            Databases.eventually(() -> query(pool, "SELECT state FROM inbox").equals(List.of("processed")));
            assertEquals(List.of("serializable", "serializable"), query(pool, "SELECT * FROM levels"));
        }
    }

    @Test
    void annotationYieldsWithAWarningIfTheTransactionBeginsWithAQuery(CapturedOutput log) throws Exception {
        try (var pool = Databases.create("postgresql", null)) {
            var withTenant = new DelegatingDataSource(pool) {
                @Override
                public Connection getConnection() throws SQLException {
                    var connection = super.getConnection();
                    connection.setAutoCommit(false);
                    connection.createStatement().execute("SELECT set_config('shop.tenant', '7', true)");
                    return connection;
                }
            };
            Databases.update(pool, "CREATE TABLE levels (level TEXT)");
            Databases.receive(pool, "1", "1");
            try (var context = SpringTest.start(withTenant, OPTION + "lease=10m", Bank.class, SerializableCredit.class,
                    SpringHooksTest.Manager.class, QueueBoxAutoConfiguration.class)) {
                assertEquals(1, context.getBean(InboxWorkers.class).handleDue());
            }
            assertEquals(List.of("read committed", "10"), query(pool, "SELECT DISTINCT level, attempt FROM levels, inbox"));
            assertEquals(1, StringUtils.countOccurrencesOf(log.getAll(), "cannot set the isolation level that the handler declares"));
        }
    }

    @Test
    void propertyMustNotContradictTheAnnotation() throws Exception {
        try (var pool = Databases.create("postgresql", null)) {
            var error = assertThrows(RuntimeException.class, () -> startBank(pool, "isolation=read-committed", SlowCredit.class).close());
            assertTrue(error.getMessage().contains("the handler declares SERIALIZABLE"), error.getMessage());
        }
    }

    @Test
    void propertyNamesOneOfSeveralManagers() throws Exception {
        Class<?>[] beans = {TwoManagers.class, SpringHabitsTest.Tested.class};
        try (var pool = Databases.create("postgresql", null)) {
            var error = assertThrows(RuntimeException.class, () -> SpringTest.start(pool, "", beans).close());
            assertTrue(error.getMessage().contains("queuebox.transaction-manager"), error.getMessage());
            try (var context = SpringTest.start(pool, "--queuebox.transaction-manager=shop", beans)) {
                context.getBean(QueueBoxTester.class).receive("orders", "1");
                assertEquals(1, context.getBean(QueueBoxTester.class).handleDue());
                assertEquals(List.of("paid"), query(pool, "SELECT topic FROM outbox"));
            }
            // Without the property, the usual name decides.
            SpringTest.start(pool, "", TwoManagers.class, SpringHooksTest.Manager.class, SpringHabitsTest.Tested.class).close();
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"postgresql", "mysql"})
    void lostConnectionIsNotOpenedAgainAndItsMessageIsRetried(String kind) throws Exception {
        try (var pool = Databases.create(kind, null); var context = SpringTest.start(pool, OPTION + "lease=10m", Persistent.class)) {
            Databases.update(pool, "CREATE TABLE notes (id INT)");
            for (String key : List.of("closes", "jdbc", "jpa")) {
                Databases.receive(pool, key, "1");
            }
            assertThrows(Exception.class, context.getBean(InboxWorkers.class)::handleDue);
            assertEquals(List.of("dead", "pending", "pending"), query(pool, "SELECT state FROM inbox ORDER BY idempotency_key"));
            assertEquals(List.of(), query(pool, "SELECT * FROM notes"));
        }
    }

    private static ConfigurableApplicationContext startBank(DataSource pool, String option, Class<?> handler) throws SQLException {
        Databases.update(pool, "CREATE TABLE levels (level TEXT)");
        Databases.receive(pool, "1", "1");
        return SpringTest.start(pool, OPTION + option, Bank.class, handler, SpringHooksTest.Manager.class, QueueBoxAutoConfiguration.class);
    }
}
