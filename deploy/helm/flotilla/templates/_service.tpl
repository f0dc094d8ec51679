{{/* The keys that every Service's spec has. */}}
{{- define "flotilla.service.common" -}}
{{- if .Values.ipv6 -}}
ipFamilyPolicy: PreferDualStack
{{ end -}}
selector:
  {{- include "flotilla.selector" . | nindent 2 }}
{{- end }}

{{/* The type of a Service for partners, with the keys of its load balancer. Takes the value's name and the value. */}}
{{- define "flotilla.service.type" -}}
{{- $name := index . 0 }}
{{- $service := index . 1 -}}
type: {{ $service.type }}
{{- with $service.loadBalancerSourceRanges }}
{{- if ne $service.type "LoadBalancer" }}
{{- fail (printf "%s.loadBalancerSourceRanges: only a Service of the type LoadBalancer can enforce them" $name) }}
{{- end }}
{{- if not (kindIs "slice" .) }}
{{- fail (printf "%s.loadBalancerSourceRanges: give a list, such as {192.0.2.0/24}" $name) }}
{{- end }}
loadBalancerSourceRanges: {{ toJson . }}
{{- end }}
{{- if eq $service.type "LoadBalancer" }}
{{- with $service.loadBalancerClass }}
loadBalancerClass: {{ quote . }}
{{- end }}
{{- with $service.loadBalancerIP }}
loadBalancerIP: {{ quote . }}
{{- end }}
{{- end }}
{{- end }}

{{/* The names by which admins reach a node, as a JSON list for its certificate. */}}
{{- define "flotilla.service.adminNames" -}}
{{- $names := list "localhost" "127.0.0.1" }}
{{- range list "admin" "admin-all" }}
{{- $service := printf "%s-%s" (include "flotilla.name" $) . }}
{{- $full := printf "%s.%s" $service $.Release.Namespace }}
{{- $names = concat $names (list $service $full (print $full ".svc") (print $full ".svc.cluster.local")) }}
{{- end }}
{{- toJson $names }}
{{- end }}
