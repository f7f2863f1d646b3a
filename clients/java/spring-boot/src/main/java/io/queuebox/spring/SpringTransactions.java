package io.queuebox.spring;

import io.queuebox.AfterCommitException;
import io.queuebox.InboxHandler;
import io.queuebox.InboxMessage;
import io.queuebox.TransactionRunner;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.sql.DataSource;
import org.springframework.beans.BeanWrapperImpl;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;
import org.springframework.transaction.support.TransactionTemplate;

/** Runs handlers in transactions of Spring, on the connection that JPA and {@code JdbcTemplate} use too. */
record SpringTransactions(PlatformTransactionManager manager, DataSource dataSource, boolean holdsConnection)
        implements TransactionRunner {
    /** The manager names its data source, so the two cannot belong to different databases. */
    static SpringTransactions of(PlatformTransactionManager manager) {
        var bean = new BeanWrapperImpl(manager);
        if (bean.isReadableProperty("dataSource") && bean.getPropertyValue("dataSource") instanceof DataSource dataSource) {
            return new SpringTransactions(manager, dataSource, EndHook.holdsConnection(manager));
        }
        throw new IllegalArgumentException("QueueBox needs a transaction manager for JDBC or JPA, not a " + manager.getClass().getName());
    }

    boolean isActive() {
        // After a commit, event listeners still see the connection, but synchronization has ended.
        return TransactionSynchronizationManager.isSynchronizationActive() && TransactionSynchronizationManager.hasResource(dataSource);
    }

    @Override
    public void run(InboxMessage message, InboxHandler work) throws Exception {
        run(message, work, () -> { });
    }

    @Override
    public void run(InboxMessage message, InboxHandler work, Runnable atEnd) throws Exception {
        var status = manager.getTransaction(TransactionDefinition.withDefaults());
        try {
            if (!isActive()) {
                throw new IllegalStateException("the transaction manager does not share its JDBC connection: set a JpaDialect");
            }
            TransactionSynchronizationManager.registerSynchronization(new EndHook(atEnd, holdsConnection));
            work.handle(message, DataSourceUtils.getConnection(dataSource));
        } catch (Exception | Error failure) {
            try {
                manager.rollback(status);
            } catch (RuntimeException broken) {
                failure.addSuppressed(broken);
            }
            throw failure;
        }
        commit(status);
    }

    @Override
    public void flush() {
        new TransactionTemplate(manager).executeWithoutResult(TransactionStatus::flush);
    }

    /**
     * Runs the hooks before the commit. The manager would call them after the worker has completed the message, when nothing
     * renews the lease or checks the transaction any more.
     */
    @Override
    public void beforeCommit() {
        new TransactionTemplate(manager).executeWithoutResult(status -> {
            boolean hasHooks = !TransactionSynchronizationManager.getSynchronizations().stream().allMatch(EndHook.class::isInstance);
            if (hasHooks && !status.isRollbackOnly()) {
                TransactionSynchronizationUtils.triggerBeforeCommit(false);
                status.flush();
                TransactionSynchronizationUtils.triggerBeforeCompletion();
                AfterOnly.replaceHooks();
            }
        });
    }

    private void commit(TransactionStatus status) {
        var isCommitted = new AtomicBoolean();
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCompletion(int outcome) {
                isCommitted.set(outcome == STATUS_COMMITTED);
            }
        });
        try {
            manager.commit(status);
        } catch (RuntimeException | Error failure) {
            if (isCommitted.get()) {
                throw new AfterCommitException(failure);
            }
            throw failure;
        }
    }
}
