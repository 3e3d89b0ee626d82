{{/* The settings file of one broker. The argument is (list ROOT ORDINAL). */}}
{{- define "oxbow.settings" -}}
{{- $ := first . -}}
{{- $ordinal := last . -}}
{{- $name := include "oxbow.name" $ -}}
{{- $host := printf "%s-%d.%s-headless.%s" $name $ordinal $name (include "oxbow.domain" $) -}}
{{- $plain := include "oxbow.plain" $ -}}
{{- $tls := $.Values.tls.secretName -}}
{{- $plainHost := include "oxbow.advertisedHost" (list $ "plain") -}}
{{- $tlsHost := include "oxbow.advertisedHost" (list $ "tls") -}}
{{- $outside := dict -}}
{{- if $.Values.outside.brokers -}}
{{- $outside = index $.Values.outside.brokers $ordinal -}}
{{- end -}}

{{- $sasl := ternary "SASL_" "" (eq (toString $.Values.settings.authenticationEnabled) "true") -}}
{{- $protocol := printf "%s%s" $sasl (ternary "PLAINTEXT" "SSL" (empty $tls)) -}}
{{- /* A certificate is a login only on a listener without SASL. */ -}}
{{- if and $tls (regexMatch `(?i)^[\w.]*tls$` (toString $.Values.settings.authenticationProviders)) -}}
{{- $protocol = "SSL" -}}
{{- end -}}
{{- $byCertificate := and (not (empty $tls)) (regexMatch `(?i)tls$` (toString $.Values.settings.brokerClientAuthenticationPlugin)) -}}
{{- $listeners := list -}}
{{- $protocols := list -}}
{{- $pulsar := list -}}
{{- $kafka := list -}}
{{- if $plain -}}
{{- $listeners = append $listeners "INSIDE://:9092" -}}
{{- $protocols = append $protocols (printf "INSIDE:%sPLAINTEXT" $sasl) -}}
{{- $pulsar = append $pulsar (printf "inside:pulsar://%s:6650" ($plainHost | default $host)) -}}
{{- with $plainHost -}}
{{- $kafka = append $kafka (printf "INSIDE://%s:9092" .) -}}
{{- end -}}
{{- end -}}
{{- if $tls -}}
{{- $listeners = append $listeners "INSIDE_TLS://:9093" -}}
{{- $protocols = append $protocols (printf "INSIDE_TLS:%s" $protocol) -}}
{{- $pulsar = append $pulsar (printf "inside:pulsar+ssl://%s:6651" ($tlsHost | default $host)) -}}
{{- with $tlsHost -}}
{{- $kafka = append $kafka (printf "INSIDE_TLS://%s:9093" .) -}}
{{- end -}}
{{- end -}}
{{- with $outside.pulsarPort -}}
{{- $pulsar = append $pulsar (printf "outside:pulsar%s://%s:%d" (ternary "" "+ssl" (empty $tls)) $outside.host (int .)) -}}
{{- end -}}
{{- if $outside.kafkaPort -}}
{{- $listeners = append $listeners "OUTSIDE://:9094" -}}
{{- $protocols = append $protocols (printf "OUTSIDE:%s" $protocol) -}}
{{- $kafka = append $kafka (printf "OUTSIDE://%s:%d" $outside.host (int $outside.kafkaPort)) -}}
{{- end -}}
{{- /* This one comes last, because the broker shows the first as its Kafka address. */ -}}
{{- $listeners = append $listeners "BROKER://:9091" -}}
{{- $protocols = append $protocols (printf "BROKER:%s" (ternary "SSL" $protocol $byCertificate)) -}}

advertisedAddress={{ $host }}
brokerShutdownTimeoutMs={{ mul $.Values.shutdown.timeoutSeconds 1000 }}
{{- with $.Values.cluster }}
{{- with .name }}
clusterName={{ . }}
{{- end }}
{{- with .metadataStoreUrl }}
metadataStoreUrl={{ . }}
{{- end }}
{{- with .bookkeeperMetadataServiceUri }}
bookkeeperMetadataServiceUri={{ . }}
{{- end }}
pulsarGuestMode={{ .guest }}
{{- end }}
{{- with ($.Values.bucket).url }}
storageUrl={{ . }}
{{- end }}
{{- if ($.Values.bucket).credentialsSecret }}
bucketCredentialsFilePath=/etc/oxbow/bucket/credentials
{{- end }}
brokerServicePort={{ if $plain }}6650{{ end }}
webServicePort={{ if $plain }}8080{{ end }}
{{- $ports := include "oxbow.ports" $ | fromYaml }}
{{- with $ports.registry }}
schemaRegistryPort={{ . }}
{{- end }}
{{- with get $ports "registry-tls" }}
schemaRegistryPortTls={{ . }}
{{- end }}
kafkaListeners={{ join "," $listeners }}
kafkaListenerSecurityProtocolMap={{ join "," $protocols }}
kafkaInterBrokerListenerName=BROKER
{{- with $kafka }}
kafkaAdvertisedListeners={{ join "," . }}
{{- end }}
{{- if or $outside.pulsarPort $plainHost $tlsHost }}
advertisedListeners={{ join "," $pulsar }}
{{- end }}
{{- if $tls }}
brokerServicePortTls=6651
webServicePortTls=8443
tlsCertificateFilePath=/etc/oxbow/tls/tls.crt
tlsKeyFilePath=/etc/oxbow/tls/tls.key
brokerClientTlsEnabled=true
{{- with $.Values.tls.caKey }}
brokerClientTrustCertsFilePath=/etc/oxbow/tls/{{ . }}
{{- end }}
{{- end }}
{{- range $key, $value := $.Values.settings }}
{{ $key }}={{ include "oxbow.value" $value }}
{{- end }}
{{- end -}}
