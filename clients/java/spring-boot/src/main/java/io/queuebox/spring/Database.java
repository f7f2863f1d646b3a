package io.queuebox.spring;

import javax.sql.DataSource;
import org.springframework.beans.BeanWrapperImpl;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The database that has inbox and outbox. The manager names its data source, so the two cannot belong to different databases. */
record Database(PlatformTransactionManager manager, DataSource dataSource) {
    static Database of(PlatformTransactionManager manager) {
        var bean = new BeanWrapperImpl(manager);
        if (bean.isReadableProperty("dataSource") && bean.getPropertyValue("dataSource") instanceof DataSource dataSource) {
            return new Database(manager, dataSource);
        }
        throw new IllegalArgumentException("QueueBox needs a transaction manager for JDBC or JPA, not a " + manager.getClass().getName());
    }

    boolean isInTransaction() {
        // After a commit, event listeners still see the connection, but synchronization has ended.
        return TransactionSynchronizationManager.isSynchronizationActive() && TransactionSynchronizationManager.hasResource(dataSource)
                && !CommitMark.isSet();
    }
}
