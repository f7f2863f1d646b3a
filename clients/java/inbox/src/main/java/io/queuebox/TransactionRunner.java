package io.queuebox;

/** Lets a framework begin and end the transactions of handlers, so that its repositories join them. */
@FunctionalInterface
public interface TransactionRunner {
    /** Calls {@code work} in this thread and in a new transaction. Returns only after a commit, and rolls back after an exception. */
    void run(InboxMessage message, InboxHandler work) throws Exception;

    /** Writes what an ORM has collected. The worker calls it when the handler returns, within the time limit and the lease. */
    default void flush() {
    }
}
