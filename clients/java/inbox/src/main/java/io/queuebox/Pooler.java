package io.queuebox;

import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.concurrent.atomic.AtomicBoolean;

/** Behind a pooler, the name of a prepared statement may be missing on the server, or belong to another statement. */
final class Pooler {
    private static final String MISSING = "26000";
    private static final String DUPLICATE = "42P05";

    private final Failures failures;
    private final AtomicBoolean hasAdvised = new AtomicBoolean();
    private volatile Boolean isThere;

    Pooler(Failures failures) {
        this.failures = failures;
    }

    /** Asks once, on a connection to PostgreSQL. A pooler makes up the process id that the driver knows. */
    void detect(Connection connection) throws SQLException, ReflectiveOperationException {
        if (isThere != null) {
            return;
        }
        var driver = driverInterface(connection);
        Object announced = driver == null ? null : driver.getMethod("getBackendPID").invoke(connection.unwrap(driver));
        isThere = announced != null && !announced.toString().equals(Sql.run(connection, "SELECT pg_backend_pid()"));
        if (isThere) {
            failures.log(Level.INFO, "found a pooler, so connections that the worker has used name no more statements", null, null);
        }
    }

    /** Behind a pooler, keeps the driver from naming statements. That lasts, since a framework may commit after the worker's calls. */
    void avoidNames(Connection connection) throws SQLException, ReflectiveOperationException {
        var driver = Boolean.TRUE.equals(isThere) ? driverInterface(connection) : null;
        if (driver != null) {
            driver.getMethod("setPrepareThreshold", int.class).invoke(connection.unwrap(driver), 0);
        }
    }

    /** Names the driver's setting, at the first error that it would have prevented. */
    void advise(Throwable error) {
        if (Failures.causes(error).stream().anyMatch(Pooler::isAboutName) && !hasAdvised.getAndSet(true)) {
            failures.log(Level.WARNING, "a prepared statement is missing or exists already, as happens behind a pooler: "
                    + "add prepareThreshold=0 to the JDBC URL", null, null);
        }
    }

    private static boolean isAboutName(Throwable error) {
        return error instanceof SQLException sql && (MISSING.equals(sql.getSQLState()) || DUPLICATE.equals(sql.getSQLState()));
    }

    /** Returns null for a connection of another driver. */
    private static Class<?> driverInterface(Connection connection) throws SQLException {
        try {
            var type = Class.forName("org.postgresql.PGConnection", false, connection.unwrap(Connection.class).getClass().getClassLoader());
            return connection.isWrapperFor(type) ? type : null;
        } catch (ClassNotFoundException absent) {
            return null;
        }
    }
}
