{{/* The keys of the pod's spec that choose its machine. */}}
{{- define "flotilla.placement" -}}
{{- $ownPods := dict "matchLabels" (include "flotilla.selector" . | fromYaml) }}
{{- $sameMachine := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $ownPods }}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- $apart := $affinity.podAntiAffinity | default dict }}
{{- $kind := .Values.antiAffinity | default "required" }}
{{- if ne $kind "none" }}
{{- $key := print $kind "DuringSchedulingIgnoredDuringExecution" }}
{{- $term := ternary $sameMachine (dict "weight" 100 "podAffinityTerm" $sameMachine) (eq $kind "required") }}
{{- $_ := set $apart $key (prepend (get $apart $key | default list) $term) }}
{{- $_ := set $affinity "podAntiAffinity" $apart }}
{{- end }}

{{- $spread := list }}
{{- range .Values.topologySpreadConstraints }}
{{- $spread = append $spread (ternary . (set (deepCopy .) "labelSelector" $ownPods) (hasKey . "labelSelector")) }}
{{- end }}

{{- $spec := dict "affinity" $affinity "topologySpreadConstraints" $spread }}
{{- $spec = merge $spec (pick .Values "priorityClassName" "nodeSelector" "tolerations") }}
{{- range $key, $value := $spec }}
{{- if $value }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
{{- end }}
