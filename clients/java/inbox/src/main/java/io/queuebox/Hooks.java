package io.queuebox;

import java.util.Collections;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;

/**
 * Decides when an attempt stops waiting for the hooks after its transaction. They keep their connection, so the abandoned hooks of all
 * workers get only half of a pool's other connections. The rest is for the application.
 */
final class Hooks {
    /** Hooks keep their place for this time, so that quick ones stay in order. */
    static final long PATIENCE_NANOS = TimeUnit.SECONDS.toNanos(1);
    static final String STAYS = "a slow hook keeps its place, because no more connections can be spared: give its calls a time-out";

    private static final int LIMIT_OF_UNKNOWN_POOL = 4;
    private static final Map<DataSource, AtomicInteger> ABANDONED = Collections.synchronizedMap(new WeakHashMap<>());

    private Hooks() {
    }

    /** Counts a hook until it has returned, unless the limit is reached. */
    static boolean tryToAbandon(Options options, CompletableFuture<Void> returned) {
        int limit = Hikari.setting(options.dataSource(), "MaximumPoolSize") instanceof Integer size
                ? (size - options.maxConcurrency()) / 2 : LIMIT_OF_UNKNOWN_POOL;
        var count = ABANDONED.computeIfAbsent(options.dataSource(), pool -> new AtomicInteger());
        if (count.getAndUpdate(now -> now < limit ? now + 1 : now) >= limit) {
            return false;
        }
        returned.thenRun(count::decrementAndGet);
        return true;
    }
}
