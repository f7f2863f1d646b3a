package io.queuebox;

import io.queuebox.AttemptException.Kind;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;

/**
 * One attempt at one message. The handler's thread writes its outcome, unless the attempt is cancelled first. The cancelling thread then
 * ends the transaction and writes the outcome, without waiting for the handler. A timer writes it if a hook hangs afterwards.
 */
final class Attempt {
    private static final String RENEWED =
            " (the lease was renewed meanwhile: at this isolation level, set a lease of more than three times the handler's duration)";

    final ClaimedRow row;
    final Lease lease;
    /** Gets the failure, or null, once the outcome is written. */
    final CompletableFuture<Throwable> ended = new CompletableFuture<>();
    /** Completes when the handler's thread is free again. */
    final CompletableFuture<Void> returned = new CompletableFuture<>();
    /** Whether a time limit will end what the attempt does now. A framework's hooks have none. */
    volatile boolean hasTimeLimit;
    /** Whether the transaction has ended without a cancellation, and only hooks are left. */
    volatile boolean isInHooks;

    private final InboxTable inbox;
    private final Options options;
    private final Failures failures;
    private final Threads threads;
    private final Deadline deadline;
    private final boolean waitsForHooks;
    private final AtomicBoolean hasOutcome = new AtomicBoolean();
    private final AtomicBoolean isHookReported = new AtomicBoolean();
    private Runnable removeName = () -> { };
    private Throwable rollbackCause;
    private boolean isCompleting;
    private volatile String hint = "";
    private volatile boolean isGraceOver;

    // The monitor guards these, so a cancellation never hits a thread or a connection that has gone on to other work.
    private Future<?> timeLimit;
    private LentConnection lent;
    private Thread handlerThread;
    private Connection handlerConnection;
    private boolean isOver;
    private volatile AttemptException cancellation;

    Attempt(InboxTable inbox, Threads threads, ClaimedRow row, boolean waitsForHooks) {
        this.inbox = inbox;
        this.options = inbox.options;
        this.failures = inbox.failures;
        this.threads = threads;
        this.row = row;
        this.waitsForHooks = waitsForHooks;
        deadline = new Deadline(inbox);
        lease = new Lease(inbox, threads, row, this::cancel);
    }

    void start(InboxHandler handler) {
        lease.start();
        threads.start(() -> run(handler));
    }

    void cancel(AttemptException cause) {
        if (abort(cause)) {
            end(cause);
        } else if (cause.kind == Kind.STOPPED) {
            isGraceOver = true;
        }
    }

    /** Ends the attempt while its handler's thread is still busy. */
    private void end(Throwable failure) {
        try {
            if (failure != null) {
                writeFailure(failure);
            }
        } finally {
            ended.complete(failure);
        }
    }

    private synchronized void beforeHooks(boolean isCommitted) {
        deadline.stop();
        if (cancellation == null && !isInHooks) {
            stopTimers();
            isInHooks = true;
            watchHooks(isCommitted ? null
                    : Objects.requireNonNullElse(rollbackCause, new AttemptException(Kind.NOT_COMMITTED, "the commit failed", null)));
        }
    }

