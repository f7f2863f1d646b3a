namespace QueueBox.Inbox;

/// <summary>Lets PostgreSQL wake an idle worker. This package does not depend on Npgsql, so its members are found by their names.</summary>
internal sealed class Listener(Func<DbConnection> createConnection, string source)
{
    private static readonly TimeSpan Retry = TimeSpan.FromSeconds(30);

    public async Task RunAsync(Action wake, CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            try
            {
                await ListenAsync(wake, stop).ConfigureAwait(false);
                return;
            }
            catch (Exception)
            {
                // It only costs time, because the worker polls as well.
                await Task.Delay(Retry, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    private async Task ListenAsync(Action wake, CancellationToken stop)
    {
        using var connection = createConnection.OutsideOfThePool();
        if (connection is null)
        {
            return;
        }
        await connection.OpenAsync(stop).ConfigureAwait(false);
        // Behind a pooler, the notifications would go to other clients. A pooler makes up the process id.
        using var pid = connection.Command(null, "SELECT pg_backend_pid()");
        if (!Equals(await pid.ExecuteScalarAsync(stop).ConfigureAwait(false), Property(connection, "ProcessID")))
        {
            return;
        }
        Action<object, object> notified = (_, notification) =>
        {
            if (Equals(Property(notification, "Payload"), source))
            {
                wake();
            }
        };
        var notifications = connection.GetType().GetEvent("Notification")!;
        notifications.AddEventHandler(connection, Delegate.CreateDelegate(notifications.EventHandlerType!, notified.Target, notified.Method));
        using var listen = connection.Command(null, "LISTEN queuebox_inbox");
        await listen.ExecuteNonQueryAsync(stop).ConfigureAwait(false);
        wake();
        var wait = connection.GetType().GetMethod("WaitAsync", [typeof(CancellationToken)])!;
        while (true)
        {
            await ((Task)wait.Invoke(connection, [stop])!).ConfigureAwait(false);
        }
    }

    private static object? Property(object owner, string name) => owner.GetType().GetProperty(name)?.GetValue(owner);
}
