package io.queuebox.spring;

import io.queuebox.InboxWorker;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.transaction.annotation.Isolation;

/** The properties below {@code queuebox}. The keys of {@code workers} are sources. */
@ConfigurationProperties(prefix = "queuebox", ignoreUnknownFields = false)
record QueueBoxProperties(String schema, String transactionManager, @DefaultValue("true") boolean autoStartup,
        @DefaultValue Map<String, Worker> workers) {
    record Worker(Boolean keepOrder, boolean waitForDeadLetters, Boolean listen, @DefaultValue("1") int maxConcurrency,
            Integer maxAttempts, Integer maxCrashes, Duration pollInterval, Duration lease, Duration shutdownGrace,
            Duration handlerTimeout, boolean limitListeners, Isolation isolation, boolean strictIsolation) {

        void applyTo(InboxWorker.Builder builder) {
            if (limitListeners && handlerTimeout == null) {
                throw new IllegalArgumentException("limit-listeners: set handler-timeout too");
            }
            builder.waitForDeadLetters(waitForDeadLetters);
            builder.maxConcurrency(maxConcurrency).handlerTimeout(handlerTimeout);
            Optional.ofNullable(isolation).map(Isolation::value).ifPresent(builder::isolation);
            Optional.ofNullable(keepOrder).ifPresent(builder::keepOrder);
            Optional.ofNullable(listen).ifPresent(builder::listen);
            Optional.ofNullable(maxAttempts).ifPresent(builder::maxAttempts);
            Optional.ofNullable(maxCrashes).ifPresent(builder::maxCrashes);
            Optional.ofNullable(pollInterval).ifPresent(builder::pollInterval);
            Optional.ofNullable(lease).ifPresent(builder::lease);
            Optional.ofNullable(shutdownGrace).ifPresent(builder::shutdownGrace);
        }
    }
}
