package io.queuebox;

import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;

/** The worker's own statements and transactions. */
final class InboxTable {
    interface Work<T> {
        T run(Connection connection) throws Exception;
    }

    /** After this number of full batches in a row, the worker tries take.sql. clients/sql/README.md has the rule. */
    private static final int BACKLOG_BATCHES = 4;

    final Options options;
    final Failures failures;
    final Sessions sessions = new Sessions(this);
    final Conflicts conflicts = new Conflicts();
    final Pooler pooler;
    /** The lease of new claims. */
    final AtomicInteger leaseMillis;
    /** It is known from the first connection on, since a worker may start while its database is down. */
    volatile Dialect dialect;
    private final Map<String, List<Sql>> statements = new ConcurrentHashMap<>();
    private final AtomicBoolean ignoresDeclaredLevel = new AtomicBoolean();
    private volatile long fullBatches;

    InboxTable(Options options, Failures failures) {
        this.options = options;
        this.failures = failures;
        pooler = new Pooler(failures);
        Hikari.limitLogins(options.dataSource(), options.lease());
        leaseMillis = new AtomicInteger((int) options.lease().toMillis());
    }

    static <T> T inTransaction(Connection connection, Work<T> work) throws Exception {
        boolean autoCommit = connection.getAutoCommit();
        connection.setAutoCommit(false);
        try {
            T result = work.run(connection);
            connection.commit();
            connection.setAutoCommit(autoCommit);
            return result;
        } catch (Exception | Error failure) {
            try {
                connection.rollback();
                connection.setAutoCommit(autoCommit);
            } catch (SQLException broken) {
                if (broken != failure) {
                    failure.addSuppressed(broken);
                }
            }
            throw failure;
        }
    }

    void identify(Connection connection) throws SQLException {
        var found = dialect == null ? Dialect.of(connection).requireInbox() : dialect;
        if (found == Dialect.SQLITE && options.maxConcurrency() > 1) {
            throw new IllegalArgumentException("maxConcurrency: must be 1 on SQLite, which has one writer at a time");
        }
        dialect = found;
    }

    /** Sets the level of a transaction that has just begun. Returns that level, or null if it is the connection's. */
    Integer isolate(Connection tx, Integer wanted) throws SQLException {
        // With a snapshot, claims wait for each other, and MariaDB and SQL Server refuse to change a row after a renewal.
        if (wanted == null && (dialect == Dialect.MYSQL || dialect == Dialect.SQLSERVER)) {
            return isolate(tx, Connection.TRANSACTION_READ_COMMITTED);
        }
        if (wanted != null && dialect != Dialect.SQLITE) {
            try (var statement = tx.createStatement()) {
                statement.execute("SET TRANSACTION ISOLATION LEVEL " + Options.LEVELS.get(wanted));
            }
        }
        return wanted;
    }

    /** Sets a handler's level. One that only its annotation asks for must not stop a handler that has worked without it. */
    Integer isolateHandler(Connection tx) throws SQLException {
        try {
            return isolate(tx, ignoresDeclaredLevel.get() ? null : options.level());
        } catch (SQLException error) {
            if (options.isolation() != null || dialect != Dialect.POSTGRESQL || !"25001".equals(error.getSQLState())) {
                throw error;
            }
            if (!ignoresDeclaredLevel.getAndSet(true)) {
                failures.log(Level.WARNING, "cannot set the isolation level that the handler declares, because its transaction begins "
                        + "with a query; it runs at the connection's level, so set that in the pool", null, null);
            }
            throw new AttemptException(AttemptException.Kind.RESTARTED, "the transaction begins with a query", null);
        }
    }

    List<ClaimedRow> claim(int count) throws Exception {
        return connect(connection -> {
            if (dialect == Dialect.POSTGRESQL && fullBatches >= BACKLOG_BATCHES) {
                var taken = claim(connection, "take", count);
                if (!taken.isEmpty()) {
                    return taken;
                }
            }
            if (statements("claim").size() == 1) {
                return claim(connection, "claim", count);
            }
            var removeName = sessions.name(connection, "");
            try {
                return inTransaction(connection, tx -> {
                    isolate(tx, null);
                    return claim(tx, "claim", count);
                });
            } finally {
                removeName.run();
            }
        });
    }

