package io.queuebox;

import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/**
 * Limits the worker's own statements to a lease. After a fail-over, the old connections may stay open and never respond. The pool's idle
 * ones are then probably silent too, and each would cost another wait.
 */
final class Deadline {
    private final InboxTable inbox;
    private CompletableFuture<Void> timer;

    Deadline(InboxTable inbox) {
        this.inbox = inbox;
    }

    /** Starts it, or starts it again. At its end it aborts the connection, unless that is null, and closes the idle ones. */
    synchronized void start(Connection connection) {
        stop();
        // A database of SQLite may live only as long as its connection.
        if (inbox.dialect != Dialect.SQLITE) {
            var started = new CompletableFuture<Void>().orTimeout(inbox.options.lease().toMillis(), TimeUnit.MILLISECONDS);
            timer = started;
            started.exceptionally(late -> {
                // The timer's thread must not wait for a driver. exceptionallyAsync would use another thread at each stop too.
                CompletableFuture.runAsync(() -> expire(started, connection));
                return null;
            });
        }
    }

    synchronized void stop() {
        if (timer != null) {
            timer.complete(null);
            timer = null;
        }
    }

    private synchronized void expire(CompletableFuture<Void> started, Connection connection) {
        if (timer == started) {
            try {
                Hikari.closeIdle(inbox.options.dataSource());
                if (connection != null) {
                    connection.abort(Runnable::run);
                }
            } catch (SQLException | ReflectiveOperationException error) {
                inbox.failures.log(Level.WARNING, "cannot close a connection that does not respond", null, error);
            }
        }
    }
}
