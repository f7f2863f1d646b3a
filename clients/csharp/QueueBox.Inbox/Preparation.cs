using System.Collections.Concurrent;
using System.Reflection;

namespace QueueBox.Inbox;

/// <summary>Npgsql lets the server plan each command again, unless that is prepared. Prepared commands fail behind a pooler.</summary>
internal sealed class Preparation
{
    private const int MaxKnownSessions = 1000;

    // By process id, which a pooler makes up.
    private readonly ConcurrentDictionary<int, bool> isDirect = new();
    private bool isOff;

    /// <summary>Prepares a command if its session is connected directly. Npgsql does that once for each connection of its pool.</summary>
    public async Task PrepareAsync(Session session, DbCommand command)
    {
        if (isOff || Listener.Property(session.Connection, "ProcessID") is not int id)
        {
            return;
        }
        if (isDirect.Count > MaxKnownSessions)
        {
            isDirect.Clear();
        }
        if (!isDirect.TryGetValue(id, out var prepares))
        {
            using var pid = session.Command("SELECT pg_backend_pid()");
            prepares = id.Equals(await pid.ExecuteScalarAsync().ConfigureAwait(false));
            isDirect[id] = prepares;
        }
        if (prepares)
        {
            await command.PrepareAsync().ConfigureAwait(false);
        }
    }

    /// <summary>Stops preparing if that has caused the error, and says so.</summary>
    public bool GivesUpAfter(Exception error)
    {
        // Npgsql multiplexes, the application has deallocated the statement, or a migration has changed the types of its result.
        var isCause = !isOff && error is TargetInvocationException or NotSupportedException or DbException { SqlState: "26000" or "0A000" };
        isOff |= isCause;
        return isCause;
    }
}
