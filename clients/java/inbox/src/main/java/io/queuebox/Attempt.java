package io.queuebox;

import io.queuebox.AttemptException.Kind;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Consumer;

/**
 * One attempt at one message. The handler's thread writes its outcome, unless the attempt is cancelled first. The cancelling thread then
 * ends the transaction and writes the outcome, without waiting for the handler.
 */
final class Attempt {
    final ClaimedRow row;
    final Lease lease;
    /** Gets the failure, or null, once the outcome is written. */
    final CompletableFuture<Throwable> ended = new CompletableFuture<>();
    /** Completes when the handler's thread is free again. */
    final CompletableFuture<Void> returned = new CompletableFuture<>();
    /** Whether a time limit will end what the attempt does now. A framework's hooks have none. */
    volatile boolean hasTimeLimit;

    private final InboxTable inbox;
    private final Options options;
    private final Failures failures;
    private final Threads threads;
    private Runnable removeName = () -> { };

    // The monitor guards these, so a cancellation never hits a thread or a connection that has gone on to other work.
    private Future<?> timeLimit;
    private LentConnection lent;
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
        lease = new Lease(inbox, threads, row, this::cancel);
    }

    void start(InboxHandler handler) {
        lease.start();
        threads.start(() -> run(handler));
    }

    void cancel(AttemptException cause) {
        if (!abort(cause)) {
            return;
        }
        try {
            writeFailure(cause);
        } finally {
            ended.complete(cause);
        }
    }

    private void run(InboxHandler handler) {
        Throwable failure = null;
        boolean isCommitted = false;
        Consumer<String> endSpan = null;
        try {
            endSpan = options.tracer() == null ? null : options.tracer().startAttempt(row);
            options.transactions().run(row, (message, tx) -> transact(handler, tx), this::leaveConnection);
        } catch (AfterCommitException error) {
            failure = error.getCause();
            isCommitted = true;
        } catch (Exception | Error error) {
            failure = error;
        }
        endCancellation();
        try {
            if (cancellation != null) {
                failure = cancellation;
            } else if (isCommitted) {
                failures.log(Level.ERROR, "message is processed, but a hook failed after the commit", row, failure);
            } else if (failure != null) {
                writeFailure(failure);
            }
            endSpan(endSpan, failure);
        } finally {
            returned.complete(null);
            if (cancellation == null) {
                ended.complete(failure);
            }
        }
    }

    private void endSpan(Consumer<String> end, Throwable failure) {
        try {
            if (end != null) {
                end.accept(failure == null ? null : failures.describe(failure));
            }
        } catch (RuntimeException error) {
            failures.log(Level.WARNING, "the tracer failed", row, error);
        }
    }

    /** Ends the transaction. Returns false if the attempt is ending in another way. */
    private synchronized boolean abort(AttemptException cause) {
        if (isOver) {
            return false;
        }
        cancellation = cause;
        stopTimers();
        if (handlerThread != null) {
            lent.revoke();
            handlerThread.interrupt();
            try {
                // An interrupt does not end a query.
                Abort.run(inbox, handlerConnection);
            } catch (Exception error) {
                failures.log(Level.WARNING, "cannot abort the connection of a cancelled handler", row, error);
            }
        }
        return true;
    }

    private void leaveConnection() {
        if (lent != null) {
            lent.revoke();
        }
        removeName.run();
    }

    private void transact(InboxHandler handler, Connection tx) throws Exception {
        inbox.isolate(tx);
        removeName = inbox.sessions.name(tx, row.token());
        // On SQLite a write in front keeps every other writer out, so no other worker can take over the message.
        if (inbox.dialect == Dialect.SQLITE && !inbox.change(tx, "renew", row, Map.of())) {
            throw Lease.takenOver();
        }
        var mark = TransactionMark.set(inbox.dialect, tx, row);
        allowCancellation(tx);
        try {
            handler.handle(row, lent.handle);
            options.transactions().flush();
            endTimeLimit();
            options.transactions().beforeCommit();
        } catch (Exception | Error failure) {
            checkTransaction(mark, failure);
            throw failure;
        }
        checkTransaction(mark, null);
        if (!inbox.change(tx, "complete", row, Map.of())) {
            throw Lease.takenOver();
        }
    }

    private void checkTransaction(TransactionMark mark, Throwable failure) throws SQLException {
        lent.keepToThisThread();
        lent.awaitCalls();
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
        lent = new LentConnection(tx, removeName);
        handlerThread = Thread.currentThread();
        handlerConnection = tx;
        var limit = options.handlerTimeout();
        if (limit != null) {
            hasTimeLimit = true;
            timeLimit = threads.startAt(System.nanoTime() + limit.toNanos(), () -> {
                failures.log(Level.WARNING, "cancelling a handler at its time limit", row, null);
                cancel(new AttemptException(Kind.TIMED_OUT, "exceeded its time limit of " + limit.toMillis() + "ms", null));
            });
        }
    }

    private synchronized void endTimeLimit() {
        if (cancellation != null) {
            throw cancellation;
        }
        hasTimeLimit = false;
        if (timeLimit != null) {
            timeLimit.cancel(false);
        }
    }

    private synchronized void endCancellation() {
        stopTimers();
        // A pool gives no connection to an interrupted thread.
        Thread.interrupted();
    }

    private synchronized void stopTimers() {
        isOver = true;
        hasTimeLimit = false;
        lease.stop();
        if (timeLimit != null) {
            timeLimit.cancel(false);
        }
    }

    private void writeFailure(Throwable failure) {
        if (AttemptException.is(failure, Kind.LOST)) {
            failures.log(Level.WARNING, failure.getMessage(), row, null);
            inbox.settle("forfeit", row, Map.of());
        } else if (AttemptException.is(failure, Kind.STOPPED)) {
            inbox.settle("release", row, Map.of());
        } else {
            fail(failure);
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
}