    private synchronized void watchHooks(Throwable failure) {
        if (waitsForHooks || hasOutcome.get()) {
            return;
        }
        timeLimit = threads.startAt(System.nanoTime() + Hooks.PATIENCE_NANOS, () -> {
            if (!isGraceOver && !Hooks.tryToAbandon(options, returned)) {
                if (!isHookReported.getAndSet(true)) {
                    failures.log(Level.WARNING, Hooks.STAYS, row, null);
                }
                watchHooks(failure);
            } else if (!hasOutcome.getAndSet(true)) {
                end(failure);
            }
        });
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
            failure = isOwnConflict(error) ? new AttemptException(Kind.RESTARTED, "the completion has met a conflict", error) : error;
        }
        deadline.stop();
        boolean writesOutcome = !hasOutcome.getAndSet(true);
        endCancellation();
        try {
            if (cancellation != null) {
                failure = cancellation;
            } else if (isCommitted) {
                failures.log(Level.ERROR, "message is processed, but a hook failed after the commit", row, failure);
            } else if (failure != null && writesOutcome) {
                writeFailure(failure);
            }
            endSpan(endSpan, failure);
        } finally {
            returned.complete(null);
            if (cancellation == null && writesOutcome) {
                ended.complete(failure);
            }
        }
    }

    private boolean isOwnConflict(Throwable failure) {
        // A conflict with the renewal would come back in each attempt.
        return isCompleting && hint.isEmpty() && inbox.dialect == Dialect.POSTGRESQL && inbox.conflicts.forgive(row, failure);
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
                Abort.run(inbox, handlerConnection, row);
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
        try {
            callHandler(handler, tx);
            complete(tx);
        } catch (Exception | Error failure) {
            rollbackCause = failure;
            throw failure;
        }
    }

    private void callHandler(InboxHandler handler, Connection tx) throws Exception {
        deadline.start(tx);
        inbox.pooler.avoidNames(tx);
        options.transactions().beforeHandler(inbox.isolateHandler(tx), this::beforeHooks);
        removeName = inbox.sessions.name(tx, row.token());
        // On SQLite a write in front keeps every other writer out, so no other worker can take over the message.
        if (inbox.dialect == Dialect.SQLITE && !inbox.change(tx, "renew", row, Map.of())) {
            throw Lease.takenOver();
        }
        boolean isProbe = inbox.sessions.beginsProbe();
        boolean mayQuery = inbox.dialect == Dialect.POSTGRESQL && !isProbe && !inbox.sessions.avoidsSnapshot.get();
        var mark = TransactionMark.set(inbox, tx, row, mayQuery);
        allowCancellation(tx);
        deadline.stop();
        try {
            handler.handle(row, lent.handle);
            options.transactions().flush();
            endTimeLimit();
            options.transactions().beforeCommit();
        } catch (Exception | Error failure) {
            checkTransaction(mark, mayQuery, failure);
            restartIfLevelWasRefused(mayQuery, failure);
            throw failure;
        }
        checkTransaction(mark, mayQuery, null);
        if (isProbe) {
            inbox.sessions.learn(!"read committed".equals(Sql.run(tx, "SELECT current_setting('transaction_isolation')")));
        }
    }

    private void complete(Connection tx) throws SQLException {
        isCompleting = true;
        try {
            if (!inbox.change(tx, "complete", row, Map.of())) {
                throw Lease.takenOver();
            }
        } catch (SQLException error) {
            long millis = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - row.claimedNanos());
            boolean hasChanged = inbox.dialect == Dialect.POSTGRESQL
                    ? Conflicts.SERIALIZATION_FAILURE.equals(error.getSQLState()) : error.getErrorCode() == 1020;
            if (hasChanged && millis >= row.leaseMillis() / 3) {
                hint = RENEWED;
                lengthenLease(millis);
            }
            throw error;
        }
    }

    /** Keeps a slow handler working whose level comes from an annotation, which may be older than its effect on the worker. */
    private void lengthenLease(long handlerMillis) {
        if (options.transactions().isolation() != null) {
            int millis = inbox.leaseMillis.accumulateAndGet((int) Math.min(6 * handlerMillis, Integer.MAX_VALUE), Math::max);
            failures.log(Level.WARNING, "the handler's isolation level allows no renewal, so the lease is now " + millis + "ms", row, null);
        }
    }

    private void checkTransaction(TransactionMark mark, boolean hasSnapshot, Throwable failure) throws SQLException {
        lent.keepToThisThread();
        lent.awaitCalls();
        endCancellation();
        if (cancellation != null) {
            throw cancellation;
        }
        deadline.start(mark.tx());
        try {
            if (mark.wasEnded(lent, failure)) {
                String text = "ended the worker's transaction, so its writes may be saved; check them before you replay the message";
                throw new AttemptException(Kind.ENDED, failure == null ? text : text + ": " + failures.describe(failure), failure);
            }
        } catch (SQLException error) {
            // PostgreSQL's driver gives the error that has failed the transaction as the cause, even if the handler hides it.
            restartIfLevelWasRefused(hasSnapshot, error);
            // The check fails on a lost connection, and on PostgreSQL after a failed statement. Both are ordinary failures.
            if (failure == null) {
                throw error;
            }
        }
    }

    private void restartIfLevelWasRefused(boolean hasSnapshot, Throwable error) {
        if (hasSnapshot && Failures.causes(error).stream().anyMatch(it -> String.valueOf(it.getMessage()).contains("SET TRANSACTION"))) {
            inbox.sessions.learn(true);
            throw new AttemptException(Kind.RESTARTED, "a handler runs SET TRANSACTION", null);
        }
    }

    private synchronized void allowCancellation(Connection tx) throws SQLException {
        if (cancellation != null) {
            throw cancellation;
        }
        lent = new LentConnection(tx, () -> {
            lease.hasSession = false;
            removeName.run();
        });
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
        } else if (AttemptException.is(failure, Kind.STOPPED) || AttemptException.is(failure, Kind.RESTARTED)) {
            inbox.settle("release", row, Map.of());
        } else {
            fail(failure);
        }
    }

    private void fail(Throwable failure) {
        inbox.pooler.advise(failure);
        String reason = "handler: " + failures.describe(failure) + hint;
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
