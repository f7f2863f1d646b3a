package io.queuebox;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.regex.Pattern;

/** Reads the SQLSTATE and the violated constraint from a driver's error, but no value of a row. */
final class Constraints {
    private Constraints() {
    }

    /** Returns them in parentheses, or an empty string if no driver's error is among the causes. */
    static String describe(Throwable error) {
        var details = new ArrayList<String>();
        for (var cause : Failures.causes(error)) {
            // The innermost one is from the server. A batch wraps it.
            if (cause instanceof SQLException sql) {
                details.clear();
                if (sql.getSQLState() != null) {
                    details.add("SQLSTATE " + sql.getSQLState());
                }
                if (name(sql) instanceof String name) {
                    details.add("constraint " + name);
                }
            }
        }
        return details.isEmpty() ? "" : " (" + String.join(", ", details) + ")";
    }

    private static Object name(SQLException error) {
        try {
            Object fields = error.getClass().getMethod("getServerErrorMessage").invoke(error);
            return fields == null ? null : fields.getClass().getMethod("getConstraint").invoke(fields);
        } catch (ReflectiveOperationException notPostgresql) {
            // 19 is SQLite's code, the others are MySQL's. A duplicate's value comes before its key, so that pattern is anchored.
            String pattern = switch (error.getErrorCode()) {
                case 19 -> "constraint failed: (.+)\\)\\z";
                case 1062 -> "for key '([^']+)'\\z";
                case 1451, 1452, 4025 -> "CONSTRAINT `([^`]+)`";
                case 3819 -> "constraint '([^']+)'";
                default -> null;
            };
            var found = pattern == null ? null : Pattern.compile(pattern).matcher(String.valueOf(error.getMessage()));
            return found != null && found.find() ? found.group(1) : null;
        }
    }
}
