package io.queuebox;

import io.queuebox.AttemptException.Kind;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Future;
import java.util.function.Consumer;

/** One attempt at one message: its transaction, its lease and its outcome. */
final class Attempt {
    private final InboxTable inbox;
    private final Options options;
    private final Failures failures;
    private final Threads threads;
    private final ClaimedRow row;

    // The monitor guards these, so a cancellation never hits a thread or a connection that has gone on to other work.
    private final Map<String, Future<?>> timers = new HashMap<>();
    private Thread handlerThread;
    private Connection handlerConnection;
    private boolean isOver;
    private volatile AttemptException cancellation;

    Attempt(InboxTable inbox, Threads threads, ClaimedRow row) {
        this.inbox = inbox;
        this.options = inbox.options;
        this.failures = inbox.failures;
        this.threads = threads;
        this.row = row;
    }

    /** Runs the handler and writes the outcome. Returns the failure, or null. */
    Throwable run(InboxHandler handler) {
        if (inbox.dialect != Dialect.SQLITE) {
            leaseBeganAt(row.claimedNanos());
        }
        Throwable failure = null;
        boolean isCommitted = false;
        Consumer<String> endSpan = null;
        try {
            endSpan = options.tracer() == null ? null : options.tracer().startAttempt(row);
            options.transactions().run(row, (message, tx) -> transact(handler, tx));
        } catch (AfterCommitException error) {
            failure = error.getCause();
            isCommitted = true;
        } catch (Exception | Error error) {
            failure = cancellation == null ? error : cancellation;
        }
        endCancellation();
        if (isCommitted) {
            failures.log(Level.ERROR, "message is processed, but a hook failed after the commit", row, failure);
        } else if (AttemptException.is(failure, Kind.LOST)) {
            failures.log(Level.WARNING, failure.getMessage(), row, null);
        } else if (AttemptException.is(failure, Kind.STOPPED)) {
            inbox.settle("release", row, Map.of());
        } else if (failure != null) {
            fail(failure);
        }
        try {
            if (endSpan != null) {
                endSpan.accept(failure == null ? null : failures.describe(failure));
            }
        } catch (RuntimeException error) {
            failures.log(Level.WARNING, "the tracer failed", row, error);
        }
        return failure;
    }

    synchronized void cancel(AttemptException cause) {
        if (isOver || cancellation != null) {
            return;
        }
        cancellation = cause;
        if (handlerThread != null) {
            handlerThread.interrupt();
            try {
                // An interrupt does not end a query.
                Abort.run(inbox, handlerConnection);
            } catch (Exception error) {
                failures.log(Level.WARNING, "cannot abort the connection of a cancelled handler", row, error);
            }
        }
    }

    private void transact(InboxHandler handler, Connection tx) throws Exception {
        inbox.isolate(tx);
        // On SQLite a write in front keeps every other writer out, so no other worker can take over the message.
        if (inbox.dialect == Dialect.SQLITE && !inbox.change(tx, "renew", row, Map.of())) {
            throw takenOver();
        }
        var mark = TransactionMark.set(inbox.dialect, tx);
        try {
            allowCancellation(tx);
            handler.handle(row, tx);
            options.transactions().flush();
        } catch (Exception | Error failure) {
            checkTransaction(mark, failure);
            throw failure;
        }
        checkTransaction(mark, null);
        if (!inbox.change(tx, "complete", row, Map.of())) {
            throw takenOver();
        }
    }

    private void checkTransaction(TransactionMark mark, Throwable failure) throws SQLException {
        endCancellation();
        if (cancellation != null) {
            throw cancellation;
        }
        if (mark.wasEnded(failure)) {
            String text = "ended the worker's transaction, so its writes may be saved; check them before you replay the message";
            throw new AttemptException(Kind.ENDED, failure == null ? text : text + ": " + failures.describe(failure), failure);
        }
    }

    private synchronized void allowCancellation(Connection tx) {
        if (cancellation != null) {
            throw cancellation;
        }
        handlerThread = Thread.currentThread();
        handlerConnection = tx;
        var limit = options.handlerTimeout();
        if (limit != null) {
            setTimer("limit", System.nanoTime() + limit.toNanos(), () -> {
                failures.log(Level.WARNING, "cancelling a handler at its time limit", row, null);
                cancel(new AttemptException(Kind.TIMED_OUT, "exceeded its time limit of " + limit.toMillis() + "ms", null));
            });
        }
    }

    private synchronized void endCancellation() {
        isOver = true;
        timers.values().forEach(timer -> timer.cancel(false));
        // A pool gives no connection to an interrupted thread.
        Thread.interrupted();
    }

    private synchronized void setTimer(String name, long nanoTime, Runnable work) {
        var earlier = isOver ? null : timers.put(name, threads.startAt(nanoTime, work));
        if (earlier != null) {
            earlier.cancel(false);
        }
    }

    private void leaseBeganAt(long nanoTime) {
        setTimer("renewal", nanoTime + options.lease().toNanos() / 3, this::renew);
        setTimer("expiry", nanoTime + options.lease().toNanos(), () -> cancel(new AttemptException(Kind.LOST,
                "the lease of the message was not renewed in time; nothing of this attempt was saved: "
                        + "check that the database responds, and that the pool has more connections than maxConcurrency", null)));
    }

    private void renew() {
        // After the time limit the lease runs out, so that a handler cannot keep its message by ignoring that.
        if (cancellation != null && cancellation.kind != Kind.STOPPED) {
            return;
        }
        long begun = System.nanoTime();
        try {
            if (inbox.renew(row)) {
                leaseBeganAt(begun);
            } else {
                cancel(takenOver());
            }
        } catch (Exception error) {
            failures.log(Level.WARNING, "cannot renew the lease of a message", row, error);
            setTimer("renewal", begun + options.lease().toNanos() / 3, this::renew);
        }
    }

    private void fail(Throwable failure) {
        String reason = "handler: " + failures.describe(failure);
        boolean givesUp = Failures.causes(failure).stream().anyMatch(DeadLetterException.class::isInstance);
        if (givesUp || AttemptException.is(failure, Kind.ENDED) || row.attempt() + 1 >= options.maxAttempts()) {
            failures.log(Level.ERROR, "message failed, it is a dead letter now", row, failure);
            inbox.deadLetter(row, reason);
            return;
        }
        failures.log(Level.WARNING, "message failed", row, failure);
        int delay = (int) Threads.vary(Math.min(1000 << Math.min(row.attempt(), 10), 600_000), 0.2);
        boolean holds = (options.keepOrder() || options.waitForDeadLetters()) && row.aggregateId() != null;
        inbox.settle(holds ? "hold" : "retry", row, Map.of("error", reason, "delay_ms", delay));
    }

    private static AttemptException takenOver() {
        return new AttemptException(Kind.LOST, "another worker has taken over the message; nothing of this attempt was saved", null);
    }
}
