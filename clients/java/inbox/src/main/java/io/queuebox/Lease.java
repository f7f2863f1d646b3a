package io.queuebox;

import io.queuebox.AttemptException.Kind;
import java.lang.System.Logger.Level;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** Keeps a claimed message, by renewing its lease on another connection than the handler's. */
final class Lease {
    private static final int TICKS_PER_LEASE = 3;

    /** A handler that has closed its connection cannot hang on it. */
    volatile boolean hasSession = true;

    private final InboxTable inbox;
    private final Threads threads;
    private final ClaimedRow row;
    private final Consumer<AttemptException> cancel;
    private final long leaseNanos;

    private Future<?> timer;
    private int ticksSinceRenewal;
    private long renewedAt;
    private Long stoppedAt;

    Lease(InboxTable inbox, Threads threads, ClaimedRow row, Consumer<AttemptException> cancel) {
        this.inbox = inbox;
        this.threads = threads;
        this.row = row;
        this.cancel = cancel;
        leaseNanos = TimeUnit.MILLISECONDS.toNanos(row.leaseMillis());
        renewedAt = row.claimedNanos();
    }

    static AttemptException takenOver() {
        return new AttemptException(Kind.LOST, "another worker has taken over the message; nothing of this attempt was saved", null);
    }

    synchronized void start() {
        // On SQLite nobody else can write before the handler's transaction ends.
        if (inbox.dialect != Dialect.SQLITE) {
            timer = threads.startAt(renewedAt + leaseNanos / TICKS_PER_LEASE, this::tick);
        }
    }

    synchronized void stop() {
        if (timer != null && stoppedAt == null) {
            stoppedAt = System.nanoTime();
            timer.cancel(false);
        }
    }

    /** Says whether the lease has ended and its attempt may still regain it. A claim would take over from this very worker then. */
    synchronized boolean isOverdue() {
        long now = System.nanoTime();
        return timer != null && now - renewedAt > leaseNanos && (stoppedAt == null || now - stoppedAt < leaseNanos);
    }

    private void tick() {
        long begun = System.nanoTime();
        int ticks;
        synchronized (this) {
            if (stoppedAt != null) {
                return;
            }
            // Ticks count instead of the time, since a process that was frozen may still have its message.
            ticks = ++ticksSinceRenewal;
            timer = threads.startAt(begun + leaseNanos / TICKS_PER_LEASE, this::tick);
        }
        if (ticks < TICKS_PER_LEASE) {
            renew(begun);
            return;
        }
        cancel.accept(new AttemptException(Kind.NOT_RENEWED,
                "the lease of the message was not renewed in time: "
                        + "check that the database responds, and that the pool has more connections than maxConcurrency", null));
    }

    private void renew(long begun) {
        try {
            if (inbox.renew(row, hasSession)) {
                setRenewed(begun);
            } else {
                cancel.accept(takenOver());
            }
        } catch (Exception error) {
            inbox.failures.log(Level.WARNING, "cannot renew the lease of a message", row, error);
        }
    }

    private synchronized void setRenewed(long begun) {
        ticksSinceRenewal = 0;
        renewedAt = Math.max(renewedAt, begun);
    }
}
