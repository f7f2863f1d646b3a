using Microsoft.Extensions.Hosting;

namespace QueueBox.Inbox.Hosting;

/// <summary>Runs the registered handlers in tests.</summary>
public static class InboxHostExtensions
{
    /// <summary>Calls <see cref="InboxWorker.HandleDueAsync"/> for each worker of a host that you have not started.</summary>
    /// <returns>The number of processed messages.</returns>
    public static async Task<int> HandleDueInboxMessagesAsync(this IHost host, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(host);
        var processed = 0;
        foreach (var service in InboxService.AllOf(host.Services))
        {
            if (service.ExecuteTask is { IsCompleted: false })
            {
                throw new InvalidOperationException(
                    $"the worker of source {service.Source} is running: don't start the host, or stop its background services first");
            }
            processed += await service.HandleDueAsync(cancellationToken).ConfigureAwait(false);
        }
        return processed;
    }
}
