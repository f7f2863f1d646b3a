package io.queuebox;

import java.sql.Connection;
import java.sql.SQLException;

/** Ends a handler's connection and its query. A server that waits for a lock doesn't notice a closed socket, and keeps the session. */
final class Abort {
    private Abort() {
    }

    static void run(InboxTable inbox, Connection tx, ClaimedRow row) throws Exception {
        Object mysqlId;
        try {
            // MariaDB's driver kills the query by itself.
            mysqlId = askDriver(tx, "com.mysql.cj.MysqlConnection", "getId");
            // Unlike kill.sql, this needs neither a right nor a connection of the pool.
            askDriver(tx, "org.postgresql.PGConnection", "cancelQuery");
        } finally {
            disconnect(tx);
        }
        if (inbox.dialect == Dialect.POSTGRESQL) {
            // The handler may have begun another query in between.
            inbox.connect(other -> inbox.query(other, "kill", row.claim()));
        } else if (mysqlId != null) {
            inbox.connect(other -> {
                Sessions.kill(other, mysqlId);
                return null;
            });
        }
    }

    private static void disconnect(Connection tx) throws SQLException {
        tx.abort(Runnable::run);
        // Closing frees the place in the pool. The driver of SQLite ignores the abort, and needs the rollback.
        try (tx) {
            tx.rollback();
        } catch (SQLException aborted) {
            // This error tells the pool to drop the connection.
        }
    }

    /** Returns null for a connection of another driver. JDBC can only cancel a statement, and the handler has those. */
    private static Object askDriver(Connection tx, String name, String method) throws SQLException, ReflectiveOperationException {
        try {
            var type = Class.forName(name, false, tx.unwrap(Connection.class).getClass().getClassLoader());
            return tx.isWrapperFor(type) ? type.getMethod(method).invoke(tx.unwrap(type)) : null;
        } catch (ClassNotFoundException absent) {
            return null;
        }
    }
}
