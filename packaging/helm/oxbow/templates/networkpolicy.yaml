{{- if (.Values.networkPolicy).enabled -}}
{{- $policy := .Values.networkPolicy -}}
{{- $inside := include "oxbow.ports" . | fromYaml -}}
{{- $outside := include "oxbow.outsidePorts" (list . (first .Values.outside.brokers | default dict)) | fromYaml -}}
{{- if include "oxbow.exposed" . -}}
{{- $outside = merge $outside $inside -}}
{{- end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "oxbow.name" . }}
  labels:
    {{- include "oxbow.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "oxbow.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "oxbow.selector" . | nindent 14 }}
    - from: {{ $policy.clients | default (list (dict "podSelector" dict)) | toJson }}
      ports:
        {{- range $port, $_ := $inside }}
        - port: {{ $port }}
        {{- end }}
    {{- with $policy.monitoring }}
    - from: {{ toJson . }}
      ports:
        - port: {{ include "oxbow.webPort" $ }}
    {{- end }}
    {{- with $outside }}
    - ports:
        {{- range $port, $_ := . }}
        - port: {{ $port }}
        {{- end }}
      {{- with $policy.outside }}
      from: {{ toJson . }}
      {{- end }}
    {{- end }}
{{- end }}
