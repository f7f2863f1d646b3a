package io.queuebox;

import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;

/** The kind of a database. */
enum Dialect {
    POSTGRESQL, MYSQL, SQLITE, SQLSERVER, H2;

    static Dialect of(Connection connection) throws SQLException {
        String product = connection.getMetaData().getDatabaseProductName();
        return switch (product) {
            case "PostgreSQL" -> POSTGRESQL;
            case "MySQL", "MariaDB" -> MYSQL;
            case "SQLite" -> SQLITE;
            case "Microsoft SQL Server" -> SQLSERVER;
            case "H2" -> H2;
            default -> throw new IllegalArgumentException(
                    "dataSource: unsupported database \"" + product + "\": must be PostgreSQL, MySQL, MariaDB, SQLite or SQL Server");
        };
    }

    static String checkSchema(String schema) {
        if (schema != null && !schema.matches("\\w[\\w-]{0,127}")) {
            throw new IllegalArgumentException("schema: invalid value \"" + schema + "\": must be 1 to 128 letters, digits, _ or -");
        }
        return schema;
    }

    String quote(String name) {
        return switch (this) {
            case MYSQL -> "`" + name + "`";
            case SQLSERVER -> "[" + name + "]";
            default -> '"' + name + '"';
        };
    }

    Dialect requireInbox() {
        if (this == H2) {
            throw new IllegalArgumentException("dataSource: H2 can only publish: test handlers on your real kind of database, "
                    + "and add @AutoConfigureQueueBox to a test of Spring so that no worker starts");
        }
        return this;
    }

    /** Returns a time in ISO 8601, with its zone. */
    String readTime(ResultSet row, String column) throws SQLException {
        return switch (this) {
            case POSTGRESQL, H2 -> String.valueOf(row.getObject(column, OffsetDateTime.class));
            case SQLITE -> row.getString(column);
            default -> row.getObject(column, LocalDateTime.class) + "Z";
        };
    }

    String column(String name) {
        // The case of H2's other names depends on its settings.
        return this == H2 && !name.equals("key") ? name : quote(name);
    }

    String table(String schema, String name) {
        return schema == null ? name : quote(schema) + "." + name;
    }
}
