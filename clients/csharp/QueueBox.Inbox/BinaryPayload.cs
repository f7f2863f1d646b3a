namespace QueueBox.Inbox;

/// <summary>A payload that is not JSON. It is stored and sent unchanged.</summary>
/// <param name="Bytes">Null for a message without a payload.</param>
/// <param name="ContentType">Such as <c>application/x-protobuf</c>. Required to publish bytes.</param>
public sealed record BinaryPayload(byte[]? Bytes, string? ContentType)
{
    internal const string TombstoneType = "tombstone";

    /// <summary>No payload. Such a message deletes its key from a compacted Kafka topic.</summary>
    public static BinaryPayload Tombstone { get; } = new(null, null);
}
