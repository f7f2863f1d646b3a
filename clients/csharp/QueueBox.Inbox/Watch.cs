using System.Collections.Immutable;
using System.Diagnostics;

namespace QueueBox.Inbox;

/// <summary>
/// Watches for what stops a worker: handlers that hang, abandoned ones that outlive their attempts, and the locks of lost workers.
/// </summary>
internal sealed class Watch(InboxTable table, InboxOptions options, InboxLog log)
{
    /// <summary>How long a cancelled handler may take to return before it is reported.</summary>
    public static readonly TimeSpan ReturnTime = TimeSpan.FromSeconds(1);

    private const int MaxAbandoned = 100;
    private const int StuckLeases = 10;

    // In both lists the oldest comes first.
    private ImmutableList<Attempt> running = [];
    private ImmutableList<Abandoned> abandoned = [];

    public IReadOnlyList<Attempt> Running => running;

    public bool MayClaim => abandoned.Count < MaxAbandoned && !IsOverdue;

    private bool IsOverdue => running.Exists(attempt => attempt.Lease.IsOverdue);

    public void Begin(Attempt attempt) => ImmutableInterlocked.Update(ref running, all => all.Add(attempt));

    /// <summary>Frees the place of an attempt, and counts its handler until that has returned.</summary>
    public void End(Attempt attempt)
    {
        if (!attempt.Handler.IsCompleted)
        {
            var handler = new Abandoned(attempt.Row.Id, ReportAsync(attempt));
            ImmutableInterlocked.Update(ref abandoned, all => all.Add(handler));
            attempt.Handler.ContinueWith(_ => ImmutableInterlocked.Update(ref abandoned, all => all.Remove(handler)), TaskScheduler.Default);
        }
        ImmutableInterlocked.Update(ref running, all => all.Remove(attempt));
    }

    /// <summary>Says which handlers keep the worker from taking messages, or returns null.</summary>
    public string? Stall()
    {
        if (abandoned is { Count: >= MaxAbandoned } handlers)
        {
            return $"takes no messages: {MaxAbandoned} abandoned handlers still run, the oldest for message {handlers[0].Id}";
        }
        var stuck = running.FindAll(attempt => Stopwatch.GetElapsedTime(attempt.Row.ClaimedAt) > StuckLeases * options.Lease);
        return options.HandlerTimeout is null && stuck.Count >= options.MaxConcurrency
            ? $"takes no messages: all handlers have run for more than {StuckLeases} leases, the oldest for message {stuck[0].Row.Id}"
            : null;
    }

    /// <summary>Waits until each cancelled handler has returned or was reported.</summary>
    public Task AwaitAbandonedAsync() => Task.WhenAll(abandoned.Select(handler => handler.Report));

    /// <summary>Logs when the worker stops taking messages, and ends the sessions of lost workers.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        var wasStalled = false;
        while (true)
        {
            try
            {
                await Task.Delay(options.Lease / 3, stop).ConfigureAwait(false);
                var stall = Stall();
                if (stall is not null && !wasStalled)
                {
                    log.Error(stall, null);
                }
                wasStalled = stall is not null;
                if (!IsOverdue)
                {
                    await table.Sessions.EvictAsync(stop).ConfigureAwait(false);
                }
            }
            catch (Exception) when (stop.IsCancellationRequested)
            {
                return;
            }
            catch (Exception error)
            {
                log.Warning("cannot end the sessions of lost workers", null, error);
            }
        }
    }

    private async Task ReportAsync(Attempt attempt)
    {
        await attempt.Handler.WaitAsync(ReturnTime).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!attempt.Handler.IsCompleted)
        {
            log.Warning("abandoned a handler that ignores its cancellation", attempt.Row);
        }
    }

    private sealed record Abandoned(string Id, Task Report);
}
