using System.Text.RegularExpressions;

namespace QueueBox.Inbox;

/// <summary>The statements of clients/sql that change one claimed message.</summary>
internal enum Change
{
    Renew,
    Complete,
    Retry,
    Hold,
    Dead,
    Block,
    Release,
    Postpone,
    Regain,
    Forfeit,
}

/// <summary>The statements of clients/sql, with parameters as ADO.NET drivers understand them.</summary>
internal sealed partial class Statements
{
    /// <summary>The variable in which the first statement of a claim on MySQL leaves what it has locked.</summary>
    public const string Locked = "queuebox_claim";

    private readonly Dictionary<Change, string> changes;

    public Statements(Dialect dialect, string? schema)
    {
        var table = dialect.Table(schema, "inbox");
        string Read(string name)
        {
            using var file = new StreamReader(typeof(Statements).Assembly.GetManifestResourceStream($"{dialect}.{name}")!);
            var text = Comment().Replace(file.ReadToEnd().ReplaceLineEndings("\n"), "");
            return Inbox().Replace(Parameter().Replace(text, "@$1"), table).Trim();
        }

        // MySqlConnector takes a variable for a parameter unless the connection string allows variables. So it becomes one.
        Claim = dialect == Dialect.MySql
            ? Read("claim").Replace($" INTO @{Locked}", "", StringComparison.Ordinal).Split(";\n")
            : [Read("claim")];
        // The count of SQL Server's driver is -1 under NOCOUNT, and includes the rows of triggers.
        var count = dialect == Dialect.SqlServer ? ";\nSELECT @@ROWCOUNT" : "";
        // The statements of SQLite ignore the lease.
        changes = Enum.GetValues<Change>()
            .Where(change => change != Change.Regain || dialect != Dialect.Sqlite)
            .ToDictionary(change => change, change => Read(change.ToString().ToLowerInvariant()) + count);
        Take = dialect == Dialect.PostgreSql ? Read("take") : null;
        Evict = dialect is Dialect.PostgreSql or Dialect.MySql ? Read("evict") : null;
        Gone = dialect is Dialect.PostgreSql or Dialect.MySql ? Read("gone") : null;
        Naming = dialect == Dialect.MySql ? (Read("name"), Read("unname")) : null;
        Locks = dialect == Dialect.PostgreSql ? (Read("name"), Read("kill")) : null;
    }

    public string? Take { get; }

    public string? Evict { get; }

    public string? Gone { get; }

    public (string Name, string Unname)? Naming { get; }

    /// <summary>How PostgreSQL names a transaction, and ends its session.</summary>
    public (string Name, string Kill)? Locks { get; }

    /// <summary>Three statements on MySQL, else one.</summary>
    public string[] Claim { get; }

    public string this[Change change] => changes[change];

    [GeneratedRegex(@"^--.*\n", RegexOptions.Multiline)]
    private static partial Regex Comment();

    [GeneratedRegex(":([a-z_]+)")]
    private static partial Regex Parameter();

    [GeneratedRegex(@"\binbox\b")]
    private static partial Regex Inbox();
}
