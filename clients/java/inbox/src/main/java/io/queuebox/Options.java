package io.queuebox;

import java.sql.Connection;
import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import javax.sql.DataSource;

/** The options of a worker, which {@link InboxWorker.Builder} explains. */
record Options(DataSource dataSource, String source, String schema, boolean keepOrder, boolean waitForDeadLetters, boolean listen,
        int maxConcurrency, int maxAttempts, int maxCrashes, Duration pollInterval, Duration lease, Duration shutdownGrace,
        Duration handlerTimeout, Integer isolation, InboxTracer tracer, TransactionRunner transactions) {
    static final Map<Integer, String> LEVELS = Map.of(Connection.TRANSACTION_READ_COMMITTED, "READ COMMITTED",
            Connection.TRANSACTION_REPEATABLE_READ, "REPEATABLE READ", Connection.TRANSACTION_SERIALIZABLE, "SERIALIZABLE");

    Options {
        Objects.requireNonNull(dataSource, "dataSource: required");
        Objects.requireNonNull(transactions, "transactions: required");
        if (source == null || source.isBlank()) {
            throw new IllegalArgumentException("source: required");
        }
        Dialect.checkSchema(schema);
        positive("maxConcurrency", maxConcurrency);
        positive("maxAttempts", maxAttempts);
        positive("maxCrashes", maxCrashes);
        checkDuration("pollInterval", pollInterval, 1);
        checkDuration("lease", lease, 100);
        checkDuration("shutdownGrace", shutdownGrace, 0);
        if (handlerTimeout != null) {
            checkDuration("handlerTimeout", handlerTimeout, 1);
        }
        checkIsolation(isolation, transactions.isolation());
        if (Hikari.setting(dataSource, "MaximumPoolSize") instanceof Integer size && size > 0 && maxConcurrency >= size) {
            throw new IllegalArgumentException("maxConcurrency: must be less than the " + size + " connections of the pool");
        }
    }

    /** Returns the isolation level of handlers, or null for the default. */
    Integer level() {
        return isolation != null ? isolation : transactions.isolation();
    }

    private static void checkIsolation(Integer option, Integer declared) {
        Integer level = option != null ? option : declared;
        if (level != null && !LEVELS.containsKey(level)) {
            throw new IllegalArgumentException(
                    "isolation: unsupported value " + level + ": must be one of READ_COMMITTED, REPEATABLE_READ, SERIALIZABLE");
        }
        if (declared != null && !declared.equals(level)) {
            throw new IllegalArgumentException("isolation: the handler declares " + LEVELS.get(declared) + ": remove one of the two");
        }
    }

    static int positive(String name, int value) {
        if (value < 1) {
            throw new IllegalArgumentException(name + ": invalid value " + value + ": must be at least 1");
        }
        return value;
    }

    // JDBC and SQL Server count milliseconds in 32 bits.
    private static void checkDuration(String name, Duration value, int leastMillis) {
        if (value == null || value.compareTo(Duration.ofMillis(leastMillis)) < 0 || value.compareTo(Duration.ofDays(24)) > 0) {
            throw new IllegalArgumentException(name + ": invalid value " + value + ": must be from " + leastMillis + "ms to 24 days");
        }
    }
}
