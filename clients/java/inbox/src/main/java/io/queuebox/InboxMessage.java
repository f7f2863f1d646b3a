package io.queuebox;

import java.time.Instant;
import java.util.Map;
import java.util.UUID;

/** A message that QueueBox received. Its source and idempotency key identify it. What a message lacks is null. */
public interface InboxMessage {
    UUID id();

    String source();

    String idempotencyKey();

    String aggregateId();

    String eventType();

    /** Returns the payload as JSON. */
    String payload();

    /** Returns the payload of a message whose Source has {@code payloadFormat: Bytes}. A tombstone has null. */
    byte[] payloadBytes();

    /** Returns the headers, whose names match in any letter case. */
    Map<String, String> headers();

    String correlationId();

    /** Returns the W3C trace context. */
    String traceParent();

    Instant createdAt();

    /** Returns the number of failed attempts so far. */
    int attempt();
}