    private List<ClaimedRow> claim(Connection connection, String file, int count) throws SQLException {
        long begun = System.nanoTime();
        int lease = leaseMillis.get();
        var values = values(Map.of("lease_ms", lease, "batch", count, "cand_limit", Math.min(Math.max(3 * count, 50), 500)));
        var claimed = new ArrayList<ClaimedRow>();
        for (var parts = statements(file).iterator(); parts.hasNext();) {
            var sql = parts.next().on(dialect, connection);
            try (var statement = connection.prepareStatement(sql.text())) {
                sql.bind(statement, values);
                if (parts.hasNext()) {
                    statement.execute();
                    continue;
                }
                for (var rows = sql.query(statement); rows.next();) {
                    claimed.add(ClaimedRow.read(dialect, rows, begun, lease));
                }
                if (dialect == Dialect.SQLSERVER) {
                    // An error of the COMMIT comes after the rows.
                    statement.getMoreResults();
                }
            }
        }
        fullBatches = claimed.size() == count ? fullBatches + 1 : 0;
        return claimed;
    }

    /** Runs a statement for a claimed message. False means that the message is not this worker's any more. */
    boolean change(Connection connection, String name, ClaimedRow row, Map<String, Object> more) throws SQLException {
        var values = new HashMap<>(more);
        values.putAll(row.claim());
        if (update(connection, name, values) || name.equals("forfeit")) {
            return true;
        }
        // The lease may only have ended, without another worker taking over.
        return dialect != Dialect.SQLITE && update(connection, "regain", values) && update(connection, name, values);
    }

    /** Runs a statement, and says whether it has changed a row. */
    boolean update(Connection connection, String name, Map<String, Object> more) throws SQLException {
        var sql = statements(name).get(0).on(dialect, connection);
        try (var statement = connection.prepareStatement(sql.text())) {
            sql.bind(statement, values(more));
            if (dialect != Dialect.SQLSERVER) {
                return sql.update(statement) > 0;
            }
            var count = statement.executeQuery();
            return count.next() && count.getInt(1) > 0;
        }
    }

    /** Runs a statement, and returns its first column. */
    List<String> query(Connection connection, String name, Map<String, Object> more) throws SQLException {
        var column = new ArrayList<String>();
        var sql = statements(name).get(0).on(dialect, connection);
        try (var statement = connection.prepareStatement(sql.text())) {
            sql.bind(statement, values(more));
            for (var rows = sql.query(statement); rows.next();) {
                column.add(rows.getString(1));
            }
        }
        return column;
    }

    boolean renew(ClaimedRow row, boolean hasSession) throws Exception {
        return connect(connection -> {
            if (hasSession && sessions.isGone(connection, row)) {
                throw new AttemptException(AttemptException.Kind.NOT_RENEWED,
                        "the handler's transaction has no session in the database", null);
            }
            return change(connection, "renew", row, Map.of());
        });
    }

    void deadLetter(ClaimedRow row, String reason) {
        settle(options.waitForDeadLetters() ? "block" : "dead", row, Map.of("error", reason));
    }

    /** Writes an outcome. A processed message stays as it is, so this is right after a lost commit response. */
    void settle(String name, ClaimedRow row, Map<String, Object> more) {
        try {
            connect(connection -> change(connection, name, row, more) || change(connection, "forfeit", row, Map.of()));
        } catch (Exception error) {
            failures.log(Level.ERROR, "cannot write the state of a message, it is free again when its lease ends", row, error);
        }
    }

    /** Runs work with auto-commit, and waits for each response no longer than a lease. */
    <T> T connect(Work<T> work) throws Exception {
        // The network timeout closes the connection itself. This also covers the pool's checks, which come first.
        var deadline = new Deadline(this);
        deadline.start(null);
        try {
            return Tracing.untraced(() -> withConnection(work));
        } finally {
            deadline.stop();
        }
    }

    private <T> T withConnection(Work<T> work) throws Exception {
        try (var connection = options.dataSource().getConnection()) {
            identify(connection);
            int timeout = connection.getNetworkTimeout();
            boolean autoCommit = connection.getAutoCommit();
            connection.setNetworkTimeout(Runnable::run, (int) options.lease().toMillis());
            connection.setAutoCommit(true);
            try {
                if (dialect == Dialect.POSTGRESQL) {
                    pooler.detect(connection);
                    pooler.avoidNames(connection);
                }
                return work.run(connection);
            } finally {
                if (!connection.isClosed()) {
                    connection.setAutoCommit(autoCommit);
                    connection.setNetworkTimeout(Runnable::run, timeout);
                }
            }
        }
    }

    private Map<String, Object> values(Map<String, Object> more) {
        var values = new HashMap<>(more);
        values.put("source", options.source());
        values.putIfAbsent("lease_ms", (int) options.lease().toMillis());
        return values;
    }

    List<Sql> statements(String name) {
        return statements.computeIfAbsent(name, file -> Sql.read(dialect, options.schema(), file));
    }
}
