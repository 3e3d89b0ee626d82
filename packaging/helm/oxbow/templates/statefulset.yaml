{{- include "oxbow.check" . -}}
{{- $name := include "oxbow.name" . -}}
{{- $web := include "oxbow.webPort" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "oxbow.labels" . | nindent 4 }}
  annotations:
    oxbow/metadata-store: {{ include "oxbow.store" . }}
    {{- with include "oxbow.warnings" . | trim }}
    # Helm shows no notes for a subchart, or in `helm template`.
    oxbow/warnings: |
      {{- . | nindent 6 }}
    {{- end }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ $name }}-headless
  podManagementPolicy: {{ include "oxbow.podManagement" . }}
  minReadySeconds: {{ int .Values.minReadySeconds }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      {{- include "oxbow.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "oxbow.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        oxbow/settings-checksum: {{ print (include "oxbow.settings" (list . 0)) (toJson .Values.outside.brokers) | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      automountServiceAccountToken: false
      # A Service named oxbow-broker would otherwise set OXBOW_BROKER_SERVICE_PORT.
      enableServiceLinks: false
      {{- with include "oxbow.advertisedHost" (list . "plain") | default (include "oxbow.advertisedHost" (list . "tls")) }}
      # Not every network plugin lets a pod reach itself through a Service.
      hostAliases:
        - {ip: {{ ternary "::1" "127.0.0.1" (eq $.Values.bindAddress "::") | quote }}, hostnames: [{{ . }}]}
      {{- end }}
      terminationGracePeriodSeconds: {{ add .Values.shutdown.delaySeconds .Values.shutdown.timeoutSeconds 5 }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- range $field := list "affinity" "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" "serviceAccountName" }}
      {{- with get $.Values $field }}
      {{- dict $field . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "oxbow.selector" . | nindent 20 }}
      {{- end }}
      {{- if and .Values.zoneLabel (not .Values.topologySpreadConstraints) }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: {{ quote .Values.zoneLabel }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "oxbow.selector" . | nindent 14 }}
      {{- end }}
      containers:
        - name: oxbowd
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [oxbowd]
          args: [--config, /etc/oxbow/settings/$(POD_NAME).conf, --data, /var/lib/oxbow]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- if and .Values.zoneLabel (not .Values.settings.brokerZone) }}
            - name: OXBOW_brokerZone
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['{{ .Values.zoneLabel }}']
            {{- end }}
            - name: OXBOW_bindAddress
              value: {{ .Values.bindAddress | quote }}
            {{- with (.Values.postgresql).passwordSecret }}
            - {name: PGPASSWORD_FILE, value: /etc/oxbow/postgresql/password}
            {{- end }}
            {{- with (.Values.bucket).roleArn }}
            - {name: AWS_ROLE_ARN, value: {{ quote . }}}
            - {name: AWS_WEB_IDENTITY_TOKEN_FILE, value: /etc/oxbow/bucket/token}
            {{- end }}
            {{- range .Values.extraEnv }}
            {{- if ne .name "POD_NAME" }}
            {{- list . | toYaml | nindent 12 }}
            {{- end }}
            {{- end }}
          ports:
            {{- range $port, $number := include "oxbow.ports" . | fromYaml }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
            - {name: kafka-broker, containerPort: 9091}
            {{- if (first .Values.outside.brokers | default dict).kafkaPort }}
            - {name: kafka-outside, containerPort: 9094}
            {{- end }}
          startupProbe:
            httpGet: {path: /status.html, port: {{ $web }}, scheme: {{ upper $web }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div (add1 .Values.startupSeconds) 2 }}
          # This passes during an outage of the metadata store or the storage, which no restart would cure.
          livenessProbe:
            httpGet: {path: /status.html, port: {{ $web }}, scheme: {{ upper $web }}}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: "/admin/v2/brokers/ready?published=true", port: {{ $web }}, scheme: {{ upper $web }}}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          {{- with .Values.shutdown.delaySeconds }}
          # The SIGTERM that follows starts the drain.
          lifecycle:
            preStop:
              exec:
                command: [sleep, {{ int . | quote }}]
          {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/oxbow}
            - {name: settings, mountPath: /etc/oxbow/settings, readOnly: true}
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /etc/oxbow/tls, readOnly: true}
            {{- end }}
            {{- if (.Values.postgresql).passwordSecret }}
            - {name: oxbow-postgresql, mountPath: /etc/oxbow/postgresql, readOnly: true}
            {{- end }}
            {{- if or (.Values.bucket).credentialsSecret (.Values.bucket).roleArn }}
            - {name: oxbow-bucket, mountPath: /etc/oxbow/bucket, readOnly: true}
            {{- end }}
            {{- range $number, $secret := .Values.secrets }}
            - {name: secret-{{ $number }}, mountPath: /etc/oxbow/secrets/{{ $secret }}, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: settings
          configMap: {name: {{ $name }}}
        {{- with .Values.tls.secretName }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 288} # 0440
        {{- end }}
        {{- with (.Values.postgresql).passwordSecret }}
        - name: oxbow-postgresql
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
            items: [{key: {{ $.Values.postgresql.passwordKey | default "password" | quote }}, path: password}]
        {{- end }}
        {{- with (.Values.bucket).credentialsSecret }}
        - name: oxbow-bucket
          secret: {secretName: {{ quote . }}, defaultMode: 288, items: [{key: credentials, path: credentials}]}
        {{- end }}
        {{- if (.Values.bucket).roleArn }}
        - name: oxbow-bucket
          projected:
            defaultMode: 288
            sources: [{serviceAccountToken: {audience: sts.amazonaws.com, path: token}}]
        {{- end }}
        {{- range $number, $secret := .Values.secrets }}
        - name: secret-{{ $number }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 288}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        - name: data
          emptyDir: {}
        {{- else if .Values.persistence.existingClaim }}
        - name: data
          persistentVolumeClaim: {claimName: {{ quote .Values.persistence.existingClaim }}}
        {{- end }}
  {{- if include "oxbow.ownClaims" . }}
  # An upgrade cannot change this template, so it has no label with a version.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
  {{- end }}
