#if DRIVERS
using Dapper;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.DependencyInjection;
using QueueBox.Inbox.Hosting;
#endif
using static QueueBox.Inbox.Tests.Test;

namespace QueueBox.Inbox.Tests;

/// <summary>The README's lines for Dapper and EF Core, which must stand here as they stand there.</summary>
internal static class OrmTests
{
    private const string Dapper = "Dapper joins the handler's transaction";
    private const string EfCore = "EF Core joins the handler's transaction";

    public static IEnumerable<Test> All() =>
    [
        new("the README shows the tested lines for Dapper and EF Core", () =>
        {
            static string Trimmed(string code) => string.Join('\n', code.Split('\n', StringSplitOptions.TrimEntries));
            var tested = Trimmed(File.ReadAllText(PathOf("tests/OrmTests.cs")));
            Contains(Trimmed(PackageTests.Example("## Dapper")), tested);
            Contains(Trimmed(PackageTests.Example("### Without that file")), tested);
        }),
#if DRIVERS
        .. On(Dapper, RunAsync<WithDapper>),
        .. On(EfCore, RunAsync<WithEfCore>, Dialect.Sqlite),
        .. On("38 Dapper writes nothing after the loss of its connection", LostAsync, Dialect.PostgreSql, Dialect.MySql),
#else
        new(Dapper, Body: null),
        new(EfCore, Body: null),
#endif
    ];

#if DRIVERS
    private static async Task RunAsync<THandler>(Database database)
        where THandler : class, IInboxHandler
    {
        await database.ReceiveAsync(7);
        using var host = HostingTests.Build(services => services
            .AddSingleton(database.Source)
            .AddDbContext<Shop>(options => options.UseSqlite(Drivers.ConnectionString(database.Dialect, database.Address)))
            .AddInboxWorker<THandler>(database.Options));
        await host.StartAsync();
        await database.SettledAsync();
        await host.StopAsync();
        // A write of the first attempt that was not rolled back would fail the second.
        Equal(["InvalidOperationException: first attempt"], database.Log.Select(entry => entry.Error).ToArray());
        Equal(["processed"], await database.InboxAsync("state"));
        Equal(["7"], await database.ShipmentsAsync());
    }

    private static async Task LostAsync(Database database)
    {
        await database.ReceiveAsync(7);
        await database.WorkAsync(async (message, transaction, _) =>
        {
            var connection = transaction.Connection!;
            var lose = database.Dialect == Dialect.MySql ? "KILL CONNECTION_ID()" : "SELECT pg_terminate_backend(pg_backend_pid())";
            await Task.WhenAny(connection.ExecuteAsync(message.Attempt == 0 ? lose : "SELECT 1", transaction: transaction));
            foreach (var passed in message.Attempt == 0 ? new[] { transaction, null, transaction, null } : [transaction])
            {
                await Task.WhenAny(connection.ExecuteAsync("INSERT INTO shipments VALUES (@Attempt)", new { message.Attempt }, passed));
            }
        });
        Equal(["1"], await database.ShipmentsAsync());
    }

    private sealed class WithDapper : IInboxHandler
    {
        public async Task HandleAsync(InboxMessage message, DbTransaction transaction, CancellationToken cancellationToken)
        {
            await transaction.Connection!.ExecuteAsync(new CommandDefinition(
                "INSERT INTO shipments (order_id) VALUES (@Order)", message.ReadPayload<Placed>(),
                transaction, cancellationToken: cancellationToken));
            True(message.Attempt > 0, "first attempt");
        }
    }

    private sealed class WithEfCore(Shop shop) : IInboxHandler
    {
        public async Task HandleAsync(InboxMessage message, DbTransaction transaction, CancellationToken cancellationToken)
        {
            shop.Database.SetDbConnection(transaction.Connection);
            await shop.Database.UseTransactionAsync(transaction, cancellationToken);
            shop.Add(new Shipment { OrderId = message.ReadPayload<Placed>().Order });
            await shop.SaveChangesAsync(cancellationToken);
            True(message.Attempt > 0, "first attempt");
        }
    }

    internal sealed class Shipment
    {
        public long OrderId { get; init; }
    }

    internal sealed class Shop(DbContextOptions<Shop> options) : DbContext(options)
    {
        protected override void OnModelCreating(ModelBuilder modelBuilder)
        {
            var shipments = modelBuilder.Entity<Shipment>().ToTable("shipments");
            shipments.HasKey(shipment => shipment.OrderId);
            shipments.Property(shipment => shipment.OrderId).HasColumnName("order_id");
        }
    }
#endif
}
