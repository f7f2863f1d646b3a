package io.queuebox;

import java.lang.System.Logger.Level;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import javax.sql.DataSource;

/** Handles the messages of one source, each exactly once. Errors of the database never end it. */
public final class InboxWorker implements AutoCloseable {
    private final InboxTable inbox;
    private final InboxHandler handler;
    private Dispatcher dispatcher;
    private CompletableFuture<Void> stopped = CompletableFuture.completedFuture(null);

    private InboxWorker(InboxTable inbox, InboxHandler handler) {
        this.inbox = inbox;
        this.handler = handler;
    }

    /** Begins to describe a worker for a Source with {@code consumption: pull}. The data source should be a pool. */
    public static Builder builder(DataSource dataSource, String source) {
        return new Builder(dataSource, source);
    }

    /**
     * Handles messages in threads of its own, and keeps the JVM running until the worker is stopped. It fails if another handler is
     * running for the same source and pool.
     */
    public synchronized void start() {
        if (!stopped.isDone()) {
            throw new IllegalStateException("the worker is already running");
        }
        var started = new Dispatcher(inbox, handler, false);
        try (var connection = inbox.options.dataSource().getConnection()) {
            inbox.identify(connection);
        } catch (IllegalArgumentException wrongOption) {
            throw wrongOption;
        } catch (SQLException | RuntimeException error) {
            started.readError = "cannot read the inbox: " + inbox.failures.describe(error);
        }
        var running = new RunningWorker(inbox.options.dataSource(), inbox.options.schema(), inbox.options.source(), handler.getClass());
        running.enter();
        var ended = new CompletableFuture<Void>();
        var thread = new Thread(() -> {
            try {
                started.run();
            } catch (InterruptedException error) {
                inbox.failures.log(Level.WARNING, "the worker was interrupted, and has stopped", null, null);
            } finally {
                running.leave();
                ended.complete(null);
            }
        }, "queuebox-" + inbox.options.source());
        thread.setDaemon(false);
        thread.start();
        dispatcher = started;
        stopped = ended;
    }

    /** Starts no further handlers. The result is complete when the running attempts have ended, or were cancelled. */
    public synchronized CompletableFuture<Void> stop() {
        if (dispatcher != null) {
            dispatcher.stop();
        }
        return stopped.copy();
    }

    /** Stops, and waits for the running handlers. */
    @Override
    public void close() {
        stop().join();
    }

    /** Says why the worker gets no messages, for a health check: it is not running, cannot read the inbox, or its handlers hang. */
    public synchronized Optional<String> problem() {
        return Optional.ofNullable(stopped.isDone() ? "the worker is not running" : dispatcher.problem());
    }

    /** Handles messages until none is due, for tests. Returns their number, or throws the first failure. */
    public int handleDue() throws Exception {
        var due = new Dispatcher(inbox, handler, true);
        due.run();
        if (due.firstFailure.get() instanceof Error error) {
            throw error;
        } else if (due.firstFailure.get() instanceof Exception exception) {
            throw exception;
        }
        return due.processed.get();
    }

    /** The options of a worker. */
    public static final class Builder {
        private final DataSource dataSource;
        private final String source;
        private String schema;
        private boolean keepOrder = true;
        private boolean waitForDeadLetters;
        private boolean listen = true;
        private int maxConcurrency = 1;
        private int maxAttempts = 15;
        private int maxCrashes = 5;
        private Duration pollInterval = Duration.ofSeconds(1);
        private Duration lease = Duration.ofSeconds(30);
        private Duration shutdownGrace = Duration.ofSeconds(20);
        private Duration handlerTimeout;
        private Integer isolation;
        private Function<Throwable, String> describeError;
        private InboxTracer tracer;
        private TransactionRunner transactions;

        private Builder(DataSource dataSource, String source) {
            this.dataSource = dataSource;
            this.source = source;
            transactions = new JdbcTransactions(dataSource);
        }

        /** Sets the schema of the inbox, on MySQL its database. The default is that of the connection. */
        public Builder schema(String value) {
            schema = value;
            return this;
        }

        /** With false, later messages of an aggregate pass an earlier one that waits for its next attempt. */
        public Builder keepOrder(boolean value) {
            keepOrder = value;
            return this;
        }

        /** Like {@code keepOrder}, and they also wait for a dead letter until it is replayed or discarded. */
        public Builder waitForDeadLetters(boolean value) {
            waitForDeadLetters = value;
            return this;
        }

        /** On PostgreSQL, a new message wakes an idle worker by default. That takes one connection outside of the pool. */
        public Builder listen(boolean value) {
            listen = value;
            return this;
        }

        /** Sets the number of messages handled at a time, 1 by default. Each uses one connection, and the worker one more. */
        public Builder maxConcurrency(int value) {
            maxConcurrency = value;
            return this;
        }

        /** Sets the number of failed attempts until a message becomes a dead letter, 15 by default. */
        public Builder maxAttempts(int value) {
            maxAttempts = value;
            return this;
        }

        /** Sets how often a message may end its process until it becomes a dead letter, 5 by default. */
        public Builder maxCrashes(int value) {
            maxCrashes = value;
            return this;
        }

        /** Sets the pause between two looks into an empty inbox, 1 second by default. */
        public Builder pollInterval(Duration value) {
            pollInterval = value;
            return this;
        }

        /** Sets the time until the messages of a crashed worker go to another one, 30 seconds by default. */
        public Builder lease(Duration value) {
            lease = value;
            return this;
        }

        /** Sets the time that running handlers have when the worker stops, 20 seconds by default. */
        public Builder shutdownGrace(Duration value) {
            shutdownGrace = value;
            return this;
        }

        /** Sets the time after which a handler is cancelled and its attempt has failed. By default there is no limit. */
        public Builder handlerTimeout(Duration value) {
            handlerTimeout = value;
            return this;
        }

        /** Sets the isolation level of handlers, such as {@link java.sql.Connection#TRANSACTION_SERIALIZABLE}. */
        public Builder isolation(int value) {
            isolation = value;
            return this;
        }

        /** Sets what is stored for a failure. The default is its type and place, since its text could contain secrets. */
        public Builder describeError(Function<Throwable, String> value) {
            describeError = value;
            return this;
        }

        public Builder tracer(InboxTracer value) {
            tracer = value;
            return this;
        }

        public Builder transactions(TransactionRunner value) {
            transactions = value;
            return this;
        }

        /** Checks the options, and returns a worker that is not started. */
        public InboxWorker build(InboxHandler handler) {
            var options = new Options(dataSource, source, schema, keepOrder, waitForDeadLetters, listen, maxConcurrency, maxAttempts,
                    maxCrashes, pollInterval, lease, shutdownGrace, handlerTimeout, isolation, tracer, transactions);
            String ownPackage = Objects.requireNonNull(handler, "handler: required").getClass().getPackageName();
            var failures = new Failures(source, describeError != null ? describeError : error -> Failures.typeAndPlace(error, ownPackage));
            return new InboxWorker(new InboxTable(options, failures), handler);
        }
    }
}
