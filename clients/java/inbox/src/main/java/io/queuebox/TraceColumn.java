package io.queuebox;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.Collections;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.concurrent.ConcurrentHashMap;

/**
 * An outbox may lack the column trace_parent, and a role the right to it. A trace that the application has not asked for must not fail
 * its transaction then, so each connection asks the database once.
 */
final class TraceColumn {
    private static final Map<Connection, Map<String, Boolean>> KNOWN = Collections.synchronizedMap(new WeakHashMap<>());

    private TraceColumn() {
    }

    static boolean isWritable(Connection tx, Dialect dialect, String schema) throws SQLException {
        String outbox = dialect.table(schema, "outbox");
        var known = KNOWN.computeIfAbsent(tx.unwrap(Connection.class), connection -> new ConcurrentHashMap<>());
        if (!known.containsKey(outbox)) {
            String columns = switch (dialect) {
                case POSTGRESQL -> "pg_attribute WHERE attrelid = to_regclass('" + outbox + "')"
                        + " AND has_column_privilege(attrelid, attnum, 'INSERT') AND attname";
                case MYSQL -> "information_schema.columns WHERE table_schema = " + (schema == null ? "DATABASE()" : "'" + schema + "'")
                        + " AND table_name = 'outbox' AND privileges LIKE '%insert%' AND column_name";
                case SQLITE -> "pragma_table_info('outbox', '" + (schema == null ? "main" : schema) + "') WHERE name";
                case SQLSERVER -> "sys.columns WHERE object_id = OBJECT_ID('" + outbox + "') AND name";
                case H2 -> null;
            };
            known.put(outbox, columns == null || Sql.run(tx, "SELECT 1 FROM " + columns + " = 'trace_parent'") != null);
        }
        return known.get(outbox);
    }
}
