package shop;

import com.google.gson.JsonArray;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import io.queuebox.DeadLetterException;
import io.queuebox.InboxMessage;
import io.queuebox.InboxWorker;
import io.queuebox.Outbox;
import io.queuebox.OutboxMessage;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Consumer;

/** The worker program of Java, as clients/typescript/test/processes.ts describes it. */
final class ContractWorker {
    private static final CompletableFuture<Void> GO = new CompletableFuture<>();
    private static final ThreadLocal<String> TRACE = new ThreadLocal<>();
    private static final Map<String, Integer> LEVELS = Map.of("read committed", Connection.TRANSACTION_READ_COMMITTED,
            "repeatable read", Connection.TRANSACTION_REPEATABLE_READ, "serializable", Connection.TRANSACTION_SERIALIZABLE);

    private ContractWorker() {
    }

    public static void main(String[] arguments) throws IOException, SQLException {
        System.setProperty("java.util.logging.SimpleFormatter.format", "%5$s%n");
        var options = JsonParser.parseString(arguments[2]).getAsJsonObject();
        var pool = Databases.open(arguments[0], arguments[1]);
        pool.setConnectionTimeout(options.get("leaseMs").getAsLong());
        // This library has no rules for redaction, so the tests see those of the application.
        var builder = (options.has("framework") ? ContractSpring.builder(pool) : InboxWorker.builder(pool, "orders"))
                .describeError(error -> error.toString().replaceAll("password=\\w+", "password=[REDACTED]"));
        options.asMap().forEach((name, value) -> {
            switch (name) {
                case "maxConcurrency" -> builder.maxConcurrency(value.getAsInt());
                case "maxAttempts" -> builder.maxAttempts(value.getAsInt());
                case "maxCrashes" -> builder.maxCrashes(value.getAsInt());
                case "pollIntervalMs" -> builder.pollInterval(Duration.ofMillis(value.getAsLong()));
                case "leaseMs" -> builder.lease(Duration.ofMillis(value.getAsLong()));
                case "shutdownGraceMs" -> builder.shutdownGrace(Duration.ofMillis(value.getAsLong()));
                case "handlerTimeoutMs" -> builder.handlerTimeout(Duration.ofMillis(value.getAsLong()));
                case "keepOrder" -> builder.keepOrder(value.getAsBoolean());
                case "waitForDeadLetters" -> builder.waitForDeadLetters(value.getAsBoolean());
                case "isolation" -> builder.isolation(LEVELS.get(value.getAsString()));
                case "listen" -> builder.listen(value.getAsBoolean());
                case "schema" -> builder.schema(value.getAsString());
                case "pooled" -> pool.addDataSourceProperty("prepareThreshold", value.getAsBoolean() ? "0" : "5");
                case "trace" -> builder.tracer(ContractWorker::startSpan);
                default -> { }
            }
        });
        if (options.has("framework")) {
            // In an application, the pool has usually started before the worker.
            pool.getConnection().close();
        }
        var outbox = new Outbox(options.has("schema") ? options.get("schema").getAsString() : null);
        try (var worker = builder.build((message, tx) -> handle(message, tx, outbox))) {
            if (options.has("handleDue")) {
                try {
                    System.err.println("due processed: " + worker.handleDue());
                } catch (Exception error) {
                    System.err.println("due failed: " + error);
                }
                return;
            }
            worker.start();
            var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                if (line.equals("go")) {
                    GO.complete(null);
                } else if (line.equals("health")) {
                    System.err.println("health: " + worker.problem().orElse("ok"));
                } else {
                    worker.stop();
                }
            }
        }
    }

    private static Consumer<String> startSpan(InboxMessage message) {
        TRACE.set(message.traceParent());
        return error -> System.err.println("span " + TRACE.get() + ": " + error);
    }

    private static void handle(InboxMessage message, Connection tx, Outbox outbox) throws Exception {
        print("begin", message);
        if (TRACE.get() != null) {
            System.err.println("in trace " + TRACE.get());
        }
        var all = JsonParser.parseString(message.payload()).getAsJsonObject().getAsJsonArray("steps");
        var steps = (all == null ? new JsonArray() : all).asList().stream().map(step -> step.getAsJsonObject())
                .filter(step -> !step.has("attempt") || step.get("attempt").getAsInt() == message.attempt()).toList();
        for (var step : steps) {
            if (step.get("do").getAsString().equals("first")) {
                execute(tx, step.get("text").getAsString());
            }
        }
        if (steps.stream().noneMatch(step -> step.get("do").getAsString().equals("skip"))) {
            execute(tx, "INSERT INTO effects VALUES ('" + message.idempotencyKey() + "')");
        }
        for (var step : steps) {
            String text = step.has("text") ? step.get("text").getAsString() : "";
            switch (step.get("do").getAsString()) {
                case "sql" -> execute(tx, text);
                case "first", "skip" -> { }
                case "ignore" -> {
                    try {
                        execute(tx, text);
                    } catch (SQLException ignored) {
                        // The handler goes on.
                    }
                }
                case "beforeCommit", "afterCommit" -> ContractSpring.register(step.get("do").getAsString(), () -> {
                    print("waiting", message);
                    GO.join();
                });
                case "try" -> {
                    try {
                        execute(tx, text);
                    } catch (SQLException hidden) {
                        throw new IOException("cannot reserve");
                    }
                }
                case "fail" -> throw new IOException(text);
                case "header" -> Objects.requireNonNull(message.headers().get(text));
                case "dead" -> throw new DeadLetterException(text);
                case "crash" -> Runtime.getRuntime().halt(137);
                case "publish" -> outbox.publish(tx,
                        OutboxMessage.json(text, "{\"order\": 7}").withKey(message.idempotencyKey()).withHeaders(message.headers()));
                case "late" -> GO.thenRunAsync(() -> callLate(tx, text, outbox));
                case "hang" -> GO.join();
                case "wait" -> {
                    print("waiting", message);
                    GO.get();
                }
                default -> throw new AssertionError(step);
            }
        }
        Thread.sleep(ThreadLocalRandom.current().nextInt(20));
        print("end", message);
    }

    private static void callLate(Connection tx, String sql, Outbox outbox) {
        int failed = 0;
        try {
            execute(tx, sql);
        } catch (SQLException refused) {
            failed++;
        }
        try {
            outbox.publish(tx, OutboxMessage.json("late", "1"));
        } catch (SQLException refused) {
            failed++;
        }
        System.err.println("late calls failed: " + failed);
    }

    private static void execute(Connection tx, String sql) throws SQLException {
        try (var statement = tx.createStatement()) {
            statement.execute(sql);
        }
    }

    private static void print(String name, InboxMessage message) {
        var headers = new JsonObject();
        message.headers().forEach(headers::addProperty);
        var fields = new JsonObject();
        fields.addProperty("id", message.id().toString());
        fields.addProperty("source", message.source());
        fields.addProperty("idempotencyKey", message.idempotencyKey());
        fields.addProperty("aggregateId", Objects.toString(message.aggregateId(), ""));
        fields.addProperty("eventType", Objects.toString(message.eventType(), ""));
        fields.addProperty("payload", message.payload());
        fields.add("headers", headers);
        fields.addProperty("correlationId", Objects.toString(message.correlationId(), ""));
        fields.addProperty("traceParent", Objects.toString(message.traceParent(), ""));
        fields.addProperty("createdAtMs", message.createdAt().toEpochMilli());
        fields.addProperty("attempt", message.attempt());
        var event = new JsonObject();
        event.addProperty("event", name);
        event.addProperty("timeMs", System.currentTimeMillis());
        event.add("message", fields);
        System.out.writeBytes((event + "\n").getBytes(StandardCharsets.UTF_8));
    }
}
