package io.queuebox.spring;

import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Stands in for a hook that has had its calls before the commit, so that the commit does not repeat them. */
record AfterOnly(TransactionSynchronization hook) implements TransactionSynchronization {
    /** Replaces each hook of the current transaction. */
    static void replaceHooks() {
        var hooks = TransactionSynchronizationManager.getSynchronizations();
        TransactionSynchronizationManager.clearSynchronization();
        TransactionSynchronizationManager.initSynchronization();
        hooks.forEach(hook -> TransactionSynchronizationManager.registerSynchronization(new AfterOnly(hook)));
    }

    @Override
    public int getOrder() {
        return hook.getOrder();
    }

    @Override
    public void suspend() {
        hook.suspend();
    }

    @Override
    public void resume() {
        hook.resume();
    }

    @Override
    public void afterCommit() {
        hook.afterCommit();
    }

    @Override
    public void afterCompletion(int outcome) {
        hook.afterCompletion(outcome);
    }
}
