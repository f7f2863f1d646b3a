package io.queuebox.spring;

import java.util.Map;
import java.util.function.Consumer;
import org.springframework.beans.BeanWrapperImpl;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionSynchronization;

/** Calls the worker right after its transaction, or right before the end if the connection then returns to the pool at once. */
record EndHook(Consumer<Boolean> atEnd, boolean holdsConnection) implements TransactionSynchronization {
    /** Says whether the manager still has the connection when it calls the hooks after a commit. */
    static boolean holdsConnection(PlatformTransactionManager manager) {
        var bean = new BeanWrapperImpl(manager);
        String path = "entityManagerFactory.properties";
        if (bean.isReadableProperty(path) && bean.getPropertyValue(path) instanceof Map<?, ?> properties) {
            return String.valueOf(properties.get("hibernate.connection.handling_mode")).endsWith("_AND_HOLD");
        }
        return manager instanceof DataSourceTransactionManager;
    }

    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    @Override
    public void beforeCompletion() {
        if (!holdsConnection) {
            atEnd.accept(false);
        }
    }

    @Override
    public void afterCommit() {
        atEnd.accept(true);
    }

    @Override
    public void afterCompletion(int outcome) {
        atEnd.accept(outcome == STATUS_COMMITTED);
    }
}
