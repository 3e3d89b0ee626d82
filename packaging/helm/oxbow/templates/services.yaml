{{- include "oxbow.check" . -}}
{{- $name := include "oxbow.name" . -}}
{{- $service := .Values.service | default dict -}}
# Clients begin here, and are then sent to a broker's own name.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- merge (include "oxbow.labels" . | fromYaml) ($service.labels | default dict) | toYaml | nindent 4 }}
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "oxbow.serviceOptions" $service | nindent 2 }}
  selector:
    {{- include "oxbow.selector" . | nindent 4 }}
  ports:
    {{- range $port, $number := include "oxbow.ports" . | fromYaml }}
    - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }}}
    {{- end }}
---
# The brokers' own names. They must also resolve while a broker starts or drains, when it is not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-headless
  labels:
    {{- include "oxbow.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "oxbow.selector" . | nindent 4 }}
  ports:
    {{- range $port, $number := include "oxbow.ports" . | fromYaml }}
    - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }}}
    {{- end }}
    - {name: kafka-broker, port: 9091, targetPort: kafka-broker}
{{- if and .Values.persistence.enabled (not .Values.cluster.guest) }}
---
# A single broker sends its clients here, because DNS caches keep a pod's old address. Clients still use this name after
# `advertise` has changed or the broker has become a cluster, so it stays then.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-0-inside
  labels:
    {{- include "oxbow.labels" . | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "oxbow.selector" . | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-0
  ports:
    {{- range $port, $number := include "oxbow.ports" . | fromYaml }}
    - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }}}
    {{- end }}
{{- end }}
{{- $outside := .Values.outside }}
{{- range $ordinal, $broker := $outside.brokers }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $ordinal }}-outside
  labels:
    {{- merge (include "oxbow.labels" $ | fromYaml) ($outside.labels | default dict) | toYaml | nindent 4 }}
  {{- with merge (dict) (.annotations | default dict) $outside.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "oxbow.serviceOptions" $outside | nindent 2 }}
  publishNotReadyAddresses: true
  selector:
    {{- include "oxbow.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $ordinal }}
  ports:
    {{- range $target, $port := include "oxbow.outsidePorts" (list $ $broker) | fromYaml }}
    - name: {{ $target }}
      port: {{ int $port }}
      targetPort: {{ $target }}
      {{- if eq $outside.type "NodePort" }}
      nodePort: {{ int $port }}
      {{- end }}
    {{- end }}
{{- end }}
