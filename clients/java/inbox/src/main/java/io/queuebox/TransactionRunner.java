package io.queuebox;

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

    /** Writes what an ORM has collected. The worker calls it when the handler returns, within the time limit and the lease. */
    default void flush() {
    }

    /** Does all other work before the commit that may take long. The worker renews the lease meanwhile, but sets no time limit. */
    default void beforeCommit() {
    }
}
