# Tests of alerts that take too long to be evaluated each minute.
rule_files: [../../deploy/monitoring/alerts.yaml]
evaluation_interval: 1h
tests:
  - name: a day without an operator or a cleanup
    interval: 1h
    input_series:
      - {series: 'queuebox_cleanup_last_run_timestamp', values: 1x26}
    promql_expr_test:
      - eval_time: 24h
        expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})'
        exp_samples:
          - {labels: '{alertname="QueueBoxOperatorDown"}', value: 1}
      - eval_time: 26h
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxOperatorDown"}', value: 1}
          - {labels: '{alertname="QueueBoxRetentionStopped"}', value: 1}
  - name: a cleanup that never succeeds
    interval: 1h
    input_series:
      - {series: 'queuebox_cleanup_last_run_timestamp', values: _x25 0x1}
    promql_expr_test:
      - eval_time: 26h
        expr: *firing
        exp_samples:
          - {labels: '{alertname="QueueBoxOperatorDown"}', value: 1}
          - {labels: '{alertname="QueueBoxRetentionStopped"}', value: 1}
