{{/* Kubernetes appends 11 characters to a StatefulSet's name in a label, which may have 63. */}}
{{- define "oxbow.defaultName" -}}
{{- ternary .Release.Name (printf "%s-oxbow" .Release.Name) (contains "oxbow" .Release.Name) | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "oxbow.name" -}}
{{- .Values.fullnameOverride | default (include "oxbow.defaultName" .) -}}
{{- end -}}

{{/* Two aliases in one release must not select each other's pods. A selector cannot change while its name stays. */}}
{{- define "oxbow.selector" -}}
app.kubernetes.io/name: {{ ternary "oxbow" .Chart.Name (eq (include "oxbow.name" .) (include "oxbow.defaultName" .)) }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "oxbow.labels" -}}
{{ include "oxbow.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 }}
{{- end -}}

{{- define "oxbow.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "oxbow.store" -}}
{{ with .Values.cluster.metadataStoreUrl }}{{ ternary "zookeeper" "postgresql" (hasPrefix "zk:" .) }}{{ else }}embedded{{ end }}
{{- end -}}

{{/* The name of the Service that leads only to the first broker. Unlike the pod, it keeps its address. */}}
{{- define "oxbow.fixedHost" -}}
{{ include "oxbow.name" . }}-0-inside.{{ include "oxbow.domain" . }}
{{- end -}}

{{/*
That name, if the clients of the plain or the TLS ports are sent to it. The argument is (list ROOT "plain"|"tls").
A certificate may have only the pod's name, so the TLS ports wait for `advertise: service`.
*/}}
{{- define "oxbow.advertisedHost" -}}
{{- $ := first . -}}
{{- $tls := eq (last .) "tls" -}}
{{- $open := ternary $.Values.tls.secretName (include "oxbow.plain" $) $tls -}}
{{- $choice := $.Values.advertise | default (ternary "pod" "service" $tls) -}}
{{- if and $open (eq $choice "service") (not $.Values.cluster.metadataStoreUrl) -}}
  {{ include "oxbow.fixedHost" $ }}
{{- end -}}
{{- end -}}

{{/* The release's StatefulSet as JSON, under whichever name. It is empty at an installation and in `helm template`. */}}
{{- define "oxbow.running" -}}
{{- $found := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "oxbow.name" .) -}}
{{- if and .Release.IsUpgrade (not $found) -}}
  {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
    {{- $chart := dig "metadata" "labels" "helm.sh/chart" "" . -}}
    {{- $release := dig "metadata" "labels" "app.kubernetes.io/instance" "" . -}}
    {{- if and (eq $release $.Release.Name) (regexMatch (printf `^%s-[0-9]+\.` $.Chart.Name) $chart) -}}
      {{- $found = . -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toJson $found -}}
{{- end -}}

{{/*
With Parallel, an update does not wait for a broker with a lower number, and before 1.34 it does not pause. But the field
is immutable, so OrderedReady needs evidence that the StatefulSet is new. Only an API server answers with a list.
*/}}
{{- define "oxbow.podManagement" -}}
{{- $running := include "oxbow.running" . | fromJson -}}
{{- if .Values.podManagementPolicy -}}
  {{ .Values.podManagementPolicy }}
{{- else if eq (dig "metadata" "name" "" $running) (include "oxbow.name" .) -}}
  {{ $running.spec.podManagementPolicy }}
{{- else if .Values.cluster.metadataStoreUrl -}}
  {{ lookup "apps/v1" "StatefulSet" .Release.Namespace "" | empty | ternary "Parallel" "OrderedReady" }}
{{- else -}}
  Parallel
{{- end -}}
{{- end -}}

{{/* The command after which an upgrade may change the immutable fields of the StatefulSet. */}}
{{- define "oxbow.orphan" -}}
'kubectl -n {{ .Release.Namespace }} delete statefulset {{ include "oxbow.name" . }} --cascade=orphan', which leaves the pods running
{{- end -}}

{{/* Not empty if the StatefulSet creates the claims. */}}
{{- define "oxbow.ownClaims" -}}
{{ if and .Values.persistence.enabled (not .Values.persistence.existingClaim) }}true{{ end }}
{{- end -}}

{{/* Not empty if the Service at which clients begin can be reached from outside. */}}
{{- define "oxbow.exposed" -}}
{{ if ne ((.Values.service).type | default "ClusterIP") "ClusterIP" }}true{{ end }}
{{- end -}}

{{/* The members of a Service's spec that `service` and `outside` share. The argument is one of the two. */}}
{{- define "oxbow.serviceOptions" -}}
type: {{ .type | default "ClusterIP" }}
{{- range $field := list "loadBalancerSourceRanges" "loadBalancerClass" "externalTrafficPolicy" }}
{{- with get $ $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The ports that lead to a broker from outside, by the names of the pod's ports. The argument is (list ROOT BROKER). */}}
{{- define "oxbow.outsidePorts" -}}
{{- with (last .).kafkaPort }}
kafka-outside: {{ int . }}
{{- end }}
{{- with (last .).pulsarPort }}
pulsar{{ if (first $).Values.tls.secretName }}-tls{{ end }}: {{ int . }}
{{- end }}
{{- end -}}

{{/* A quantity of a resource, such as 500m or 1Gi, as a number. */}}
{{- define "oxbow.quantity" -}}
{{- if kindIs "string" . -}}
{{- $factors := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{ mulf (regexFind "^[0-9.]+" .) (get $factors (regexFind "[A-Za-z]+$" .)) }}
{{- else -}}
{{ . }}
{{- end -}}
{{- end -}}

{{/* Not empty if the plain ports are open. */}}
{{- define "oxbow.plain" -}}
{{ if or (not .Values.tls.secretName) .Values.tls.keepPlainPorts }}true{{ end }}
{{- end -}}

{{/* The ports for clients inside the Kubernetes cluster, by name. */}}
{{- define "oxbow.ports" -}}
{{- if include "oxbow.plain" . }}
pulsar: 6650
http: 8080
kafka: 9092
{{- if (.Values.schemaRegistry).enabled }}
registry: 8081
{{- end }}
{{- end }}
{{- if .Values.tls.secretName }}
pulsar-tls: 6651
https: 8443
kafka-tls: 9093
{{- if (.Values.schemaRegistry).enabled }}
registry-tls: 8444
{{- end }}
{{- end }}
{{- end -}}

{{/* The port that probes and Prometheus use. Its name is also its scheme. */}}
{{- define "oxbow.webPort" -}}
{{ if include "oxbow.plain" . }}http{{ else }}https{{ end }}
{{- end -}}

{{/* A number from a values file is a float, which Go would print as 6.048e+08. */}}
{{- define "oxbow.value" -}}
{{- if and (kindIs "float64" .) (eq (floor .) .) -}}
{{ int64 . }}
{{- else if kindIs "string" . -}}
{{ if contains "\"" . }}'{{ . }}'{{ else }}"{{ . }}"{{ end }}
{{- else -}}
{{ . }}
{{- end -}}
{{- end -}}
