{{/* The values that the chart reads. Keys nested in one of them are not checked, or each free-form map would cause warnings.
helm/check_values.py compares the list with values.yaml. */}}
{{- define "flotilla.knownValues" -}}
global replicas join.existingSecret image.repository image.tag image.pullPolicy imagePullSecrets serviceAccount uid
sftp.service.type sftp.service.port sftp.service.annotations sftp.service.externalTrafficPolicy
sftp.service.loadBalancerSourceRanges sftp.service.loadBalancerClass sftp.service.loadBalancerIP
sftp.proxyProtocol sftp.trustedProxies ftp
portal.enabled portal.tlsSecret portal.publicUrl portal.proxyProtocol portal.httpProxies
portal.title portal.logoConfigMap portal.accentColor portal.contact
portal.service.type portal.service.port portal.service.annotations
portal.service.loadBalancerSourceRanges portal.service.loadBalancerClass portal.service.loadBalancerIP
ipv6 networkPolicy.enabled data.size data.storageClassName
files.enabled files.size files.storageClassName files.existingClaim
admin.tlsSecret admin.console admin.trustedProxies admin.proxyHeader
extraConfig secrets extraEnv extraVolumeMounts extraVolumes maintenance resources
preStopSeconds terminationGracePeriodSeconds antiAffinity affinity topologySpreadConstraints priorityClassName
nodeSelector tolerations podAnnotations podLabels
podMonitor.enabled podMonitor.tokenSecret podMonitor.labels podMonitor.tlsConfig prometheusRule.enabled prometheusRule.labels
{{- end }}

{{/* Prints a word unless the NetworkPolicy is turned off. */}}
{{- define "flotilla.hasPolicy" -}}
{{- if ne (toString (.Values.networkPolicy).enabled) "false" }}yes{{ end }}
{{- end }}

{{/* Prints the path of each unknown value below `values`, and a space. Fails for one that was meant to close a port. */}}
{{- define "flotilla.unknownBelow" -}}
{{- range $key, $value := .values }}
{{- $path := print $.prefix $key }}
{{- if or (has $path $.known) (kindIs "invalid" $value) }}
{{- else if kindIs "map" $value }}
{{- include "flotilla.unknownBelow" (merge (dict "values" $value "prefix" (print $path ".")) (omit $ "values" "prefix")) }}
{{- else }}
{{- $letters := regexReplaceAll "[^a-z]" (lower $path) "" }}
{{- $hasNetwork := regexMatch "[0-9a-f]*[.:][0-9a-f.:]*/[0-9]+" (toJson $value) }}
{{- $isNearService := and (regexMatch "service|balancer|range|source" $letters) (not (contains "annotations" $letters)) }}
{{- if and $value (or (regexMatch "sourcerange|balancer.*ranges?$" $letters) (and $hasNetwork $isNearService)) }}
{{- fail (printf "%s is unknown, so the port would stay open: did you mean loadBalancerSourceRanges in sftp.service, ftp.service or portal.service?" $path) }}
{{- end }}
{{- if and $value (not $.hasPolicy) (regexMatch "(ne[a-z]{1,6}|w[or]{1,3}k)p[ol]{1,3}[ic]|netpol" $letters) }}
{{- fail (printf "%s is unknown, so the ports between the nodes would stay open: did you mean networkPolicy.enabled?" $path) }}
{{- end }}
{{- print $path " " }}
{{- end }}
{{- end }}
{{- end }}

{{/* Fails for values that cannot be served. Prints a line for each warning. */}}
{{- define "flotilla.checks" -}}
{{- $config := regexReplaceAll "#.*" (.Values.extraConfig | default "") "" }}
{{- if not (or (include "flotilla.hasShare" .) (regexMatch "(?s)storage.*\\b(s3|azure|swift|tahoe)\\s*[]=.]" $config)) }}
{{- fail "files.enabled=false needs a [[storage]] with s3, azure, swift or tahoe in extraConfig: see docs/kubernetes.md" }}
{{- end }}

{{- $known := regexSplit "\\s+" (include "flotilla.knownValues" .) -1 }}
{{- $walk := dict "values" .Values "prefix" "" "known" $known "hasPolicy" (include "flotilla.hasPolicy" .) }}
{{- range include "flotilla.unknownBelow" $walk | splitList " " | compact }}
WARNING: the value {{ . }} is unknown, and has no effect.
{{- end }}

{{- $pause := include "flotilla.preStopSeconds" . | int }}
{{- if and (gt $pause 5) (lt (int .Values.terminationGracePeriodSeconds) (add $pause 60 | int)) }}
WARNING: preStopSeconds leaves transfers too little time. Raise terminationGracePeriodSeconds to {{ add $pause 60 }}.
{{- end }}
{{- end }}
