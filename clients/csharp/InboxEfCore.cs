// QueueBox with EF Core. Copy this file into your application, since QueueBox's packages do not depend on EF Core.
using System.Data.Common;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Storage;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;

namespace QueueBox.Inbox.Hosting;

/// <summary>Handles and publishes messages with a context that may be pooled, and may have retries.</summary>
public static class InboxEfCore
{
    /// <summary>Runs a worker on the context's database. The context in each handler's scope writes in the worker's transaction.</summary>
    public static IServiceCollection AddInboxWorker<THandler, TContext>(this IServiceCollection services, InboxOptions options)
        where THandler : class, IInboxHandler
        where TContext : DbContext
    {
        services.TryAddScoped<THandler>();
        return services.AddInboxWorker<Joined<THandler, TContext>>(options, Connect<TContext>);
    }

    /// <summary>Saves the changes and publishes a message, in the context's transaction or else in a new one. It never retries.</summary>
    /// <param name="context">The context with the changes.</param>
    /// <param name="message">Is called after saving, so it sees generated keys.</param>
    /// <param name="cancellationToken">Cancels the commands.</param>
    public static Task SaveAndPublishAsync(this DbContext context, Func<OutboxMessage> message, CancellationToken cancellationToken = default) =>
        new WithoutRetries(context).ExecuteAsync(async () =>
        {
            var database = context.Database;
            await using var own = database.CurrentTransaction is null ? await database.BeginTransactionAsync(cancellationToken) : null;
            await context.SaveChangesAsync(cancellationToken);
            await database.CurrentTransaction!.GetDbTransaction().PublishAsync(message(), cancellationToken);
            if (own is not null)
            {
                await own.CommitAsync(cancellationToken);
            }
        });

    private static DbConnection Connect<TContext>(IServiceProvider services)
        where TContext : DbContext
    {
        using var scope = services.CreateScope();
        using var context = ActivatorUtilities.CreateInstance<TContext>(scope.ServiceProvider);
        var own = context.Database.GetDbConnection();
        // A clone keeps the login and the type mappings. SQLite cannot clone, but its connection outlives this unpooled context.
        return own is ICloneable model ? (DbConnection)model.Clone() : own;
    }

    private sealed class Joined<THandler, TContext>(TContext context, THandler handler) : IInboxHandler
        where THandler : IInboxHandler
        where TContext : DbContext
    {
        public Task HandleAsync(InboxMessage message, DbTransaction transaction, CancellationToken cancellationToken) =>
            new WithoutRetries(context).ExecuteAsync(async () =>
            {
                var database = context.Database;
                var own = database.GetConnectionString();
                try
                {
                    database.SetDbConnection(transaction.Connection);
                    await database.UseTransactionAsync(transaction, cancellationToken);
                    await handler.HandleAsync(message, transaction, cancellationToken);
                }
                finally
                {
                    // A pooled context would keep the worker's connection for its next user.
                    database.SetDbConnection(null, contextOwnsConnection: true);
                    if (database.GetConnectionString() is null)
                    {
                        database.SetConnectionString(own);
                    }
                }
            });
    }

    /// <summary>Turns off EF Core's retries, which refuse a transaction that they have not begun.</summary>
    private sealed class WithoutRetries(DbContext context) : ExecutionStrategy(context, 0, TimeSpan.Zero)
    {
        protected override bool ShouldRetryOn(Exception exception) => false;
    }
}
