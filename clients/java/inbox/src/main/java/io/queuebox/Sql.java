package io.queuebox;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Types;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** One of the statements that all client libraries share, with the names of its parameters in their order. */
record Sql(String text, List<String> names) {
    private static final Pattern PARAMETER = Pattern.compile("(?<!:):([a-z_]+)");
    /** It shares a round trip and a transaction with the next statement. SET TRANSACTION would cause a warning there. */
    private static final String READ_COMMITTED = "SET transaction_isolation = 'read committed';\n";

    /** Returns the statements of a file. On MySQL a claim has several. */
    static List<Sql> read(Dialect dialect, String schema, String name) {
        String whole = file(dialect.name().toLowerCase(Locale.ROOT), name).replaceAll("\\binbox\\b", dialect.table(schema, "inbox"));
        if (dialect == Dialect.SQLSERVER) {
            // Its claim is one command. The driver's count is missing under NOCOUNT, and includes the rows of triggers.
            return List.of(parse(name.equals("claim") ? whole : whole + ";\nSELECT @@ROWCOUNT"));
        }
        return Arrays.stream(whole.split(";\n")).map(Sql::parse).toList();
    }

    /** Returns a file of clients/sql without its comments. */
    static String file(String directory, String name) {
        try (var file = Sql.class.getResourceAsStream("sql/" + directory + "/" + name + ".sql")) {
            return new String(file.readAllBytes(), StandardCharsets.UTF_8).replace("\r", "").replaceAll("(?m)^ *--.*\n", "");
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    static void insert(Connection tx, Dialect dialect, String table, Map<String, Object> columns) throws SQLException {
        String names = columns.keySet().stream().map(dialect::column).collect(Collectors.joining(", "));
        String places = columns.values().stream()
                .map(value -> needsEncoding(dialect, value) ? "CONVERT(FROM_BASE64(?) USING utf8mb4)" : "?")
                .collect(Collectors.joining(", "));
        String sql = "INSERT INTO %s (%s) VALUES (%s)".formatted(table, names, places);
        try (var insert = tx.prepareStatement(sql)) {
            int index = 1;
            for (Object value : columns.values()) {
                if (dialect == Dialect.POSTGRESQL && value instanceof String) {
                    // The server converts a parameter without a type to that of its column.
                    insert.setObject(index++, value, Types.OTHER);
                } else if (needsEncoding(dialect, value)) {
                    insert.setString(index++, Base64.getEncoder().encodeToString(value.toString().getBytes(StandardCharsets.UTF_8)));
                } else {
                    insert.setObject(index++, value);
                }
            }
            insert.executeUpdate();
        }
    }

    /** On MySQL, text beyond ASCII would depend on the connection's character set. */
    private static boolean needsEncoding(Dialect dialect, Object value) {
        return dialect == Dialect.MYSQL && value instanceof String text && !StandardCharsets.US_ASCII.newEncoder().canEncode(text);
    }

    /** Runs a text without parameters, and returns its first value, if it has one. */
    static String run(Connection connection, String text) throws SQLException {
        try (var statement = connection.prepareStatement(text)) {
            var rows = statement.execute() ? statement.getResultSet() : null;
            return rows != null && rows.next() ? rows.getString(1) : null;
        }
    }

    /** Adds the level READ COMMITTED if the statement is a transaction of its own on PostgreSQL. */
    Sql on(Dialect dialect, Connection connection) throws SQLException {
        return dialect == Dialect.POSTGRESQL && connection.getAutoCommit() ? new Sql(READ_COMMITTED + text, names) : this;
    }

    ResultSet query(PreparedStatement statement) throws SQLException {
        return text.startsWith(READ_COMMITTED) ? executePastLevel(statement).getResultSet() : statement.executeQuery();
    }

    int update(PreparedStatement statement) throws SQLException {
        return text.startsWith(READ_COMMITTED) ? executePastLevel(statement).getUpdateCount() : statement.executeUpdate();
    }

    private static PreparedStatement executePastLevel(PreparedStatement statement) throws SQLException {
        statement.execute();
        statement.getMoreResults();
        return statement;
    }

    void bind(PreparedStatement statement, Map<String, Object> values) throws SQLException {
        for (int index = 0; index < names.size(); index++) {
            statement.setObject(index + 1, Objects.requireNonNull(values.get(names.get(index)), names.get(index)));
        }
    }

    private static Sql parse(String text) {
        return new Sql(PARAMETER.matcher(text).replaceAll("?"), PARAMETER.matcher(text).results().map(found -> found.group(1)).toList());
    }
}
