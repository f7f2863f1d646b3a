using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace QueueBox.Inbox.Hosting;

/// <summary>Fails while a worker of the host has a <see cref="InboxWorker.Problem"/>. Register it with <c>AddCheck</c>.</summary>
public sealed class InboxHealthCheck(IServiceProvider provider) : IHealthCheck
{
    /// <inheritdoc/>
    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(context);
        var problems = InboxService.AllOf(provider)
            .Select(service => service.Problem is { } problem ? $"source {service.Source}: {problem}" : null)
            .OfType<string>()
            .ToList();
        return Task.FromResult(problems is []
            ? HealthCheckResult.Healthy()
            : new HealthCheckResult(context.Registration.FailureStatus, string.Join("; ", problems)));
    }
}
