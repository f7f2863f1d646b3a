package io.queuebox.spring;

import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Marks a transaction whose commit has begun. In {@code afterCommit()}, Spring still calls it active, but never commits what is written
 * there. The mark is a synchronization, so Spring suspends it for {@code REQUIRES_NEW} and removes it at the end.
 */
final class CommitMark implements TransactionExecutionListener, TransactionSynchronization {
    private static final CommitMark MARK = new CommitMark();

    static void install(PlatformTransactionManager manager) {
        if (manager instanceof ConfigurableTransactionManager configurable) {
            configurable.addListener(MARK);
        }
    }

    static boolean isSet() {
        return TransactionSynchronizationManager.getSynchronizations().contains(MARK);
    }

    /** Spring calls it after all hooks that may still write. */
    @Override
    public void beforeCommit(TransactionExecution transaction) {
        if (transaction.isNewTransaction() && TransactionSynchronizationManager.isSynchronizationActive()) {
            TransactionSynchronizationManager.registerSynchronization(this);
        }
    }
}
