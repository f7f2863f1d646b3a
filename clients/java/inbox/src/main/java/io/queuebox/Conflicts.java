package io.queuebox;

import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;

/** Counts each message's serialization failures after its handler. clients/sql/README.md has the rule. */
final class Conflicts {
    static final String SERIALIZATION_FAILURE = "40001";
    private static final int FREE_CONFLICTS = 10;
    private static final int REMEMBERED_MESSAGES = 1000;

    private final Map<String, Integer> counts = new HashMap<>();

    /** Says whether this failure of the completion or the commit costs no attempt. */
    synchronized boolean forgive(ClaimedRow row, Throwable failure) {
        if (Failures.causes(failure).stream().noneMatch(Conflicts::isSerializationFailure)) {
            return false;
        }
        if (counts.size() >= REMEMBERED_MESSAGES) {
            counts.clear();
        }
        return counts.merge(row.rowId(), 1, Integer::sum) <= FREE_CONFLICTS;
    }

    private static boolean isSerializationFailure(Throwable error) {
        return error instanceof SQLException sql && SERIALIZATION_FAILURE.equals(sql.getSQLState());
    }
}
