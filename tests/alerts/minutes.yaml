# Tests of the alerts, for `promtool test rules`. Series have one sample a minute. Each check names all alerts that fire.
rule_files: [../../deploy/monitoring/alerts.yaml]
tests:
  - name: the first dead letter
    interval: 1m
    input_series:
      - &leader {series: queuebox_operator_leader, values: 1x130}
      - {series: 'queuebox_outbox_messages_dead{pod="a"}', values: 0x19 1x30}
      - {series: 'queuebox_inbox_source_dead{pod="a"}', values: 0x19 1x30}
    promql_expr_test:
      - {eval_time: 19m, expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxDeadLetters"}', value: 1}
          - {labels: '{alertname="QueueBoxInboxDeadLetters"}', value: 1}
      - {eval_time: 36m, expr: *firing, exp_samples: []}
  - name: a dead letter before the first scrape of a new Relay
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_outbox_messages_dead{pod="a"}', values: 1x20}
      - {series: 'queuebox_inbox_source_dead{pod="a"}', values: 1x20}
    promql_expr_test:
      - eval_time: 0m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxDeadLetters"}', value: 1}
          - {labels: '{alertname="QueueBoxInboxDeadLetters"}', value: 1}
      - {eval_time: 16m, expr: *firing, exp_samples: []}
  - name: a dead letter before the first scrape after an hour without workers
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_outbox_messages_dead{pod="a"}', values: 2x20 stale}
      - {series: 'queuebox_outbox_messages_dead{pod="b"}', values: _x80 3x20}
      - {series: 'queuebox_inbox_source_dead{pod="a"}', values: 2x20 stale}
      - {series: 'queuebox_inbox_source_dead{pod="b"}', values: _x80 3x20}
    promql_expr_test:
      - eval_time: 80m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxDeadLetters"}', value: 1}
          - {labels: '{alertname="QueueBoxInboxDeadLetters"}', value: 1}
      - {eval_time: 96m, expr: *firing, exp_samples: []}
  - name: old dead letters are not new after an hour without workers
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_outbox_messages_dead{pod="a"}', values: 2x20 stale}
      - {series: 'queuebox_outbox_messages_dead{pod="b"}', values: _x80 2x20}
      - {series: 'queuebox_inbox_source_dead{pod="a"}', values: 2x20 stale}
      - {series: 'queuebox_inbox_source_dead{pod="b"}', values: _x80 2x20}
    promql_expr_test:
      - {eval_time: 80m, expr: *firing, exp_samples: []}
      - {eval_time: 90m, expr: *firing, exp_samples: []}
  - name: a dead letter soon after others were discarded
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_outbox_messages_dead{pod="a"}', values: 5x20 0x2 1x5}
      - {series: 'queuebox_inbox_source_dead{pod="a"}', values: 5x20 0x2 1x5}
    promql_expr_test:
      - {eval_time: 23m, expr: *firing, exp_samples: []}
      - eval_time: 24m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxDeadLetters"}', value: 1}
          - {labels: '{alertname="QueueBoxInboxDeadLetters"}', value: 1}
  - name: events before the first scrape
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_uptime_seconds', values: 10+60x70}
      - {series: 'queuebox_claims_lost_total{component="outbox"}', values: 1x70}
      - {series: 'queuebox_crashes_total{component="outbox"}', values: 6x70}
      - {series: 'queuebox_source_gaps_total{source="in"}', values: 1x70}
      - {series: 'queuebox_webhooks_rejected_total{source="in",status="401"}', values: 1x70}
    promql_expr_test:
      - eval_time: 0m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxClaimsLost"}', value: 1}
          - {labels: '{alertname="QueueBoxCrashes"}', value: 1}
          - {labels: '{alertname="QueueBoxSourceGap"}', value: 1}
          - {labels: '{alertname="QueueBoxWebhooksRejected"}', value: 1}
      - {eval_time: 61m, expr: *firing, exp_samples: []}
  - name: the first events of an old worker
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_uptime_seconds', values: 9000+60x10}
      - {series: 'queuebox_webhooks_rejected_total{status="404"}', values: 0+1x10}
      - {series: 'queuebox_claims_lost_total{component="outbox"}', values: 0x4 1x5}
      - {series: 'queuebox_crashes_total{component="outbox"}', values: 0x4 6x5}
      - {series: 'queuebox_source_gaps_total{source="in"}', values: 0x4 1x5}
      - {series: 'queuebox_webhooks_rejected_total{source="in",status="401"}', values: 0x4 1x5}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxClaimsLost"}', value: 1}
          - {labels: '{alertname="QueueBoxCrashes"}', value: 1}
          - {labels: '{alertname="QueueBoxSourceGap"}', value: 1}
          - {labels: '{alertname="QueueBoxWebhooksRejected"}', value: 1}
  - name: outcomes that need a user, also before the first scrape
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_uptime_seconds', values: 10+60x130}
      - {series: 'queuebox_source_messages_total{source="in",outcome="repeat"}', values: 0+5x130}
      - {series: 'queuebox_source_messages_total{source="in",outcome="given_up"}', values: 3x130}
      - {series: 'queuebox_source_messages_total{source="in",outcome="doubtful_repeat"}', values: 0x64 1x65}
    promql_expr_test:
      - {eval_time: 0m, expr: *firing, exp_samples: [{labels: '{alertname="QueueBoxWebhooksGivenUp"}', value: 1}]}
      - {eval_time: 64m, expr: *firing, exp_samples: []}
      - {eval_time: 65m, expr: *firing, exp_samples: [{labels: '{alertname="QueueBoxDoubtfulRepeats"}', value: 1}]}
  - name: a source is silent if it has a limit and no worker has got a message
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_source_silence_seconds{source="in",pod="a"}', values: 9000+60x20}
      - {series: 'queuebox_source_silence_seconds{source="in",pod="b"}', values: 0+60x20}
      - {series: 'queuebox_source_max_silence_seconds{source="in",pod="a"}', values: 600x20}
      - {series: 'queuebox_source_silence_seconds{source="rare",pod="a"}', values: 9000+60x20}
    promql_expr_test:
      - {eval_time: 10m, expr: *firing, exp_samples: []}
      - {eval_time: 12m, expr: *firing, exp_samples: [{labels: '{alertname="QueueBoxSourceSilent"}', value: 1}]}
  - name: a lag that grows, but not a burst or a small one
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_source_lag_messages{source="slow"}', values: 0x19 200+200x30}
      - {series: 'queuebox_source_lag_messages{source="burst"}', values: 0x9 90000-1000x40}
      - {series: 'queuebox_source_lag_messages{source="small"}', values: 0+1x50}
    promql_expr_test:
      - {eval_time: 31m, expr: *firing, exp_samples: []}
      - {eval_time: 41m, expr: *firing, exp_samples: [{labels: '{alertname="QueueBoxSourceLagGrows"}', value: 1}]}
  - name: an idle worker does not hide a destination that is down, but one that delivers does
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_destination_up{pod="a"}', values: 0x20}
      - {series: 'queuebox_destination_up{pod="b"}', values: 1x20}
      - {series: 'queuebox_outbox_destination_messages_total{pod="b",outcome="success"}', values: 0x9 1+1x10}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxDestinationDown"}', value: 1}
      - {eval_time: 11m, expr: *firing, exp_samples: []}
  - name: handlers that fail, hang or have died
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_inbox_source_oldest_pending_age_seconds{source="pull"}', values: 0+60x20}
      - {series: 'queuebox_inbox_pull_oldest_age_seconds{source="pull",state="due"}', values: 0x20}
      - {series: 'queuebox_inbox_pull_oldest_age_seconds{source="pull",state="running"}', values: 0+60x20}
      - {series: 'queuebox_inbox_pull_oldest_age_seconds{source="pull",state="retrying"}', values: 0+60x20}
      - {series: 'queuebox_inbox_pull_oldest_age_seconds{source="pull",state="abandoned"}', values: 0+60x20}
      - {series: 'queuebox_inbox_pull_oldest_age_seconds{source="pull",state="held"}', values: 0+60x20}
      - {series: 'queuebox_inbox_pull_oldest_age_seconds{source="pull",state="scheduled"}', values: 0+60x20}
    promql_expr_test:
      - {eval_time: 15m, expr: *firing, exp_samples: []}
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxHandlerStuck"}', value: 4}
  - name: received messages that nothing takes
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_inbox_source_oldest_pending_age_seconds{source="pull"}', values: 0+60x20}
      - {series: 'queuebox_inbox_pull_oldest_age_seconds{source="pull",state="due"}', values: 0+60x20}
      - {series: 'queuebox_inbox_source_oldest_pending_age_seconds{source="push"}', values: 0+60x20}
    promql_expr_test:
      - {eval_time: 15m, expr: *firing, exp_samples: []}
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxInboxLate"}', value: 2}
  - name: one destination without subscribers, and one whose customers fail
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_endpoint_events_total{destination="a",event="no_subscriber"}', values: 0+1x30}
      - {series: 'queuebox_endpoint_events_total{destination="a",event="matched"}', values: 0x30}
      - {series: 'queuebox_endpoint_events_total{destination="b",event="no_subscriber"}', values: 0+9x30}
      - {series: 'queuebox_endpoint_events_total{destination="b",event="matched"}', values: 0+1x30}
      - {series: 'queuebox_outbox_destination_messages_total{destination="b",outcome="endpoint_failure"}', values: 0+9x30}
    promql_expr_test:
      - eval_time: 30m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxNoSubscribers"}', value: 1}
  - name: lasting faults of workers
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_outbox_oldest_due_age_seconds', values: 0x9 400x70}
      - {series: 'queuebox_outbox_messages_held', values: 0x9 1x70}
      - {series: 'queuebox_destination_breaker_state', values: 0x9 2x70}
      - {series: 'queuebox_outbox_destination_messages_total{outcome="failure"}', values: 0x9 1+1x70}
      - {series: 'queuebox_outbox_destination_messages_total{outcome="success"}', values: 0+1x80}
      - {series: 'queuebox_source_up', values: 1x9 0x70}
      - {series: 'queuebox_inbox_rejections_total{reason="storage_failed"}', values: 0x9 1+1x70}
      - {series: 'queuebox_db_pool_waiting', values: 0x9 1x70}
      - {series: 'queuebox_triggers_broken', values: 0x9 1x70}
      - {series: 'queuebox_info{version="1"}', values: 1x80}
      - {series: 'queuebox_info{version="2"}', values: _x10 1x70}
    promql_expr_test:
      - {eval_time: 10m, expr: *firing, exp_samples: []}
      - eval_time: 70m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxDeliveryLate"}', value: 1}
          - {labels: '{alertname="QueueBoxKeysHeld"}', value: 1}
          - {labels: '{alertname="QueueBoxBreakerOpen"}', value: 1}
          - {labels: '{alertname="QueueBoxManyFailures"}', value: 1}
          - {labels: '{alertname="QueueBoxSourceDown"}', value: 1}
          - {labels: '{alertname="QueueBoxStorageFails"}', value: 1}
          - {labels: '{alertname="QueueBoxDatabasePoolExhausted"}', value: 1}
          - {labels: '{alertname="QueueBoxTriggerBroken"}', value: 1}
          - {labels: '{alertname="QueueBoxVersionsDiffer"}', value: 1}
  - name: faults that the operator reports
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_condition{kind="Relay",type="Ready",status="False",reason="NoReadyWorkers"}', values: 1x40}
      - {series: 'queuebox_condition{kind="Relay",type="Delivering",status="False",reason="DestinationFailing"}', values: 1x40}
      - {series: 'queuebox_condition{kind="Relay",type="Delivering",status="Unknown",reason="NotReporting"}', values: 1x40}
      - {series: 'queuebox_condition{kind="Relay",type="Stalled",status="True",reason="RolloutBlocked"}', values: 1x40}
      - {series: 'queuebox_condition{kind="Relay",name="a",type="Warning",status="True",reason="FailingSinceRollout"}', values: 1x40}
      - {series: 'queuebox_condition{kind="Relay",name="b",type="Warning",status="True",reason="Unproven"}', values: 1x40}
      - {series: 'queuebox_operator_reconciles_total{outcome="error"}', values: 0+1x40}
      - {series: 'queuebox_operator_namespace_unreadable{name="gone"}', values: 1x40}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - eval_time: 35m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxRelayNotReady"}', value: 1}
          - {labels: '{alertname="QueueBoxRelayNotDelivering"}', value: 1}
          - {labels: '{alertname="QueueBoxWorkersNotReporting"}', value: 1}
          - {labels: '{alertname="QueueBoxStalled"}', value: 1}
          - {labels: '{alertname="QueueBoxFailingSinceRollout"}', value: 1}
          - {labels: '{alertname="QueueBoxRelayWarning"}', value: 1}
          - {labels: '{alertname="QueueBoxOperatorFails"}', value: 1}
          - {labels: '{alertname="QueueBoxNamespaceUnreadable"}', value: 1}
  - name: a Relay may stand by or have no workers
    interval: 1m
    input_series:
      - *leader
      - {series: 'queuebox_condition{kind="Relay",type="Delivering",status="False",reason="StandingBy"}', values: 1x40}
      - {series: 'queuebox_condition{kind="Relay",type="Delivering",status="Unknown",reason="NoWorkers"}', values: 1x40}
      - {series: 'queuebox_condition{kind="Relay",type="Warning",status="True",reason="Unproven"}', values: 1x40}
    promql_expr_test:
      - {eval_time: 35m, expr: *firing, exp_samples: []}
  - name: a late message is named with its cause, and with a command for its installation
    interval: 1m
    input_series:
      - {series: 'queuebox_outbox_oldest_due_age_seconds{namespace="team", relay="shop"}', values: 600x10}
      - {series: 'queuebox_cause{namespace="team", relay="shop", kind="DestinationPaused", name="mail"}', values: 1x10}
      - {series: 'queuebox_outbox_oldest_due_age_seconds{relay="local"}', values: 600x10}
    alert_rule_test:
      - eval_time: 10m
        alertname: QueueBoxDeliveryLate
        exp_alerts:
          - exp_labels: {severity: critical, namespace: team, relay: shop}
            exp_annotations:
              runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxdeliverylate
              summary: Relay shop in team has a message that should have gone 10m 0s ago
              description: DestinationPaused at mail. `kubectl queuebox explain shop -n team` names what holds it.
          - exp_labels: {severity: critical, relay: local}
            exp_annotations:
              runbook_url: https://git.example/queuebox/blob/main/docs/reference/alerts.md#queueboxdeliverylate
              summary: Relay local in  has a message that should have gone 10m 0s ago
              description: "`queuebox explain -f MANIFESTS` names what holds it."
