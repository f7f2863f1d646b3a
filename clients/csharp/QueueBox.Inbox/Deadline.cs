using System.Net.Sockets;
using System.Reflection;

namespace QueueBox.Inbox;

/// <summary>Closes a connection on which the worker's own statements get no response, as after a fail-over.</summary>
/// <remarks>
/// The pool's idle connections are then probably silent too, and each would cost another wait. Npgsql and MySqlConnector show neither
/// their socket nor the pool of a data source, so these are found by their names. Other drivers have only their own time-outs.
/// </remarks>
internal sealed class Deadline : IDisposable
{
    private const BindingFlags Members = BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic;

    private readonly DbConnection connection;
    private readonly TimeSpan limit;
    private readonly Timer timer;

    public Deadline(DbConnection connection, TimeSpan limit)
    {
        this.connection = connection;
        this.limit = limit;
        timer = new Timer(_ => Expire(), null, limit, Timeout.InfiniteTimeSpan);
    }

    /// <summary>Gives the next statements the whole time.</summary>
    public void Restart() => timer.Change(limit, Timeout.InfiniteTimeSpan);

    public void Pause() => timer.Change(Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);

    public void Dispose() => timer.Dispose();

    /// <summary>Closes the connection's socket, and the idle connections of its pool.</summary>
    public void Expire()
    {
        try
        {
            var socket = Member(Member(connection, "Connector"), "_socket") ?? Member(Member(connection, "m_session"), "m_socket");
            (socket as Socket)?.Dispose();
            ClearPool();
        }
        catch (Exception)
        {
            // The connection has been closed meanwhile. An exception in a timer would end the process.
        }
    }

    private static object? Member(object? owner, string name) =>
        owner?.GetType().GetField(name, Members)?.GetValue(owner) ?? owner?.GetType().GetProperty(name, Members)?.GetValue(owner);

    private void ClearPool()
    {
        if (Member(connection, "_dataSource") is { } npgsql)
        {
            npgsql.GetType().GetMethod("Clear", Members, [])?.Invoke(npgsql, null);
        }
        else if (Member(Member(connection, "m_dataSource"), "Pool") is { } pool)
        {
            var clear = pool.GetType().GetMethod("ClearAsync", Members)!;
            var asynchronous = Enum.Parse(clear.GetParameters()[0].ParameterType, "Asynchronous");
            clear.Invoke(pool, [asynchronous, CancellationToken.None]);
        }
        else if (connection.GetType().Namespace == "MySqlConnector")
        {
            connection.GetType().GetMethod("ClearPool", [connection.GetType()])?.Invoke(null, [connection]);
        }
    }
}
