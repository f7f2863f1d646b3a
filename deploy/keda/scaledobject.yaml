# KEDA on the scale of a Relay, instead of spec.autoscaling: it asks the operator how many workers the backlog needs.
# Leave spec.replicas and spec.autoscaling out of the Relay. While no worker reports a count the operator answers 503, and KEDA keeps
# what there is.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: shop
spec:
  scaleTargetRef:
    apiVersion: queuebox.io/v1alpha1
    kind: Relay
    name: shop
  # Zero workers count nothing and would never come back.
  minReplicaCount: 1
  # With three more pods in a rollout, they take up to 78 connections to the database.
  maxReplicaCount: 10
  fallback:
    failureThreshold: 3
    replicas: 1
    behavior: currentReplicas
  triggers:
    - type: metrics-api
      metadata:
        # http://SERVICE.NAMESPACE-OF-THE-OPERATOR.svc:PORT/v1/namespaces/NAMESPACE/relays/NAME/backlog
        url: http://queuebox.queuebox.svc:8080/v1/namespaces/default/relays/shop/backlog
        # The rule of spec.autoscaling with its default targets. To scale sooner, add a second trigger on `startable`, with the
        # messages for each worker as its target.
        valueLocation: neededWorkers
        targetValue: "1"
