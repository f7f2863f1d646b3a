package shop;

import java.sql.Connection;
import java.sql.Savepoint;
import org.jooq.DSLContext;
import org.jooq.Transaction;
import org.jooq.TransactionContext;
import org.jooq.TransactionProvider;
import org.jooq.impl.DSL;
import org.jooq.impl.DefaultConnectionProvider;

/** Turns the transactions of jOOQ into savepoints of a handler's transaction. Copy this file into your application. */
record Savepoints(DefaultConnectionProvider connection) implements TransactionProvider {
    private record Nested(Savepoint start) implements Transaction {
    }

    static DSLContext using(Connection tx) {
        return DSL.using(tx).configuration().derive(new Savepoints(new DefaultConnectionProvider(tx))).dsl();
    }

    @Override
    public void begin(TransactionContext context) {
        context.transaction(new Nested(connection.setSavepoint()));
    }

    @Override
    public void commit(TransactionContext context) {
        // The worker commits.
    }

    @Override
    public void rollback(TransactionContext context) {
        if (context.transaction() instanceof Nested nested) {
            connection.rollback(nested.start());
        }
    }
}
