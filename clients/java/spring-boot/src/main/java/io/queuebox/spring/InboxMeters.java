package io.queuebox.spring;

import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Timer;
import io.micrometer.core.instrument.binder.MeterBinder;

/** The meters of all workers. */
record InboxMeters(InboxWorkers workers) implements MeterBinder {
    @Override
    public void bindTo(MeterRegistry registry) {
        workers.timed.forEach((source, transactions) -> {
            var attempts = Timer.builder("queuebox.handler.attempts").description("Attempts with their transactions").tag("source", source);
            var processed = attempts.tag("outcome", "processed").register(registry);
            var failed = attempts.tag("outcome", "failed").register(registry);
            transactions.listeners.add((isCommitted, time) -> (isCommitted ? processed : failed).record(time));
            Gauge.builder("queuebox.handler.up", () -> workers.isRunning() && !workers.problems().containsKey(source) ? 1 : 0)
                    .description("1 while the worker runs and takes messages").tag("source", source).register(registry);
        });
    }
}
