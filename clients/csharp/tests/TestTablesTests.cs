using static QueueBox.Inbox.Tests.Test;

namespace QueueBox.Inbox.Tests;

internal static class TestTablesTests
{
    public static IEnumerable<Test> All() =>
    [
        .. On("30 tables are created, filled, listed and emptied", UseAsync),
        .. On("30 parallel tests may create the tables", InParallelAsync, Dialect.PostgreSql),
    ];

    private static Task InParallelAsync(Database database) =>
        Task.WhenAll(Enumerable.Range(0, 8).Select(_ => new TestTables(database.Source, "parallel").CreateAsync()));

    private static async Task UseAsync(Database database)
    {
        await database.RunAsync("DROP TABLE inbox; DROP TABLE outbox");
        var tables = new TestTables(database.Source);
        PublishedMessage[] expected =
        [
            new("e", """{"total": 19.90, "order": 7}""") { Key = "a", Headers = """{"h": "i"}""" },
            new("k", "null") { PayloadBase64 = "AP8=", ContentType = "avro/binary" },
            new("gone", "null") { PayloadBase64 = "" },
        ];
        True(expected[0] != expected[0] with { Payload = "{}" }, "payloads are not compared");
        for (var run = 0; run < 2; run++)
        {
            await tables.CreateAsync();
            await tables.ClearAsync();
            await tables.ReceiveAsync("orders", """{"order": 7}""", "k", "a", "e", """{"h": "i"}""");
            await new InboxWorker(database.Source, database.Options).HandleDueAsync(async (message, tx, token) =>
            {
                var payload = new { message.ReadPayload<Placed>().Order, Total = 19.90m };
                await tx.PublishAsync(new(message.EventType!, payload) { Key = message.AggregateId, Headers = message.Headers }, token);
                await tx.PublishAsync(new(message.IdempotencyKey, new BinaryPayload([0, 255], "avro/binary")), token);
                await tx.PublishAsync(new("gone", BinaryPayload.Tombstone), token);
            });
            var published = await tables.PublishedAsync();
            True(published.SequenceEqual(expected), string.Join('\n', published));
        }
    }
}
