package io.queuebox;

import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;

/** Ends the sessions of lost workers, which would keep their locks for hours. They are found by the names of their transactions. */
final class Sessions {
    private static final int UNKNOWN_THREAD = 1094;

    /** Whether the first query of a transaction is left to the handler, because the snapshot of name.sql would be in its way. */
    final AtomicBoolean avoidsSnapshot = new AtomicBoolean();
    private final AtomicLong probesLeft = new AtomicLong(10);
    private final InboxTable inbox;
    private final AtomicBoolean hasWarned = new AtomicBoolean();

    Sessions(InboxTable inbox) {
        this.inbox = inbox;
    }

    static void kill(Connection other, Object mysqlId) throws SQLException {
        try {
            Sql.run(other, "KILL " + mysqlId);
        } catch (SQLException error) {
            if (error.getErrorCode() != UNKNOWN_THREAD) {
                throw error;
            }
        }
    }

    /** Says whether the next attempt is one that finds out how it may be named. clients/sql/README.md has the rule. */
    boolean beginsProbe() {
        return inbox.dialect == Dialect.POSTGRESQL && inbox.options.level() == null && probesLeft.getAndDecrement() > 0;
    }

    void learn(boolean choosesLevel) {
        if (choosesLevel && !avoidsSnapshot.getAndSet(true)) {
            String cost = "so each attempt gets its own application_name; set the option isolation instead";
            inbox.failures.log(Level.WARNING, "a handler or its connection may choose the isolation level, " + cost, null, null);
        }
        probesLeft.set(0);
    }

    /**
     * Names a session of MySQL. On PostgreSQL the mark has the name. Run the result before the connection returns to its pool: it removes
     * the name, and on SQL Server the isolation level, which both outlast the transaction.
     */
    Runnable name(Connection tx, String token) {
        var needsReset = new AtomicBoolean(inbox.dialect == Dialect.MYSQL && tryToName(tx, token)
                || inbox.dialect == Dialect.SQLSERVER && inbox.options.level() != null);
        return () -> {
            if (needsReset.getAndSet(false)) {
                reset(tx, token);
            }
        };
    }

    /** Says whether an attempt's session has ended, so that its handler may wait for ever on a silent connection. */
    boolean isGone(Connection other, ClaimedRow row) throws SQLException {
        boolean isNamed = inbox.dialect == Dialect.POSTGRESQL || inbox.dialect == Dialect.MYSQL && !hasWarned.get();
        return isNamed && !inbox.query(other, "gone", row.claim()).isEmpty();
    }

    void evict() throws Exception {
        if (inbox.dialect != Dialect.POSTGRESQL && inbox.dialect != Dialect.MYSQL) {
            return;
        }
        inbox.connect(connection -> {
            for (String session : inbox.query(connection, "evict", Map.of())) {
                if (inbox.dialect == Dialect.MYSQL) {
                    // Here the statement only lists them, and a session may have woken while it ran.
                    if (!inbox.query(connection, "evict", Map.of()).contains(session)) {
                        continue;
                    }
                    kill(connection, session);
                }
                inbox.failures.log(Level.WARNING, "ended the session of a lost worker (" + session + ")", null, null);
            }
            return null;
        });
    }

    private boolean tryToName(Connection tx, String token) {
        try {
            inbox.update(tx, "name", Map.of("token", token));
            return true;
        } catch (SQLException error) {
            // Galera has no named locks.
            if (!isAboutConnection(error) && !hasWarned.getAndSet(true)) {
                inbox.failures.log(Level.WARNING, "cannot name a transaction, so its locks stay if this node is lost", null, error);
            }
            return false;
        }
    }

    private static boolean isAboutConnection(SQLException error) {
        return String.valueOf(error.getSQLState()).startsWith("08");
    }

    private void reset(Connection tx, String token) {
        try {
            if (inbox.dialect == Dialect.MYSQL) {
                inbox.update(tx, "unname", Map.of("token", token));
            } else {
                inbox.isolate(tx, null);
            }
        } catch (SQLException broken) {
            try {
                tx.abort(Runnable::run);
            } catch (SQLException error) {
                inbox.failures.log(Level.DEBUG, "cannot abort a broken connection", null, error);
            }
        }
    }
}
