# A HorizontalPodAutoscaler on the scale of a Relay, instead of spec.autoscaling. It reads the workers' gauge through an adapter for
# external metrics. Every worker counts the whole table, so the adapter must take the maximum, not the sum, or the number of
# workers grows without end. The rule for prometheus-adapter:
#
#   externalRules:
#     - seriesQuery: 'queuebox_outbox_messages_pending{relay!=""}'
#       metricsQuery: 'max by (<<.GroupBy>>) (<<.Series>>{<<.LabelMatchers>>})'
#       resources: {overrides: {namespace: {resource: namespace}}}
#
# With onDeadLetter: HoldKey, subtract queuebox_outbox_messages_held in that query.
#
# Leave spec.replicas and spec.autoscaling out of the Relay. Mostly the built-in autoscaling is
# better: it counts only what could start, so that a broker that is away asks for no pods.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: shop
spec:
  scaleTargetRef:
    apiVersion: queuebox.io/v1alpha1
    kind: Relay
    name: shop
  minReplicas: 1
  # With three more pods in a rollout, they take up to 78 connections to the database.
  maxReplicas: 10
  metrics:
    - type: External
      external:
        metric:
          name: queuebox_outbox_messages_pending
          selector: {matchLabels: {relay: shop}}
        target: {type: AverageValue, averageValue: "5000"}
  behavior:
    scaleDown: {stabilizationWindowSeconds: 300}
