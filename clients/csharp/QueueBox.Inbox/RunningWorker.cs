using System.Reflection;

namespace QueueBox.Inbox;

/// <summary>Each message goes to one worker, so a second handler of a source would swallow messages of the first.</summary>
/// <param name="Origin">The function that makes connections. Those of one data source are equal.</param>
/// <param name="Schema">The schema of the inbox.</param>
/// <param name="Source">The name of the Source.</param>
/// <param name="Code">The handler's method, which all closures of one lambda share.</param>
internal sealed record RunningWorker(Delegate Origin, string? Schema, string Source, MethodInfo Code)
{
    private static readonly List<RunningWorker> All = [];

    /// <summary>Starts the work, unless a worker with another handler takes the same messages from the same data source.</summary>
    public Task RunAsync(Func<Task> work)
    {
        lock (All)
        {
            if (All.Any(other => other != this && other with { Code = Code } == this))
            {
                throw new InvalidOperationException(
                    $"source {Source} has two handlers, and each message would reach only one: run one that looks at EventType");
            }
            All.Add(this);
        }
        return LeaveAfterAsync(work);
    }

    private async Task LeaveAfterAsync(Func<Task> work)
    {
        try
        {
            await work().ConfigureAwait(false);
        }
        finally
        {
            lock (All)
            {
                All.Remove(this);
            }
        }
    }
}
