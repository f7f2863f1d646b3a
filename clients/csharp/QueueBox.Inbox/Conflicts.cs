using System.Collections.Concurrent;

namespace QueueBox.Inbox;

/// <summary>Counts each message's serialization failures after its handler. clients/sql/README.md has the rule.</summary>
internal sealed class Conflicts
{
    public const string SerializationFailure = "40001";

    private const int FreeConflicts = 10;
    private const int RememberedMessages = 1000;

    private readonly ConcurrentDictionary<string, int> counts = new();

    /// <summary>Whether this failure of the completion or the commit costs no attempt.</summary>
    public bool Forgive(ClaimedRow row, Exception failure)
    {
        if (failure is not DbException { SqlState: SerializationFailure })
        {
            return false;
        }
        if (counts.Count >= RememberedMessages)
        {
            counts.Clear();
        }
        return counts.AddOrUpdate(row.Id, 1, (_, count) => count + 1) <= FreeConflicts;
    }
}
