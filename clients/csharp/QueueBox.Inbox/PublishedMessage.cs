using System.Text.Json.Nodes;

namespace QueueBox.Inbox;

/// <summary>The content of a message in the outbox, for tests. Spaces and the order of members in its JSON don't count.</summary>
/// <param name="Topic">What happened.</param>
/// <param name="Payload">The payload as JSON. With bytes, it is <c>null</c> as JSON.</param>
public sealed record PublishedMessage(string Topic, string Payload)
{
    /// <summary>The key that orders it.</summary>
    public string? Key { get; init; }

    /// <summary>The headers as JSON.</summary>
    public string Headers { get; init; } = "{}";

    /// <summary>The bytes of a <see cref="BinaryPayload"/>. It is empty for a tombstone.</summary>
    public string? PayloadBase64 { get; init; }

    /// <summary>The type of these bytes.</summary>
    public string? ContentType { get; init; }

    /// <inheritdoc/>
    public bool Equals(PublishedMessage? other) =>
        other is not null
        && (Topic, Key, PayloadBase64, ContentType) == (other.Topic, other.Key, other.PayloadBase64, other.ContentType)
        && JsonNode.DeepEquals(JsonNode.Parse(Payload), JsonNode.Parse(other.Payload))
        && JsonNode.DeepEquals(JsonNode.Parse(Headers), JsonNode.Parse(other.Headers));

    /// <inheritdoc/>
    public override int GetHashCode() => HashCode.Combine(Topic, Key);
}
