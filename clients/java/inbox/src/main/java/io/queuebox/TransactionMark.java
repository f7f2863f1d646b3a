package io.queuebox;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.Set;

/**
 * A mark that ends with the worker's transaction. If it is gone after the handler, that has committed or rolled back, and another
 * attempt could repeat its writes.
 */
record TransactionMark(Dialect dialect, Connection tx, String value) {
    // MySQL may roll back after a deadlock, a lock that was not granted in time, and a row that changed since it was read.
    private static final Set<Integer> CONFLICTS = Set.of(1213, 1205, 1020);
    private static final String SET_MARK = "SET LOCAL queuebox.handler = 'on'";

    /** On PostgreSQL the mark also names the transaction for evict.sql, with a query only if {@code mayQuery}. */
    static TransactionMark set(InboxTable inbox, Connection tx, ClaimedRow row, boolean mayQuery) throws SQLException {
        var dialect = inbox.dialect;
        if (dialect != Dialect.POSTGRESQL) {
            return set(dialect, tx);
        } else if (mayQuery) {
            // The query keeps its snapshot, which holds back VACUUM, until the next statement. The driver sends both at once.
            var sql = inbox.statements("name").get(0);
            try (var statement = tx.prepareStatement(sql.text() + "; " + SET_MARK)) {
                sql.bind(statement, row.claim());
                statement.execute();
            }
            return new TransactionMark(dialect, tx, null);
        }
        String name = "queuebox " + row.rowId() + " " + row.token().substring(0, 8);
        try (var statement = tx.createStatement()) {
            statement.execute(SET_MARK + "; SET LOCAL application_name = '" + name + "'");
        }
        return new TransactionMark(dialect, tx, null);
    }

    private static TransactionMark set(Dialect dialect, Connection tx) throws SQLException {
        // The driver of SQL Server uses implicit transactions, which only begin with a statement that reads a table.
        String sql = dialect == Dialect.SQLSERVER ? "SELECT TOP (1) CURRENT_TRANSACTION_ID() FROM sys.types" : "SAVEPOINT queuebox_handler";
        return new TransactionMark(dialect, tx, Sql.run(tx, sql));
    }

    /** Says whether the handler has ended the transaction. {@code failure} is what it threw, or null. */
    boolean wasEnded(LentConnection lent, Throwable failure) throws SQLException {
        if (Failures.causes(failure).stream().anyMatch(this::mayHaveRolledBack)) {
            return false;
        }
        try {
            if (tx.isClosed()) {
                return failure == null && !lent.wasLost();
            } else if (dialect == Dialect.POSTGRESQL) {
                return !"on".equals(Sql.run(tx, "SELECT current_setting('queuebox.handler', true)"));
            } else if (dialect == Dialect.SQLSERVER) {
                return !value.equals(set(dialect, tx).value);
            } else if (dialect == Dialect.SQLITE || failure == null || !endsWithConflict()) {
                Sql.run(tx, "RELEASE SAVEPOINT queuebox_handler");
            }
        } catch (SQLException error) {
            if (error.getErrorCode() == 1305 || String.valueOf(error.getMessage()).contains("no such savepoint")) {
                if (dialect == Dialect.SQLITE) {
                    // This begins a transaction if there is none. The driver expects one, and would stay confused otherwise.
                    set(dialect, tx);
                }
                return true;
            }
            throw error;
        }
        return false;
    }

    private boolean mayHaveRolledBack(Throwable error) {
        // 266 is SQL Server's response to a COMMIT or ROLLBACK in a statement.
        return error instanceof SQLException sql && (dialect == Dialect.MYSQL && CONFLICTS.contains(sql.getErrorCode())
                || dialect == Dialect.SQLSERVER && sql.getErrorCode() != 266);
    }

    /** Asks MySQL for the error of the last statement, since a handler may have replaced it by one of its own. */
    private boolean endsWithConflict() throws SQLException {
        try (var statement = tx.createStatement(); var errors = statement.executeQuery("SHOW ERRORS")) {
            while (errors.next()) {
                if (CONFLICTS.contains(errors.getInt("Code"))) {
                    return true;
                }
            }
            return false;
        }
    }
}
