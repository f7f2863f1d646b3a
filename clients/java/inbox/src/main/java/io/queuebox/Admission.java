package io.queuebox;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;

/**
 * Decides which claimed messages start. Two suspects never run together, so only the one that ends its process becomes a dead letter.
 * A suspect also runs without other messages, but only during a short quiet period.
 */
final class Admission {
    private static final long QUIET_NANOS = TimeUnit.SECONDS.toNanos(3);
    private static final long QUIET_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(30);
    private static final int SUSPECT_DELAY_MILLIS = 1000;

    private final InboxTable inbox;
    private final Options options;
    private long quietSince = System.nanoTime() - QUIET_INTERVAL_NANOS;
    private boolean hasClaimedSuspect;

    Admission(InboxTable inbox) {
        this.inbox = inbox;
        this.options = inbox.options;
    }

    /** Returns the messages that may start. It first writes the outcome of the others, which a crash then cannot hit. */
    List<ClaimedRow> admit(List<ClaimedRow> rows, Collection<Attempt> running, boolean isStopped) {
        hasClaimedSuspect = false;
        boolean runsSuspect = running.stream().anyMatch(attempt -> attempt.row.isSuspect(options.maxCrashes()));
        var admitted = new ArrayList<ClaimedRow>();
        for (var row : rows) {
            if (row.crashes() >= options.maxCrashes()) {
                inbox.failures.log(Level.ERROR, "message ended its worker too often, it is a dead letter now", row, null);
                inbox.deadLetter(row,
                        "crashes: its worker ended without an outcome " + row.crashes() + " times in a row; see why, then replay it");
            } else if (row.crashes() > 0 && row.attempt() >= options.maxAttempts()) {
                inbox.failures.log(Level.ERROR, "message lost its lease in its last attempt, it is a dead letter now", row, null);
                inbox.deadLetter(row, "handler: lost its lease in its last attempt");
            } else if (isStopped) {
                inbox.settle("release", row, Map.of());
            } else if (!row.isSuspect(options.maxCrashes())) {
                admitted.add(row);
            } else if (runsSuspect) {
                inbox.settle("postpone", row, Map.of("delay_ms", SUSPECT_DELAY_MILLIS));
            } else if (requestQuiet() && running.size() + rows.size() > 1) {
                inbox.settle("release", row, Map.of());
            } else {
                runsSuspect = true;
                admitted.add(row);
            }
        }
        return admitted;
    }

    int limit() {
        return isQuiet() ? 1 : options.maxConcurrency();
    }

    /** Returns the latest end of a pause, in nanoseconds from now. */
    long longestPause() {
        return isQuiet() ? quietSince + QUIET_NANOS - System.nanoTime() : Long.MAX_VALUE;
    }

    /** Begins a quiet period unless there was one recently, and says whether one is going on. */
    private boolean requestQuiet() {
        if (System.nanoTime() - quietSince >= QUIET_INTERVAL_NANOS) {
            quietSince = System.nanoTime();
        }
        hasClaimedSuspect = true;
        return isQuiet();
    }

    private boolean isQuiet() {
        return hasClaimedSuspect && System.nanoTime() - quietSince < QUIET_NANOS;
    }
}
