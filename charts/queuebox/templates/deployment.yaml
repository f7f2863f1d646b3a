apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "queuebox.fullname" . }}
  namespace: {{ include "queuebox.namespace" . }}
  labels:
    {{- include "queuebox.labels" . | nindent 4 }}
    app.kubernetes.io/component: operator
  {{- with .Values.deploymentAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  replicas: {{ .Values.replicas }}
  revisionHistoryLimit: {{ .Values.revisionHistoryLimit }}
  {{- with .Values.strategy }}
  strategy:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "queuebox.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "queuebox.selectorLabels" . | nindent 8 }}
        {{- with .Values.commonLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- with include "queuebox.imagePullSecrets" . }}
      {{- . | nindent 6 }}
      {{- end }}
      serviceAccountName: {{ include "queuebox.serviceAccountName" . }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with include "queuebox.podSecurityContext" . }}
      {{- . | nindent 6 }}
      {{- end }}
      containers:
        - name: operator
          image: {{ include "queuebox.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - operator
            - --log={{ .Values.log.level }}
            - --log-format={{ .Values.log.format }}
            {{- with .Values.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}
            - name: QUEUEBOX_WORKER_IMAGE
              value: {{ include "queuebox.workerImage" . }}
            - name: QUEUEBOX_WORKER_IMAGE_PULL_POLICY
              value: {{ default .Values.image.pullPolicy .Values.worker.image.pullPolicy }}
            {{- with concat .Values.global.imagePullSecrets .Values.worker.imagePullSecrets }}
            - name: QUEUEBOX_WORKER_IMAGE_PULL_SECRETS
              value: {{ include "queuebox.secretNames" . }}
            {{- end }}
            {{- with include "queuebox.workerPod" . }}
            - name: QUEUEBOX_WORKER_POD
              value: {{ . | quote }}
            {{- end }}
            {{- with include "queuebox.relayDefaults" . }}
            - name: QUEUEBOX_RELAY_DEFAULTS
              value: {{ . | quote }}
            {{- end }}
            {{- if (.Values.upgrade).hold }}
            - name: QUEUEBOX_HOLD_UPGRADE
              value: "true"
            {{- end }}
            {{- with .Values.clusterName }}
            - name: QUEUEBOX_CLUSTER_NAME
              value: {{ . | quote }}
            {{- end }}
            {{- with .Values.watch.namespaces }}
            - name: QUEUEBOX_WATCH_NAMESPACES
              value: {{ join "," . | quote }}
            {{- end }}
            - name: QUEUEBOX_LEADER_ELECTION
              value: {{ .Values.leaderElection.enabled | quote }}
            - name: QUEUEBOX_LEASE_NAME
              value: {{ include "queuebox.leaseName" . }}
            {{- with .Values.leaderElection.leaseDuration }}
            - name: QUEUEBOX_LEASE_DURATION
              value: {{ . | quote }}
            {{- end }}
            {{- with .Values.leaderElection.renewDeadline }}
            - name: QUEUEBOX_LEASE_RENEW_DEADLINE
              value: {{ . | quote }}
            {{- end }}
            {{- with .Values.leaderElection.retryPeriod }}
            - name: QUEUEBOX_LEASE_RETRY_PERIOD
              value: {{ . | quote }}
            {{- end }}
            - name: QUEUEBOX_CONSOLE
              value: {{ .Values.console.enabled | quote }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: http
              containerPort: 8080
              protocol: TCP
          livenessProbe:
            httpGet: {path: /livez, port: http}
            {{- with .Values.livenessProbe }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            {{- with .Values.readinessProbe }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.securityContext }}
          securityContext:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.extraVolumeMounts }}
          volumeMounts:
            {{- toYaml . | nindent 12 }}
          {{- end }}
      {{- with .Values.extraVolumes }}
      volumes:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
