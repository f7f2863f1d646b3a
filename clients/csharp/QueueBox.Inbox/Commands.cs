namespace QueueBox.Inbox;

/// <summary>Makes commands as every driver understands them.</summary>
internal static class Commands
{
    public static DbCommand Command(
        this DbConnection connection, DbTransaction? transaction, string sql, params IEnumerable<(string Name, object Value)> values)
    {
        var command = connection.CreateCommand();
        command.Transaction = transaction;
        command.CommandText = sql;
        foreach (var (name, value) in values)
        {
            var parameter = command.CreateParameter();
            parameter.ParameterName = $"@{name}";
            parameter.Value = value;
            command.Parameters.Add(parameter);
        }
        return command;
    }

    /// <summary>The connection of a transaction, or null if its driver knows that it has ended.</summary>
    public static DbConnection? ConnectionIfOpen(this DbTransaction transaction)
    {
        try
        {
            // Npgsql keeps the connection after a commit, and would run commands outside of any transaction. This throws then.
            _ = transaction.IsolationLevel;
            return transaction.Connection;
        }
        catch (InvalidOperationException)
        {
            return null;
        }
    }

    /// <summary>Makes a connection although the handlers use all of the pool. Null except with Npgsql and MySqlConnector.</summary>
    public static DbConnection? OutsideOfThePool(this Func<DbConnection> createConnection)
    {
        using var model = createConnection();
        var settings = $"{model.ConnectionString};Pooling=false";
        return model.GetType().GetMethod("CloneWith", [typeof(string)])?.Invoke(model, [settings]) as DbConnection;
    }

    /// <summary>Disposing rolls back. If that fails, the database does it when the connection ends.</summary>
    public static async ValueTask DisposeQuietlyAsync(this IAsyncDisposable resource)
    {
        try
        {
            await resource.DisposeAsync().ConfigureAwait(false);
        }
        catch (Exception)
        {
            // It would hide the outcome that is known already.
        }
    }
}
