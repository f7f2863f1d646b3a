package io.queuebox;

import javax.sql.DataSource;

/** Runs handlers in transactions of plain JDBC. */
record JdbcTransactions(DataSource dataSource) implements TransactionRunner {
    @Override
    public void run(InboxMessage message, InboxHandler work) throws Exception {
        run(message, work, () -> { });
    }

    @Override
    public void run(InboxMessage message, InboxHandler work, Runnable atEnd) throws Exception {
        try (var connection = dataSource.getConnection()) {
            try {
                InboxTable.inTransaction(connection, tx -> {
                    work.handle(message, tx);
                    return null;
                });
            } finally {
                atEnd.run();
            }
        }
    }
}
