package io.queuebox;

import java.time.Instant;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;

/** A message to publish. It is immutable: each {@code with} method returns a copy, and takes null for the default. */
public final class OutboxMessage {
    final Map<String, Object> columns;

    private OutboxMessage(Map<String, Object> columns) {
        this.columns = columns;
    }

    /** Returns a message whose payload is JSON. The topic says what happened, in up to 255 characters, and routes match it. */
    public static OutboxMessage json(String topic, String payload) {
        return new OutboxMessage(Map.of()).with("topic", required("topic", topic)).with("payload", required("payload", payload));
    }

    /** Returns a message whose payload is sent unchanged. */
    public static OutboxMessage bytes(String topic, byte[] payload, String contentType) {
        return json(topic, "null").with("payload_bytes", payload.clone()).with("content_type", required("contentType", contentType));
    }

    /** Returns a message without a payload, which deletes its key from a compacted Kafka topic. */
    public static OutboxMessage tombstone(String topic) {
        return json(topic, "null").with("payload_bytes", new byte[0]);
    }

    /** Messages with the same key are delivered in order. */
    public OutboxMessage withKey(String key) {
        return with("key", "".equals(key) ? null : key);
    }

    /** Takes a number, a UUID or a string. An overload for each would make {@code withKey(null)} ambiguous. */
    public OutboxMessage withKey(Object key) {
        if (key != null && !(key instanceof Number || key instanceof UUID || key instanceof CharSequence)) {
            throw new IllegalArgumentException("key: must be a string, a number or a UUID, not a " + key.getClass().getName());
        }
        return withKey(key == null ? null : key.toString());
    }

    public OutboxMessage withHeaders(Map<String, String> headers) {
        return with("headers", headers == null ? null : Json.write(headers));
    }

    /** Sets the earliest time of delivery. */
    public OutboxMessage withScheduledAt(Instant scheduledAt) {
        return with("scheduled_at", scheduledAt);
    }

    /** Sets the number of failed attempts until the message becomes a dead letter. */
    public OutboxMessage withMaxAttempts(int maxAttempts) {
        return with("max_attempts", Options.positive("maxAttempts", maxAttempts));
    }

    /** Sets what receivers get as X-Message-Id. The default is a new id. */
    public OutboxMessage withId(UUID id) {
        return with("id", id);
    }

    /** Sets the W3C trace context. The default is the current span of OpenTelemetry. */
    public OutboxMessage withTraceParent(String traceParent) {
        return with("trace_parent", traceParent);
    }

    public String topic() {
        return (String) columns.get("topic");
    }

    public String payload() {
        return (String) columns.get("payload");
    }

    public String contentType() {
        return (String) columns.get("content_type");
    }

    public String key() {
        return (String) columns.get("key");
    }

    public Instant scheduledAt() {
        return (Instant) columns.get("scheduled_at");
    }

    public Integer maxAttempts() {
        return (Integer) columns.get("max_attempts");
    }

    public UUID id() {
        return (UUID) columns.get("id");
    }

    public String traceParent() {
        return (String) columns.get("trace_parent");
    }

    /** Returns null for a message with JSON, and no bytes for a tombstone. */
    public byte[] payloadBytes() {
        return columns.get("payload_bytes") instanceof byte[] bytes ? bytes.clone() : null;
    }

    public Map<String, String> headers() {
        return Json.read((String) columns.getOrDefault("headers", "{}"));
    }

    /** Compares all fields, and payloads as JSON: spaces and the order of members don't count. */
    @Override
    public boolean equals(Object other) {
        return other instanceof OutboxMessage message
                && fields(Json.comparable(payload())).equals(message.fields(Json.comparable(message.payload())));
    }

    @Override
    public int hashCode() {
        return fields(Json.comparable(payload())).hashCode();
    }

    /** Leaves out the payload and the values of headers, because this text ends up in logs. */
    @Override
    public String toString() {
        var fields = new TreeMap<>(columns);
        fields.remove("payload");
        fields.remove("payload_bytes");
        fields.put("headers", headers().keySet());
        return "OutboxMessage" + fields;
    }

    private Map<String, Object> fields(Object payload) {
        var fields = new TreeMap<>(columns);
        fields.put("payload", payload);
        fields.put("headers", headers());
        fields.computeIfPresent("payload_bytes", (name, bytes) -> HexFormat.of().formatHex((byte[]) bytes));
        return fields;
    }

    OutboxMessage with(String column, Object value) {
        var copy = new LinkedHashMap<>(columns);
        copy.compute(column, (name, old) -> value);
        return new OutboxMessage(copy);
    }

    private static String required(String name, String value) {
        if (value == null || value.isEmpty()) {
            throw new IllegalArgumentException(name + ": required");
        }
        return value;
    }
}
