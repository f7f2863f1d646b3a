using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using static QueueBox.Inbox.Tests.Test;

namespace QueueBox.Inbox.Tests;

/// <summary>Tests without a database.</summary>
internal static class UnitTests
{
    public static IEnumerable<Test> All() =>
    [
        new("12 texts lose their secrets as on the server", Corpus),
        new("the statements of SQL Server have a schema and no unknown parameter", SqlServer),
        new("the claim of MySQL passes what it has locked as a parameter", () => Equal(
            [false, true, true], new Statements(Dialect.MySql, null).Claim.Select(sql => sql.Contains($"@{Statements.Locked}")))),
    ];

    private static void Corpus()
    {
        var corpus = JsonNode.Parse(File.ReadAllText(PathOf("../redaction-corpus.json")))!;
        var cases = corpus["cases"]!.AsArray();
        True(cases.Count >= 45, "the corpus has its cases");
        foreach (var test in cases)
        {
            IEnumerable<string> Texts(string name) => test![name]?.AsArray().GetValues<string>() ?? [];
            var output = Redaction.Redact((string)test!["input"]!);
            Equal((string?)test["expected"] ?? output, output);
            True(Texts("mustContain").All(output.Contains) && !Texts("mustNotContain").Any(output.Contains), $"{test["name"]}: {output}");
            True(output.EnumerateRunes().Count() <= (int)corpus["maxLength"]!, $"{test["name"]}: too long");
            Equal(output, Redaction.Redact(output));
        }
        Equal(
            "IOException: no \ufffd stock; caused by: FormatException: password=[REDACTED]",
            Redaction.Describe(new IOException("no \0 stock", new FormatException("password=hunter2"))));
    }

    private static void SqlServer()
    {
        var statements = new Statements(Dialect.SqlServer, "queuebox");
        static IEnumerable<string> Parameters(string sql) =>
            Regex.Matches(sql, @"(?<![@\w])[@:](?!queuebox_)([a-z_]+)").Select(match => match.Value).Distinct().Order();

        Equal(["@batch", "@cand_limit", "@lease_ms", "@source"], Parameters(statements.Claim.Single()));
        Equal(["@delay_ms", "@error", "@id", "@token"], Parameters(statements[Change.Hold]));
        foreach (var sql in Enum.GetValues<Change>().Select(change => statements[change]).Concat(statements.Claim))
        {
            Contains("[queuebox].inbox", sql);
            True(!sql.Contains(" inbox", StringComparison.Ordinal), sql);
        }
    }
}
