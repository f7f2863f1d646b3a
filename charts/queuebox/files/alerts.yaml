# Alerts for Prometheus, as a rule file. The chart makes a PrometheusRule of them (metrics.prometheusRule). Their tests are in
# tests/alerts. They expect a label `relay` on the workers' series, as the chart's PodMonitor sets it.
#
# `increase` misses what a worker counted before its first scrape, so rules take the whole counter of a young worker.
groups:
  # From the operator, which also speaks when no worker does.
  - name: queuebox-relays
    rules:
      - alert: QueueBoxRelayNotReady
        expr: max by (namespace, name, reason) (queuebox_condition{kind="Relay", type="Ready", status="False", reason=~"NoReadyWorkers|DatabaseUnavailable"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxrelaynotready
          summary: "Relay {{ $labels.name }} in {{ $labels.namespace }} is not ready: {{ $labels.reason }}"
          description: "`kubectl get relay {{ $labels.name }} -n {{ $labels.namespace }}` names the cause in the column STATUS."
      - alert: QueueBoxRelayNotDelivering
        expr: max by (namespace, name, reason) (queuebox_condition{kind="Relay", type="Delivering", status="False", reason!="StandingBy"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxrelaynotdelivering
          summary: "Relay {{ $labels.name }} in {{ $labels.namespace }} does not deliver: {{ $labels.reason }}"
          description: "`kubectl get relay {{ $labels.name }} -n {{ $labels.namespace }}` names the cause in the column STATUS."
      - alert: QueueBoxWorkersNotReporting
        expr: max by (namespace, name) (queuebox_condition{kind="Relay", type="Delivering", status="Unknown", reason="NotReporting"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxworkersnotreporting
          summary: "No worker of Relay {{ $labels.name }} in {{ $labels.namespace }} answers the operator"
          description: "Its workers do not run, or a NetworkPolicy stops the operator. The column STATUS of the Relay says which."
      - alert: QueueBoxStalled
        expr: max by (namespace, kind, name, reason) (queuebox_condition{type="Stalled", status="True", reason!="NoReadyWorkers"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxstalled
          summary: "{{ $labels.kind }} {{ $labels.name }} in {{ $labels.namespace }} needs a change: {{ $labels.reason }}"
          description: "What ran before goes on. The condition Stalled says what to change."
      - alert: QueueBoxFailingSinceRollout
        expr: max by (namespace, name) (queuebox_condition{kind="Relay", type="Warning", status="True", reason="FailingSinceRollout"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxfailingsincerollout
          summary: "Deliveries of Relay {{ $labels.name }} in {{ $labels.namespace }} have failed since its rollout"
          description: "The workers before it were delivering. Revert the change."
      - alert: QueueBoxRelayWarning
        # A Relay without workers cannot prove its manifests.
        expr: |
          max by (namespace, name, reason) (queuebox_condition{kind="Relay", type="Warning", status="True", reason=~"Unproven|WorkerImpaired|SecretDeleted"}) == 1
          unless on (namespace, name) queuebox_condition{kind="Relay", type="Delivering", status="Unknown"}
        for: 30m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxrelaywarning
          summary: "Relay {{ $labels.name }} in {{ $labels.namespace }} has the warning {{ $labels.reason }}"
          description: "`kubectl queuebox explain {{ $labels.name }} -n {{ $labels.namespace }}` names the cause."
  - name: queuebox-operator
    rules:
      - alert: QueueBoxOperatorDown
        expr: absent(queuebox_operator_leader == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxoperatordown
          summary: "No QueueBox operator leads"
          description: "Workers go on. Changes of manifests, scaling and the alerts on conditions wait for an operator."
      - alert: QueueBoxOperatorFails
        expr: sum(rate(queuebox_operator_reconciles_total{outcome="error"}[10m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxoperatorfails
          summary: "The QueueBox operator cannot write everything that it should"
          description: "Its log names the objects, and what the API server says."
      - alert: QueueBoxNamespaceUnreadable
        expr: max by (name) (queuebox_operator_namespace_unreadable) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxnamespaceunreadable
          summary: "The QueueBox operator cannot read the namespace {{ $labels.name }}"
          description: "Its workers go on. Restore the operator's Role there, or remove the namespace from watch.namespaces."
  - name: queuebox-outbox
    rules:
      - alert: QueueBoxDeliveryLate
        expr: max by (namespace, relay) (queuebox_outbox_oldest_due_age_seconds) > 300
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxdeliverylate
          summary: "Relay {{ $labels.relay }} in {{ $labels.namespace }} has a message that should have gone {{ $value | humanizeDuration }} ago"
          description: >-
            {{ range printf "max by (kind, name) (queuebox_cause{namespace=%q, relay=%q})" $labels.namespace $labels.relay | query | sortByLabel "name" | sortByLabel "kind" }}{{ .Labels.kind }}{{ with .Labels.name }} at {{ . }}{{ end }}. {{ end }}`{{ if $labels.namespace }}kubectl queuebox explain {{ $labels.relay }} -n {{ $labels.namespace }}{{ else }}queuebox explain -f MANIFESTS{{ end }}` names what holds it.
      - alert: QueueBoxTriggerBroken
        expr: max by (namespace, relay) (queuebox_triggers_broken) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxtriggerbroken
          summary: "Relay {{ $labels.relay }} in {{ $labels.namespace }} misses changes of a published table"
          description: "`{{ if $labels.namespace }}kubectl queuebox explain {{ $labels.relay }} -n {{ $labels.namespace }}{{ else }}queuebox explain -f MANIFESTS{{ end }}` names the table, and the command that repairs its triggers."
      - alert: QueueBoxDeadLetters
        # More than at some time in the last 15 minutes, or than at the last count before. No worker may have run in between.
        expr: |
          max by (namespace, relay) (queuebox_outbox_messages_dead)
            > min_over_time(max by (namespace, relay) (queuebox_outbox_messages_dead)[15m:30s])
          or max by (namespace, relay) (queuebox_outbox_messages_dead)
            > (last_over_time(max by (namespace, relay) (queuebox_outbox_messages_dead)[1d:1m] offset 15m)
              or 0 * max by (namespace, relay) (queuebox_outbox_messages_dead))
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxdeadletters
          summary: "Relay {{ $labels.relay }} in {{ $labels.namespace }} has new dead letters"
          description: "`{{ if $labels.namespace }}kubectl queuebox dead-letters {{ $labels.relay }} -n {{ $labels.namespace }}{{ else }}queuebox dead-letters list -f MANIFESTS{{ end }}` lists them with their reason; `replay` sends them again."
      - alert: QueueBoxKeysHeld
        expr: max by (namespace, relay) (queuebox_outbox_messages_held) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxkeysheld
          summary: "Messages of Relay {{ $labels.relay }} in {{ $labels.namespace }} wait for dead letters"
          description: "They wait until the dead letter of their key is replayed or discarded."
      - alert: QueueBoxDestinationDown
        # A worker without messages for the destination reports 1.
        expr: |
          min by (namespace, relay, destination) (queuebox_destination_up) == 0
          unless sum by (namespace, relay, destination) (rate(queuebox_outbox_destination_messages_total{outcome="success"}[2m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxdestinationdown
          summary: "Destination {{ $labels.destination }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} takes nothing"
          description: "Its messages wait in the outbox; the Destination's condition Delivering says why."
      - alert: QueueBoxBreakerOpen
        expr: max by (namespace, relay, destination) (queuebox_destination_breaker_state) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxbreakeropen
          summary: "The breaker of destination {{ $labels.destination }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} stays open"
      - alert: QueueBoxManyFailures
        expr: |
          sum by (namespace, relay, destination) (rate(queuebox_outbox_destination_messages_total{outcome="failure"}[10m]))
            / sum by (namespace, relay, destination) (rate(queuebox_outbox_destination_messages_total[10m])) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxmanyfailures
          summary: "{{ $value | humanizePercentage }} of the attempts at {{ $labels.destination }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} fail"
      - alert: QueueBoxNoSubscribers
        expr: |
          sum by (namespace, relay, destination) (increase(queuebox_endpoint_events_total{event="no_subscriber"}[1h])) >= 10
          and sum by (namespace, relay, destination) (increase(queuebox_endpoint_events_total{event="matched"}[1h])) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxnosubscribers
          summary: "No message for {{ $labels.destination }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} finds a subscriber"
      - alert: QueueBoxClaimsLost
        expr: |
          sum by (namespace, relay) (
            (queuebox_claims_lost_total and ignoring (component) queuebox_uptime_seconds < 900)
            or increase(queuebox_claims_lost_total[15m])
          ) > 0
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxclaimslost
          summary: "Relay {{ $labels.relay }} in {{ $labels.namespace }} lost claims; some messages may have been sent twice"
          description: "A publish took longer than outbox.claimTimeout while the database was away, or a worker was stopped hard."
      - alert: QueueBoxCrashes
        expr: |
          sum by (namespace, relay) (
            (queuebox_crashes_total and ignoring (component) queuebox_uptime_seconds < 1800)
            or increase(queuebox_crashes_total[30m])
          ) > 5
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxcrashes
          summary: "Workers of Relay {{ $labels.relay }} in {{ $labels.namespace }} keep ending in the middle of messages"
  - name: queuebox-inbox
    rules:
      - alert: QueueBoxSourceDown
        expr: max by (namespace, relay, source) (queuebox_source_up) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxsourcedown
          summary: "Source {{ $labels.source }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} receives nothing"
      - alert: QueueBoxSourceGap
        expr: |
          sum by (namespace, relay, source) (
            (queuebox_source_gaps_total and ignoring (source) queuebox_uptime_seconds < 3600)
            or increase(queuebox_source_gaps_total[1h])
          ) > 0
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxsourcegap
          summary: "Source {{ $labels.source }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} may have missed messages"
          description: "The broker no longer had the place where the source left off. The log of the workers says where it went on."
      - alert: QueueBoxWebhooksRejected
        expr: |
          sum by (namespace, relay, source, status) (
            (queuebox_webhooks_rejected_total{status!="404"} and ignoring (source, status) queuebox_uptime_seconds < 600)
            or increase(queuebox_webhooks_rejected_total{status!="404"}[10m])
          ) > 0
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxwebhooksrejected
          summary: "Source {{ $labels.source }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} rejects webhooks with {{ $labels.status }}"
          description: "Many senders don't repeat them. `{{ if $labels.namespace }}kubectl queuebox explain {{ $labels.relay }} -n {{ $labels.namespace }}{{ else }}queuebox explain -f MANIFESTS{{ end }}` or the log names the reason."
      - alert: QueueBoxWebhooksGivenUp
        expr: |
          sum by (namespace, relay, source) (
            (queuebox_source_messages_total{outcome="given_up"} and ignoring (source, outcome) queuebox_uptime_seconds < 3600)
            or increase(queuebox_source_messages_total{outcome="given_up"}[1h])
          ) > 0
        labels: {severity: critical}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxwebhooksgivenup
          summary: "Source {{ $labels.source }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} could not store webhooks"
          description: "`{{ if $labels.namespace }}kubectl queuebox explain {{ $labels.relay }} -n {{ $labels.namespace }}{{ else }}queuebox explain -f MANIFESTS{{ end }}` names the period that the sender must redeliver."
      - alert: QueueBoxDoubtfulRepeats
        expr: |
          sum by (namespace, relay, source) (
            (queuebox_source_messages_total{outcome="doubtful_repeat"} and ignoring (source, outcome) queuebox_uptime_seconds < 3600)
            or increase(queuebox_source_messages_total{outcome="doubtful_repeat"}[1h])
          ) > 0
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxdoubtfulrepeats
          summary: "Source {{ $labels.source }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} gets messages with a known key that may be new events"
          description: "They are kept, but not delivered. `{{ if $labels.namespace }}kubectl queuebox explain {{ $labels.relay }} -n {{ $labels.namespace }}{{ else }}queuebox explain -f MANIFESTS{{ end }}` names the fields that differ. Choose a key that differs for each event and replay the code doubtful_repeat, or set trustIdempotencyKey."
      - alert: QueueBoxSourceSilent
        expr: |
          min by (namespace, relay, source) (queuebox_source_silence_seconds)
          > max by (namespace, relay, source) (queuebox_source_max_silence_seconds)
        for: 1m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxsourcesilent
          summary: "Source {{ $labels.source }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} has received nothing for {{ $value | humanizeDuration }}"
          description: "That is more than its maxSilence. Check that the sender still sends, and to this address."
      # It compares the lowest values, so that bursts that are worked off do not count.
      - alert: QueueBoxSourceLagGrows
        expr: |
          max by (namespace, relay, source) (
            (min_over_time(queuebox_source_lag_messages[5m]) > 100)
            > min_over_time(queuebox_source_lag_messages[5m] offset 10m)
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxsourcelaggrows
          summary: "Source {{ $labels.source }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} falls behind its broker, where {{ $value }} messages wait"
          description: "Messages arrive faster than they are stored. The broker may delete them before they are read."
      - alert: QueueBoxInboxLate
        expr: max by (namespace, relay, source) (queuebox_inbox_source_oldest_pending_age_seconds) > 600 unless max by (namespace, relay, source) (queuebox_inbox_pull_oldest_age_seconds{state="due"}) <= 600
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxinboxlate
          summary: "A message of source {{ $labels.source }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} waits for {{ $value | humanizeDuration }}"
          description: "Push: it is not forwarded. Pull: no consumer takes it."
      - alert: QueueBoxHandlerStuck
        expr: max by (namespace, relay, source, state) (queuebox_inbox_pull_oldest_age_seconds{state=~"running|retrying|abandoned|held"}) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxhandlerstuck
          summary: "A message of source {{ $labels.source }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} has been {{ $labels.state }} for {{ $value | humanizeDuration }}"
          description: "A handler of the application fails, hangs or has died. `{{ if $labels.namespace }}kubectl queuebox explain {{ $labels.relay }} -n {{ $labels.namespace }}{{ else }}queuebox explain -f MANIFESTS{{ end }}` has its error."
      - alert: QueueBoxInboxDeadLetters
        expr: |
          max by (namespace, relay, source) (queuebox_inbox_source_dead)
            > min_over_time(max by (namespace, relay, source) (queuebox_inbox_source_dead)[15m:30s])
          or max by (namespace, relay, source) (queuebox_inbox_source_dead)
            > (last_over_time(max by (namespace, relay, source) (queuebox_inbox_source_dead)[1d:1m] offset 15m)
              or 0 * max by (namespace, relay, source) (queuebox_inbox_source_dead))
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxinboxdeadletters
          summary: "Source {{ $labels.source }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} has new dead letters"
      - alert: QueueBoxStorageFails
        expr: sum by (namespace, relay) (rate(queuebox_inbox_rejections_total{reason="storage_failed"}[5m])) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxstoragefails
          summary: "Relay {{ $labels.relay }} in {{ $labels.namespace }} cannot store what it receives"
          description: "Senders get 500 and repeat; nothing is lost as long as they do."
  - name: queuebox-workers
    rules:
      - alert: QueueBoxDatabasePoolExhausted
        expr: min by (namespace, relay) (queuebox_db_pool_waiting) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxdatabasepoolexhausted
          summary: "Every worker of Relay {{ $labels.relay }} in {{ $labels.namespace }} waits for database connections"
          description: "Raise database.poolSize, or look for slow statements."
      - alert: QueueBoxRetentionStopped
        # The time is 0 until a cleanup has succeeded.
        expr: time() - max by (namespace, relay, table) (queuebox_cleanup_last_run_timestamp) > 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxretentionstopped
          summary: "Retention of table {{ $labels.table }} of Relay {{ $labels.relay }} in {{ $labels.namespace }} has not succeeded for a day, or since its workers started"
      - alert: QueueBoxVersionsDiffer
        expr: count by (namespace, relay) (count by (namespace, relay, version) (queuebox_info)) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxversionsdiffer
          summary: "Workers of Relay {{ $labels.relay }} in {{ $labels.namespace }} run different versions for an hour; a rollout is stuck"
