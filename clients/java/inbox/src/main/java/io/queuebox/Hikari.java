package io.queuebox;

import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Optional;
import java.util.Properties;
import javax.sql.DataSource;

/** Looks into a pool of HikariCP without depending on it. JDBC has no way to ask a pool for its size or its address. */
final class Hikari {
    private static final long MIN_LOGIN_SECONDS = 10;

    private Hikari() {
    }

    /** Returns null for any other data source. */
    static Object setting(DataSource pool, String name) {
        try {
            var type = Class.forName("com.zaxxer.hikari.HikariDataSource", false, pool.getClass().getClassLoader());
            return pool.isWrapperFor(type) ? type.getMethod("get" + name).invoke(pool.unwrap(type)) : null;
        } catch (ReflectiveOperationException | SQLException | UnsupportedOperationException other) {
            return null;
        }
    }

    /** Replaces the connections of a pool that has idle ones. Those in use are closed when they return. */
    static void closeIdle(DataSource pool) throws ReflectiveOperationException {
        Object control = setting(pool, "HikariPoolMXBean");
        if (control != null && (int) control.getClass().getMethod("getIdleConnections").invoke(control) > 0) {
            control.getClass().getMethod("softEvictConnections").invoke(control);
        }
    }

    /**
     * Gives PostgreSQL's driver a time limit for logins, unless it has one. The driver ignores the one that the pool sets, and the pool
     * opens one connection at a time. So a single login that falls silent would stop the pool for good.
     */
    static void limitLogins(DataSource pool, Duration limit) {
        if (setting(pool, "JdbcUrl") instanceof String url && url.startsWith("jdbc:postgresql:")
                && setting(pool, "DataSourceProperties") instanceof Properties settings) {
            String seconds = String.valueOf(Math.max(limit.toSeconds(), MIN_LOGIN_SECONDS));
            settings.putIfAbsent("loginTimeout", seconds);
            copyOfSettings(pool).ifPresent(copy -> copy.putIfAbsent("loginTimeout", seconds));
        }
    }

    /** Returns the driver's settings of a pool that has started. */
    private static Optional<Properties> copyOfSettings(DataSource pool) {
        try {
            var type = Class.forName("com.zaxxer.hikari.util.DriverDataSource", false, pool.getClass().getClassLoader());
            var field = type.getDeclaredField("driverProperties");
            boolean isReadable = pool.isWrapperFor(type) && field.trySetAccessible();
            return isReadable ? Optional.of((Properties) field.get(pool.unwrap(type))) : Optional.empty();
        } catch (ReflectiveOperationException | SQLException other) {
            return Optional.empty();
        }
    }

    /** Opens a connection like those of the pool, which takes no place in it. Returns null if the pool does not show how. */
    static Connection connectOutside(DataSource pool) throws SQLException {
        var login = new Properties();
        Optional.ofNullable(setting(pool, "Username")).ifPresent(user -> login.put("user", user));
        Optional.ofNullable(setting(pool, "Password")).ifPresent(password -> login.put("password", password));
        if (setting(pool, "DataSource") instanceof DataSource inner) {
            return login.isEmpty() ? inner.getConnection() : inner.getConnection(login.getProperty("user"), login.getProperty("password"));
        }
        if (setting(pool, "JdbcUrl") instanceof String url && setting(pool, "DataSourceProperties") instanceof Properties more) {
            more.forEach((name, value) -> login.putIfAbsent(name, value.toString()));
            return DriverManager.getConnection(url, login);
        }
        return null;
    }
}
