package io.queuebox;

import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import javax.sql.DataSource;

/**
 * Each message goes to one worker, so a second handler of a source would swallow messages of the first.
 *
 * @param code the handler's class, which all instances of one lambda share
 */
record RunningWorker(DataSource pool, String schema, String source, Class<?> code) {
    private static final List<RunningWorker> ALL = new ArrayList<>();

    /** Fails if a worker with another handler takes the same messages through the same pool. */
    void enter() {
        synchronized (ALL) {
            if (ALL.stream().anyMatch(this::isRival)) {
                throw new IllegalStateException(
                        "source " + source + " has two handlers, and each message would reach only one: run one that looks at eventType");
            }
            ALL.add(this);
        }
    }

    void leave() {
        synchronized (ALL) {
            ALL.remove(this);
        }
    }

    private boolean isRival(RunningWorker other) {
        return pool == other.pool && Objects.equals(schema, other.schema) && source.equals(other.source) && code != other.code;
    }
}
