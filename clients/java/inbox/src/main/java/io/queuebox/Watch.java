package io.queuebox;

import java.lang.System.Logger.Level;
import java.util.Collection;
import java.util.Comparator;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.TimeUnit;

/** Watches for what stops a worker: handlers that hang, abandoned ones that outlive their attempts, and the locks of lost workers. */
final class Watch implements Runnable {
    private static final int MAX_ABANDONED = 100;
    private static final int STUCK_LEASES = 10;

    /** {@code settled} completes when the handler has returned or was reported. */
    private record Abandoned(Attempt attempt, CompletableFuture<Void> settled) {
    }

    private final InboxTable inbox;
    private final Options options;
    private final Collection<Attempt> running;
    private final Queue<Abandoned> abandoned = new ConcurrentLinkedQueue<>();
    private volatile boolean isClosed;

    Watch(InboxTable inbox, Collection<Attempt> running) {
        this.inbox = inbox;
        this.options = inbox.options;
        this.running = running;
    }

    /** Counts the handler of an ended attempt until it has returned. */
    void follow(Attempt attempt) {
        if (attempt.returned.isDone()) {
            return;
        }
        var handler = new Abandoned(attempt, attempt.returned.copy().orTimeout(1, TimeUnit.SECONDS).exceptionally(late -> {
            String what = attempt.isInHooks ? "a hook that still runs after its transaction" : "a handler that ignores its cancellation";
            inbox.failures.log(Level.WARNING, "abandoned " + what, attempt.row, null);
            return null;
        }));
        abandoned.add(handler);
        attempt.returned.thenRun(() -> abandoned.remove(handler));
    }

    /** Waits up to a second for cancelled handlers, and for hooks until the end of the grace period. */
    void close(long graceEnds) {
        isClosed = true;
        abandoned.stream().map(Abandoned::attempt).filter(attempt -> attempt.isInHooks).forEach(attempt ->
                attempt.returned.copy().completeOnTimeout(null, graceEnds - System.nanoTime(), TimeUnit.NANOSECONDS).join());
        abandoned.forEach(handler -> handler.settled().join());
    }

    boolean mayClaim() {
        return abandoned.size() < MAX_ABANDONED && !isOverdue();
    }

    /** Says which handlers keep the worker from taking messages, or returns null. */
    String stall() {
        var first = abandoned.peek();
        if (first != null && abandoned.size() >= MAX_ABANDONED) {
            return stall(MAX_ABANDONED + " abandoned handlers still run", first.attempt().row);
        }
        var stuck = running.stream().filter(attempt -> !attempt.hasTimeLimit).map(attempt -> attempt.row)
                .filter(row -> System.nanoTime() - row.claimedNanos() > STUCK_LEASES * options.lease().toNanos())
                .sorted(Comparator.comparingLong(ClaimedRow::claimedNanos)).toList();
        if (stuck.size() >= options.maxConcurrency()) {
            return stall("all handlers have run for more than " + STUCK_LEASES + " leases", stuck.get(0));
        }
        return null;
    }

    private static String stall(String reason, ClaimedRow oldest) {
        return "takes no messages: " + reason + ", the oldest for message " + oldest.rowId();
    }

    @Override
    public void run() {
        boolean wasStalled = false;
        try {
            while (!isClosed) {
                Thread.sleep(options.lease().toMillis() / 3);
                String stall = stall();
                if (stall != null && !wasStalled) {
                    inbox.failures.log(Level.ERROR, stall, null, null);
                }
                wasStalled = stall != null;
                evict();
            }
        } catch (InterruptedException stopped) {
            Thread.currentThread().interrupt();
        }
    }

    private void evict() {
        try {
            if (!isOverdue()) {
                inbox.sessions.evict();
            }
        } catch (Exception error) {
            inbox.failures.log(isClosed ? Level.DEBUG : Level.WARNING, "cannot end the sessions of lost workers", null, error);
        }
    }

    private boolean isOverdue() {
        return running.stream().anyMatch(attempt -> attempt.lease.isOverdue());
    }
}
