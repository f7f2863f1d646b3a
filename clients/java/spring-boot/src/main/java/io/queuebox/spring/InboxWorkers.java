package io.queuebox.spring;

import io.queuebox.InboxHandler;
import io.queuebox.InboxWorker;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.springframework.context.ApplicationContext;
import org.springframework.context.SmartLifecycle;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The bean that has a worker for each {@link InboxSource}. They start and stop with the application. */
public final class InboxWorkers implements SmartLifecycle {
    final Map<String, SpringTransactions> timed = new LinkedHashMap<>();
    private final Map<String, InboxWorker> workers = new LinkedHashMap<>();
    private final boolean autoStartup;
    private volatile boolean isRunning;

    InboxWorkers(ApplicationContext context, Database database, QueueBoxProperties properties) {
        boolean isTest = context.getBeanNamesForType(QueueBoxTester.class, false, false).length > 0;
        autoStartup = properties.autoStartup() && !isTest;
        for (var handler : HandlerBean.findAll(context)) {
            add(context, context.getEnvironment().resolveRequiredPlaceholders(handler.source()), handler.name(), database, properties);
        }
        for (String source : properties.workers().keySet()) {
            // A test of a slice has the properties without the handlers.
            if (!workers.containsKey(source) && !isTest) {
                throw new IllegalArgumentException("queuebox.workers." + source + ": no bean has @InboxSource(\"" + source + "\")");
            }
        }
    }

    private void add(ApplicationContext context, String source, String bean, Database database, QueueBoxProperties properties) {
        var handler = context.getBean(bean, InboxHandler.class);
        var own = properties.workers().get(source);
        var levels = new IsolationLevels(context, database, source, handler, own != null && own.strictIsolation());
        timed.put(source, new SpringTransactions(database, levels, own != null && own.limitListeners()));
        var builder = InboxWorker.builder(database.dataSource(), source).schema(properties.schema()).transactions(timed.get(source));
        try {
            Optional.ofNullable(own).ifPresent(worker -> worker.applyTo(builder));
            context.getBeanProvider(InboxWorkerCustomizer.class).orderedStream().forEach(each -> each.customize(source, builder));
            if (workers.put(source, builder.build(handler)) != null) {
                throw new IllegalArgumentException("duplicate handler " + bean + ": each message goes to only one");
            }
        } catch (IllegalArgumentException error) {
            throw new IllegalArgumentException("queuebox.workers." + source + ": " + error.getMessage(), error);
        }
    }

    /** Handles messages until none is due, for tests. Returns their number, or throws the first failure. */
    public int handleDue() throws Exception {
        if (isRunning || TransactionSynchronizationManager.isActualTransactionActive()) {
            throw new IllegalStateException("handleDue needs queuebox.auto-startup=false, and a test that is not @Transactional");
        }
        int processed = 0;
        for (var worker : workers.values()) {
            processed += worker.handleDue();
        }
        return processed;
    }

    @Override
    public void start() {
        try {
            workers.values().forEach(InboxWorker::start);
        } catch (RuntimeException error) {
            stop();
            throw error;
        }
        isRunning = true;
    }

    @Override
    public void stop() {
        stopAll().join();
    }

    @Override
    public void stop(Runnable callback) {
        stopAll().thenRun(callback);
    }

    @Override
    public boolean isRunning() {
        return isRunning;
    }

    @Override
    public boolean isAutoStartup() {
        return autoStartup;
    }

    /** Returns the problem of each source that has one. Workers that are not meant to run have none. */
    Map<String, String> problems() {
        var problems = new LinkedHashMap<String, String>();
        if (autoStartup || isRunning) {
            workers.forEach((source, worker) -> worker.problem().ifPresent(problem -> problems.put(source, problem)));
        }
        return problems;
    }

    private CompletableFuture<Void> stopAll() {
        isRunning = false;
        return CompletableFuture.allOf(workers.values().stream().map(InboxWorker::stop).toArray(CompletableFuture<?>[]::new));
    }
}
