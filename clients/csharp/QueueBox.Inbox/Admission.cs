using System.Diagnostics;

namespace QueueBox.Inbox;

/// <summary>Decides which claimed messages start.</summary>
/// <remarks>
/// Two suspects never run together, so only the one that ends its process becomes a dead letter. A suspect also runs without other
/// messages, but only during a short quiet period.
/// </remarks>
internal sealed class Admission(InboxOptions options)
{
    private static readonly TimeSpan QuietTime = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan QuietInterval = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan SuspectDelay = TimeSpan.FromSeconds(1);

    private long? quietSince;
    private bool hasClaimedSuspect;

    public int Limit => QuietLeft > TimeSpan.Zero ? 1 : options.MaxConcurrency;

    private TimeSpan QuietLeft => hasClaimedSuspect && quietSince is { } since ? Pauses.Remaining(QuietTime, since) : TimeSpan.Zero;

    /// <summary>Ends a pause with the quiet period.</summary>
    public TimeSpan Shorten(TimeSpan pause) => QuietLeft is { Ticks: > 0 } left && left < pause ? left : pause;

    /// <summary>Returns the attempts that may start. It first writes the outcome of the others, which a crash then cannot hit.</summary>
    public async Task<List<Attempt>> AdmitAsync(List<Attempt> claimed, IReadOnlyList<Attempt> running, CancellationToken stop)
    {
        hasClaimedSuspect = false;
        List<Attempt> admitted = [];
        foreach (var attempt in claimed)
        {
            var row = attempt.Row;
            if (row.Crashes >= options.MaxCrashes)
            {
                var reason = $"its worker ended without an outcome {row.Crashes} times in a row; see why, then replay it";
                await attempt.GiveUpAsync("crashes", reason).ConfigureAwait(false);
            }
            else if (row.Crashes > 0 && row.Attempt >= options.MaxAttempts)
            {
                await attempt.GiveUpAsync("handler", "lost its lease in its last attempt").ConfigureAwait(false);
            }
            else if (attempt.IsSuspect && running.Concat(admitted).Any(other => other.IsSuspect))
            {
                await attempt.PostponeAsync(SuspectDelay).ConfigureAwait(false);
            }
            else if (stop.IsCancellationRequested || (attempt.IsSuspect && RequestQuiet() && running.Count + claimed.Count > 1))
            {
                await attempt.ReleaseAsync().ConfigureAwait(false);
            }
            else
            {
                admitted.Add(attempt);
            }
        }
        return admitted;
    }

    /// <summary>Begins a quiet period unless there was one recently, and says whether one is going on.</summary>
    private bool RequestQuiet()
    {
        if (quietSince is not { } since || Stopwatch.GetElapsedTime(since) >= QuietInterval)
        {
            quietSince = Stopwatch.GetTimestamp();
        }
        hasClaimedSuspect = true;
        return QuietLeft > TimeSpan.Zero;
    }
}
