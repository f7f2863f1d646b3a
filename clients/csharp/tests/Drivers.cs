namespace QueueBox.Inbox.Tests;

/// <summary>The drivers that this program was built with, for the servers that clients/test starts.</summary>
internal static class Drivers
{
#if DRIVERS
    private const string SqliteSettings = "";

    public static DbProviderFactory Sqlite => Microsoft.Data.Sqlite.SqliteFactory.Instance;

    public static bool Has(Dialect dialect) => dialect != Dialect.SqlServer;

    public static DbDataSource Open(Dialect dialect, string address) => dialect switch
    {
        Dialect.PostgreSql => Npgsql.NpgsqlDataSource.Create(ConnectionString(dialect, address)),
        Dialect.MySql => new MySqlConnector.MySqlDataSource(ConnectionString(dialect, address)),
        _ => Sqlite.CreateDataSource(ConnectionString(dialect, address)),
    };
#else
    // Otherwise this driver tries to leave WAL mode, and waits for all other connections to close.
    private const string SqliteSettings = ";Journal Mode=WAL";

    public static DbProviderFactory Sqlite => Mono.Data.Sqlite.SqliteFactory.Instance;

    public static bool Has(Dialect dialect) => dialect == Dialect.Sqlite;

    public static DbDataSource Open(Dialect dialect, string address) => Sqlite.CreateDataSource(ConnectionString(dialect, address));
#endif

    public static string ConnectionString(Dialect dialect, string address) => dialect switch
    {
        Dialect.PostgreSql => $"Host={Variable("PGHOST")};Port={Variable("PGPORT")};Database={address};GSS Encryption Mode=Disable",
        Dialect.MySql => $"Server={Variable("QUEUEBOX_TEST_MYSQL_SOCKET")};Protocol=Unix;SslMode=None;User=root;Database={address}",
        _ => $"Data Source={address}{SqliteSettings}",
    };

    public static string Variable(string name) =>
        Environment.GetEnvironmentVariable(name) ?? throw new InvalidOperationException($"{name}: required: run ./dev test libraries");
}
