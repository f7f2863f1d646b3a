package shop;

import io.queuebox.InboxHandler;
import io.queuebox.InboxMessage;
import io.queuebox.InboxWorker;
import io.queuebox.spring.InboxSource;
import io.queuebox.spring.InboxWorkerCustomizer;
import io.queuebox.spring.QueueBoxAutoConfiguration;
import java.sql.Connection;
import java.util.concurrent.atomic.AtomicReference;
import javax.sql.DataSource;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Gives the worker program the transactions of Spring. */
final class ContractSpring {
    @InboxSource("orders")
    static class Unused implements InboxHandler {
        @Override
        public void handle(InboxMessage message, Connection tx) {
        }
    }

    private ContractSpring() {
    }

    /** Returns a builder as the auto-configuration has prepared it. */
    static InboxWorker.Builder builder(DataSource pool) {
        System.setProperty("queuebox.auto-startup", "false");
        var found = new AtomicReference<InboxWorker.Builder>();
        var context = new AnnotationConfigApplicationContext();
        context.registerBean(JdbcTransactionManager.class, () -> new JdbcTransactionManager(pool));
        context.registerBean(InboxWorkerCustomizer.class, () -> (source, builder) -> found.set(builder));
        context.register(Unused.class, QueueBoxAutoConfiguration.class);
        context.refresh();
        return found.get();
    }

    static void register(String phase, Runnable hook) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean readOnly) {
                if (phase.equals("beforeCommit")) {
                    hook.run();
                }
            }

            @Override
            public void afterCommit() {
                if (phase.equals("afterCommit")) {
                    hook.run();
                }
            }
        });
    }
}
