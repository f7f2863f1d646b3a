using System.Globalization;
using System.Text.Json;
using static QueueBox.Inbox.Tests.Test;

namespace QueueBox.Inbox.Tests;

internal static class OutboxTests
{
    public static IEnumerable<Test> All() => On("13 a message is published with the transaction, or not at all", PublishAsync);

    private static async Task PublishAsync(Database database)
    {
        // Its calendar and separators must not reach the database.
        var culture = (CultureInfo)CultureInfo.InvariantCulture.Clone();
        culture.DateTimeFormat.TimeSeparator = "~";
        CultureInfo.CurrentCulture = culture;

        await using var connection = await database.Source.OpenConnectionAsync();
        if (database.Dialect == Dialect.PostgreSql)
        {
            // With the permissions of docs/guide/publish.md.
            var role = database.Address;
            using var grant = connection.Command(
                null, $"CREATE ROLE {role}; GRANT INSERT ON outbox TO {role}; GRANT USAGE ON outbox_sequence_seq TO {role}; SET ROLE {role}");
            await grant.ExecuteNonQueryAsync();
        }
        await using (var rolledBack = await connection.BeginTransactionAsync())
        {
            await rolledBack.PublishAsync(new("order.cancelled", 1));
        }

        await using var transaction = await connection.BeginTransactionAsync();
        await ThrowsAsync<ArgumentException>("Topic: required", () => transaction.PublishAsync(new("", 1)));
        await ThrowsAsync<ArgumentException>("Payload: required", () => transaction.PublishAsync(new("order", null!)));
        await ThrowsAsync<ArgumentException>("Schema: invalid value", () => transaction.PublishAsync(new("order", 1) { Schema = "a b" }));
        var first = await transaction.PublishAsync(new("order.created", "text"));
        var message = new OutboxMessage("order.paid", JsonElement.Parse("""{"order":12345678901234567890}"""))
        {
            Key = "customer-'7' 🐘",
            Headers = new Dictionary<string, string> { ["X-Tenant"] = "acme" },
            ScheduledAt = new DateTimeOffset(2030, 1, 2, 5, 4, 5, 678, TimeSpan.FromHours(2)),
            MaxAttempts = 3,
            Id = Guid.NewGuid(),
            TraceParent = "00-1-1-01",
        };
        Equal(message.Id, await transaction.PublishAsync(message));
        Equal([], await database.TextsAsync("SELECT topic FROM outbox"));
        await transaction.CommitAsync();
        await ThrowsAsync<InvalidOperationException>("the transaction has ended", () => transaction.PublishAsync(new("late", 1)));

        async Task<IEnumerable<string>> Column(string name) =>
            await database.TextsAsync($"SELECT {database.Dialect.Quote(name)} FROM outbox ORDER BY sequence");
        async Task<IEnumerable<string>> Json(string name) =>
            (await Column(name)).Select(json => json.Replace(" ", "", StringComparison.Ordinal));

        Equal([$"{first}", $"{message.Id}"], await Column("id"));
        Equal(7, first.Version);
        Equal(["order.created", "order.paid"], await Column("topic"));
        Equal(["\"text\"", """{"order":12345678901234567890}"""], await Json("payload"));
        Equal(["{}", """{"X-Tenant":"acme"}"""], await Json("headers"));
        Equal(["", message.Key], await Column("key"));
        Equal(["", "3"], await Column("max_attempts"));
        Equal(["", "00-1-1-01"], await Column("trace_parent"));
        var time = $"2030-01-02T03:04:05.678000{(database.Dialect == Dialect.MySql ? "" : "Z")}";
        Equal(["order.paid"], await database.TextsAsync($"SELECT topic FROM outbox WHERE scheduled_at = '{time}'"));

        await using var binary = await connection.BeginTransactionAsync();
        await ThrowsAsync<ArgumentException>("ContentType: required", () => binary.PublishAsync(new("t", new BinaryPayload([1], null))));
        await binary.PublishAsync(new("bytes", new BinaryPayload([8, 0, 255], "avro/binary")));
        await binary.PublishAsync(new("tombstone", BinaryPayload.Tombstone));
        await binary.CommitAsync();
        var bytes = database.Dialect == Dialect.PostgreSql ? @"'\x0800ff'" : "X'0800ff'";
        Equal(["bytes"], await database.TextsAsync($"SELECT topic FROM outbox WHERE payload_bytes = {bytes} AND content_type = 'avro/binary'"));
        Equal(["tombstone"], await database.TextsAsync("SELECT topic FROM outbox WHERE length(payload_bytes) = 0 AND content_type = 'tombstone'"));

        static BinaryPayload Read(string json) => new InboxMessage { Payload = JsonElement.Parse(json) }.ReadBytes();
        var received = Read("""{"contentType": "avro/binary", "payloadBase64": "CAD/"}""");
        Equal(("0800FF", "avro/binary"), (Convert.ToHexString(received.Bytes!), received.ContentType));
        Equal(BinaryPayload.Tombstone, Read("""{"contentType": null, "payloadBase64": null}"""));
    }
}
