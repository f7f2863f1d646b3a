package io.queuebox;

import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;

/** Wakes an idle worker when PostgreSQL announces a message. Polling goes on, so a failure here only costs time. */
record Listener(Options options, Failures failures, Runnable wake) implements Runnable {
    private static final String LISTEN = "LISTEN queuebox_inbox";

    /** Listens until its thread is interrupted. */
    @Override
    public void run() {
        var source = options.dataSource();
        boolean hasNoPool = source.getClass().getName().equals("org.postgresql.ds.PGSimpleDataSource");
        while (true) {
            try (var connection = hasNoPool ? source.getConnection() : Hikari.connectOutside(source)) {
                if (connection == null || !Tracing.untraced(() -> receive(connection))) {
                    failures.log(Level.INFO, "cannot listen for messages with this pool or pooler, polling goes on", null, null);
                    return;
                }
            } catch (Exception error) {
                failures.log(Level.INFO, "cannot listen for messages, polling goes on", null, error);
            }
            try {
                Thread.sleep(30_000);
            } catch (InterruptedException stopped) {
                return;
            }
        }
    }

    /** Returns false behind a pooler, where the notifications would pile up in other clients. */
    private boolean receive(Connection connection) throws SQLException, ReflectiveOperationException {
        connection.setNetworkTimeout(Runnable::run, (int) options.lease().toMillis());
        var type = Class.forName("org.postgresql.PGConnection", false, connection.getClass().getClassLoader());
        var receive = type.getMethod("getNotifications", int.class);
        var payload = receive.getReturnType().getComponentType().getMethod("getParameter");
        String announced = type.getMethod("getBackendPID").invoke(connection.unwrap(type)).toString();
        if (!announced.equals(Sql.run(connection, "SELECT pg_backend_pid()"))) {
            return false;
        }
        Sql.run(connection, LISTEN);
        // A message may have arrived before that.
        wake.run();
        long listenedAt = System.nanoTime();
        while (!Thread.currentThread().isInterrupted()) {
            if (System.nanoTime() - listenedAt > options.lease().toNanos()) {
                // Nothing else would show that the connection has fallen silent.
                Sql.run(connection, LISTEN);
                listenedAt = System.nanoTime();
            }
            if (receive.invoke(connection.unwrap(type), 1000) instanceof Object[] notifications) {
                for (Object notification : notifications) {
                    if (options.source().equals(payload.invoke(notification))) {
                        wake.run();
                    }
                }
            }
        }
        return true;
    }
}
