namespace QueueBox.Inbox;

/// <summary>Behind a pooler, the name of a prepared statement may be missing on the server, or belong to another statement.</summary>
internal sealed class PoolerAdvice(InboxLog log)
{
    private const string Missing = "26000";
    private const string Duplicate = "42P05";

    private bool hasAdvised;

    /// <summary>Names the driver's setting, at the first error that it would have prevented.</summary>
    public void Give(Exception error)
    {
        var isAboutName = Redaction.Causes(error).Any(cause => cause is DbException { SqlState: Missing or Duplicate });
        if (isAboutName && !Interlocked.Exchange(ref hasAdvised, true))
        {
            log.Warning(
                "a prepared statement is missing or exists already, as happens behind a pooler: "
                    + "set Max Auto Prepare=0 in the connection string, and don't call Prepare",
                null);
        }
    }
}
