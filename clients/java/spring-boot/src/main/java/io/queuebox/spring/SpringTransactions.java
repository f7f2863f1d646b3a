package io.queuebox.spring;

import io.queuebox.AfterCommitException;
import io.queuebox.InboxHandler;
import io.queuebox.InboxMessage;
import io.queuebox.TransactionRunner;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;
import org.springframework.transaction.support.TransactionTemplate;

/** Runs handlers in transactions of Spring, on the connection that JPA and {@code JdbcTemplate} use too. */
final class SpringTransactions implements TransactionRunner {
    /** They learn whether each attempt was committed, and how long it took. */
    final List<BiConsumer<Boolean, Duration>> listeners = new CopyOnWriteArrayList<>();
    private final Database database;
    private final PlatformTransactionManager manager;
    private final IsolationLevels levels;
    private final boolean holdsConnection;
    private final boolean limitsListeners;

    SpringTransactions(Database database, IsolationLevels levels, boolean limitsListeners) {
        this.database = database;
        this.levels = levels;
        this.limitsListeners = limitsListeners;
        manager = database.manager();
        holdsConnection = EndHook.holdsConnection(manager);
    }

    @Override
    public void run(InboxMessage message, InboxHandler work) throws Exception {
        run(message, work, () -> { });
    }

    @Override
    public void run(InboxMessage message, InboxHandler work, Runnable atEnd) throws Exception {
        long begun = System.nanoTime();
        var isCommitted = new AtomicBoolean();
        try {
            transact(message, work, outcome -> {
                isCommitted.set(outcome);
                atEnd.run();
            });
        } catch (RuntimeException | Error failure) {
            if (isCommitted.get()) {
                throw new AfterCommitException(failure);
            }
            throw failure;
        } finally {
            listeners.forEach(listener -> listener.accept(isCommitted.get(), Duration.ofNanos(System.nanoTime() - begun)));
        }
    }

    private void transact(InboxMessage message, InboxHandler work, Consumer<Boolean> atEnd) throws Exception {
        var status = manager.getTransaction(TransactionDefinition.withDefaults());
        try {
            if (!database.isInTransaction()) {
                throw new IllegalStateException("the transaction manager does not share its JDBC connection: set a JpaDialect");
            }
            TransactionSynchronizationManager.registerSynchronization(new EndHook(atEnd, holdsConnection));
            work.handle(message, DataSourceUtils.getConnection(database.dataSource()));
        } catch (Exception | Error failure) {
            try {
                manager.rollback(status);
            } catch (RuntimeException broken) {
                failure.addSuppressed(broken);
            }
            throw failure;
        }
        manager.commit(status);
    }

    @Override
    public Integer isolation() {
        return levels.declared;
    }

    @Override
    public void beforeHandler(Integer isolation, Consumer<Boolean> beforeHooks) {
        levels.enter(isolation);
        TransactionSynchronizationManager.registerSynchronization(new EndHook(beforeHooks, true));
    }

    @Override
    public void flush() {
        new TransactionTemplate(manager).executeWithoutResult(TransactionStatus::flush);
        if (limitsListeners) {
            runHooks();
        }
    }

    @Override
    public void beforeCommit() {
        if (!limitsListeners) {
            runHooks();
        }
    }

    /**
     * Runs the hooks before the commit. The manager would call them after the worker has completed the message, when nothing
     * renews the lease or checks the transaction any more.
     */
    private void runHooks() {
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
}
