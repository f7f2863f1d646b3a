package io.queuebox.spring;

import io.queuebox.Outbox;
import io.queuebox.OutboxMessage;
import java.sql.Connection;
import java.util.UUID;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** The bean that publishes messages in Spring's current transaction. */
public final class OutboxTemplate {
    private final Database database;
    private final TransactionTemplate current;
    private final JdbcTemplate jdbc;
    private final Outbox outbox;
    private final Payloads payloads;

    OutboxTemplate(Database database, String schema, Payloads payloads) {
        CommitMark.install(database.manager());
        this.payloads = payloads;
        this.database = database;
        current = new TransactionTemplate(database.manager());
        current.setPropagationBehavior(TransactionDefinition.PROPAGATION_MANDATORY);
        jdbc = new JdbcTemplate(database.dataSource());
        outbox = new Outbox(schema);
    }

    /** Returns a message whose payload your application's mapper of Jackson has written. For JSON text, use {@code OutboxMessage.json}. */
    public OutboxMessage message(String topic, Object payload) {
        return OutboxMessage.json(topic, payloads.write(payload));
    }

    /** Publishes {@link #message} with a key, which is a string, a number, a UUID or null. */
    public UUID publish(String topic, Object key, Object payload) {
        return publish(message(topic, payload).withKey(key));
    }

    /** Writes a message to the outbox, and returns its id. Outside of a transaction, this is an error. */
    public UUID publish(OutboxMessage message) {
        if (!database.isInTransaction()) {
            throw new IllegalTransactionStateException("publish needs a transaction: call it in a handler or a @Transactional method, "
                    + "and not after the commit; a @TransactionalEventListener needs phase = BEFORE_COMMIT");
        }
        return current.execute(status -> {
            // Messages of a key are in order only if JPA has first locked the row that they are about.
            status.flush();
            return jdbc.execute((Connection tx) -> outbox.publish(tx, message));
        });
    }
}
