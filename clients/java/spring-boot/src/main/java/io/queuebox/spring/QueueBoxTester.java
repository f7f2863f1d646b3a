package io.queuebox.spring;

import io.queuebox.OutboxMessage;
import io.queuebox.TestTables;
import java.util.List;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.jdbc.core.ConnectionCallback;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.support.TransactionTemplate;

/** The bean of {@link AutoConfigureQueueBox}. It joins the transaction of the test, and commits by itself if there is none. */
public final class QueueBoxTester implements SmartInitializingSingleton {
    private final TransactionTemplate transaction;
    private final JdbcTemplate jdbc;
    private final TestTables tables;
    private final InboxWorkers workers;

    QueueBoxTester(Database database, QueueBoxProperties properties, InboxWorkers workers) {
        transaction = new TransactionTemplate(database.manager());
        jdbc = new JdbcTemplate(database.dataSource());
        tables = new TestTables(properties.schema());
        this.workers = workers;
    }

    /** Creates the tables. Spring calls it after Flyway has run, which refuses a schema that is not empty. */
    @Override
    public void afterSingletonsInstantiated() {
        run(tx -> {
            tables.create(tx);
            return null;
        });
    }

    /** Deletes all messages of inbox and outbox. */
    public void clear() {
        run(tx -> {
            tables.clear(tx);
            return null;
        });
    }

    /** Inserts a message with a payload of JSON, as a Source would. */
    public void receive(String source, String payload) {
        receive(TestTables.Received.json(source, payload));
    }

    public void receive(TestTables.Received message) {
        run(tx -> {
            tables.receive(tx, message);
            return null;
        });
    }

    /** Runs the handlers until no message is due. Returns the number of messages, or throws the first failure. */
    public int handleDue() throws Exception {
        if (workers.timed.isEmpty()) {
            throw new IllegalStateException("no bean has @InboxSource: use @SpringBootTest, or import the handler");
        }
        return workers.handleDue();
    }

    /** Lists the outbox in order. Ids and traces differ in each run, so they are null. */
    public List<OutboxMessage> published() {
        return run(tables::published);
    }

    private <T> T run(ConnectionCallback<T> work) {
        return transaction.execute(status -> jdbc.execute(work));
    }
}
