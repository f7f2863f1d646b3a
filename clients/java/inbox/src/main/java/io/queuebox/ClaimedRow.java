package io.queuebox;

import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.util.Base64;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.UUID;

/** A message with its claim. What may be invalid is parsed when the handler asks, so that it fails this message and no other one. */
record ClaimedRow(String rowId, String source, String idempotencyKey, String aggregateId, String eventType, String payload,
        String headersJson, String correlationId, String traceParent, String created, int attempt, int crashes, String token,
        long claimedNanos, int leaseMillis) implements InboxMessage {

    static ClaimedRow read(Dialect dialect, ResultSet row, long claimedNanos, int leaseMillis) throws SQLException {
        String created = dialect.readTime(row, "created_at");
        return new ClaimedRow(row.getString("id"), row.getString("source"), row.getString("idempotency_key"),
                row.getString("aggregate_id"), row.getString("event_type"), row.getString("payload"), row.getString("headers"),
                row.getString("correlation_id"), row.getString("trace_parent"), created, row.getInt("attempt"), row.getInt("crashes"),
                row.getString("claim_token"), claimedNanos, leaseMillis);
    }

    /** Returns the parameters by which statements find and renew the claim. */
    Map<String, Object> claim() {
        return Map.of("id", rowId, "token", token, "crashes", crashes, "lease_ms", leaseMillis);
    }

    /** Says whether the message was running in so many crashes that it may end this process too. */
    boolean isSuspect(int maxCrashes) {
        return crashes >= 2 || crashes > 0 && crashes == maxCrashes - 1;
    }

    @Override
    public UUID id() {
        return UUID.fromString(rowId);
    }

    @Override
    public byte[] payloadBytes() {
        var stored = Json.read(payload);
        if (!stored.containsKey("payloadBase64")) {
            throw new IllegalStateException("the payload is JSON: set payloadFormat of the Source to Bytes");
        }
        return stored.get("payloadBase64") == null ? null : Base64.getDecoder().decode(stored.get("payloadBase64"));
    }

    @Override
    public Map<String, String> headers() {
        var headers = new TreeMap<String, String>(String.CASE_INSENSITIVE_ORDER);
        headers.putAll(Json.read(headersJson));
        headers.values().removeIf(Objects::isNull);
        return headers;
    }

    @Override
    public Instant createdAt() {
        return OffsetDateTime.parse(created).toInstant();
    }

    @Override
    public String toString() {
        return "message " + rowId + " of " + source;
    }
}
