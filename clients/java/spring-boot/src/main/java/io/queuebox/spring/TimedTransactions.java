package io.queuebox.spring;

import io.queuebox.AfterCommitException;
import io.queuebox.InboxHandler;
import io.queuebox.InboxMessage;
import io.queuebox.TransactionRunner;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.BiConsumer;

/** Tells its listeners whether each attempt was committed, and how long it took. */
final class TimedTransactions implements TransactionRunner {
    final List<BiConsumer<Boolean, Duration>> listeners = new CopyOnWriteArrayList<>();
    private final TransactionRunner inner;

    TimedTransactions(TransactionRunner inner) {
        this.inner = inner;
    }

    @Override
    public void run(InboxMessage message, InboxHandler work) throws Exception {
        run(message, work, () -> { });
    }

    @Override
    public void run(InboxMessage message, InboxHandler work, Runnable atEnd) throws Exception {
        long begun = System.nanoTime();
        boolean isCommitted = false;
        try {
            inner.run(message, work, atEnd);
            isCommitted = true;
        } catch (AfterCommitException error) {
            isCommitted = true;
            throw error;
        } finally {
            for (var listener : listeners) {
                listener.accept(isCommitted, Duration.ofNanos(System.nanoTime() - begun));
            }
        }
    }

    @Override
    public void flush() {
        inner.flush();
    }

    @Override
    public void beforeCommit() {
        inner.beforeCommit();
    }
}
