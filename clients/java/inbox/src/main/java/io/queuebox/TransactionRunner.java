package io.queuebox;

import java.util.function.Consumer;

/** Lets a framework begin and end the transactions of handlers, so that its repositories join them. */
@FunctionalInterface
public interface TransactionRunner {
    /** Calls {@code work} in this thread and in a new transaction. Returns only after a commit, and rolls back after an exception. */
    void run(InboxMessage message, InboxHandler work) throws Exception;

    /**
     * Also calls {@code atEnd}, at least once, while it still has the connection. The default does so before the commit or rollback.
     * Do it afterwards if you can: on MySQL, other workers cannot end the session of a node that is lost after that call.
     */
    default void run(InboxMessage message, InboxHandler work, Runnable atEnd) throws Exception {
        run(message, (same, tx) -> {
            try {
                work.handle(same, tx);
            } finally {
                atEnd.run();
            }
        });
    }

    /** Returns the isolation level that the handler declares, as a constant of JDBC, or null. The worker sets it. */
    default Integer isolation() {
        return null;
    }

    /**
     * The worker calls it before the handler, with the level that it has set, or null. If hooks run after the transaction, first tell
     * {@code beforeHooks} whether that was committed. The worker then does not wait for a hook that hangs.
     */
    default void beforeHandler(Integer isolation, Consumer<Boolean> beforeHooks) {
    }

    /** Writes what an ORM has collected. The worker calls it when the handler returns, within the time limit and the lease. */
    default void flush() {
    }

    /** Does all other work before the commit that may take long. The worker renews the lease meanwhile, but sets no time limit. */
    default void beforeCommit() {
    }
}
