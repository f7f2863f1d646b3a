import type { InboxMessage } from "./worker.js";

/** What a Source with `payloadFormat: Bytes` has received. */
export interface BinaryPayload {
  /** `null` for a Kafka tombstone. */
  bytes: Uint8Array | null;
  contentType: string | null;
}

/** The payload of a message whose Source has `payloadFormat: Bytes`. */
export function bytesOf(message: Pick<InboxMessage, "payload">): BinaryPayload {
  const text: unknown = message.payload?.payloadBase64;
  if (text !== null && typeof text !== "string") {
    throw new TypeError("the payload is JSON: set payloadFormat of the Source to Bytes");
  }
  return { bytes: text === null ? null : Buffer.from(text, "base64"), contentType: message.payload.contentType ?? null };
}
