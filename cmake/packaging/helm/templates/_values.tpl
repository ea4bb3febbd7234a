{{/*
Every template begins with this. It gives each value its documented type, in place, and collects
what it had to guess or cannot use in .Values._warnings. It refuses nothing, because values that an
earlier chart accepted must still install.
*/}}
{{- define "kv.readValues" -}}
{{- if not (hasKey .Values "_warnings") }}
{{- $values := .Values }}
{{- $gateway := .Values.gateway }}
{{- $backup := .Values.backup }}
{{- $_ := set .Values "_warnings" list }}
{{- /* `helm upgrade --reuse-values` from an earlier chart brings no default for this map. */}}
{{- if not (kindIs "map" $values.balance) }}
{{- if $values.balance }}
{{- include "kv.warn" (list $ "balance is not a map, and has no effect; set balance.every to a time such as 10m") }}
{{- end }}
{{- $_ := set $values "balance" dict }}
{{- end }}
{{- $balance := $values.balance }}
{{- include "kv.known" (list $ $values "" "image imagePullSecrets replicas partitions security clusterDomain storage storageClass keysSecret certManagerIssuer memory cpu onePerHost nodeSelector tolerations podAnnotations options levelMax procedures ipv6 podMonitor minReadySeconds stopWaitSeconds gateway balance backup restore global _warnings") }}
{{- include "kv.known" (list $ $gateway "gateway." "replicas tlsSecret plaintext options resources") }}
{{- include "kv.known" (list $ $balance "balance." "every options") }}
{{- include "kv.known" (list $ $backup "backup." "schedule keep storage storageClass accessMode keySecret uploader downloader") }}

{{- include "kv.number" (list $ $values "replicas" 1 192 (int $values.replicas)) }}
{{- include "kv.number" (list $ $values "partitions" 1 63 3) }}
{{- include "kv.number" (list $ $gateway "gateway.replicas" 0 10000 0) }}
{{- include "kv.number" (list $ $backup "backup.keep" 1 4294967295 24) }}
{{- if $values.levelMax }}
{{- include "kv.number" (list $ $values "levelMax" 2 65535 "") }}
{{- end }}
{{- include "kv.seconds" (list $ "minReadySeconds" 35) }}
{{- include "kv.seconds" (list $ "stopWaitSeconds" 600) }}
{{- include "kv.switch" (list $ $values "onePerHost") }}
{{- include "kv.switch" (list $ $values "podMonitor") }}
{{- include "kv.switch" (list $ $values "ipv6") }}
{{- include "kv.switch" (list $ $gateway "gateway.plaintext") }}
{{- include "kv.words" (list $ $values "options") }}
{{- include "kv.words" (list $ $gateway "gateway.options") }}
{{- include "kv.words" (list $ $balance "balance.options") }}
{{- if and $balance.every (not (regexMatch "^([1-9][0-9]*[smh])+$|^1d$" (toString $balance.every))) }}
{{- include "kv.replace" (list $ $balance "balance.every" "a time such as 10m" "") }}
{{- end }}
{{- include "kv.size" (list $ $values "memory") }}
{{- include "kv.size" (list $ $values "storage") }}
{{- include "kv.size" (list $ $backup "backup.storage") }}
{{- if not (kindIs "string" $values.image) }}
{{- include "kv.warn" (list $ "image must be one string, such as example.org/kv:0.13.0; the pods will not start") }}
{{- end }}
{{- if and $values.certManagerIssuer (kindIs "string" $values.certManagerIssuer) }}
{{- include "kv.warn" (list $ "certManagerIssuer is a string, and is taken as certManagerIssuer.name") }}
{{- $_ := set $values "certManagerIssuer" (dict "name" $values.certManagerIssuer) }}
{{- end }}

{{- $open := eq (toString $values.security) "none" }}
{{- range list
  (list "keysSecret" $values.keysSecret $open "security is none")
  (list "certManagerIssuer" $values.certManagerIssuer $open "security is none")
  (list "keysSecret" $values.keysSecret $values.certManagerIssuer "certManagerIssuer is set")
  (list "gateway.tlsSecret" $gateway.tlsSecret $gateway.plaintext "gateway.plaintext is true")
  (list "gateway" (or $gateway.tlsSecret $gateway.plaintext $gateway.options $gateway.resources) (not $gateway.replicas) "gateway.replicas is 0")
  (list "balance.options" $balance.options (not $balance.every) "balance.every is empty")
  (list "backup.uploader" $backup.uploader (not $backup.schedule) "backup.schedule is empty")
  (list "backup.keep" (ne (int $backup.keep) 24) (not $backup.schedule) "backup.schedule is empty")
  (list "backup.keep" (ne (int $backup.keep) 24) $backup.uploader "backup.uploader is set")
  (list "backup.storage" (ne (toString $backup.storage) "20Gi") (or $backup.uploader (not $backup.schedule)) "no backups go to a volume")
  (list "backup.storageClass" $backup.storageClass (or $backup.uploader (not $backup.schedule)) "no backups go to a volume")
  (list "backup.keySecret" $backup.keySecret (not (or $backup.schedule $backup.downloader $values.restore)) "there is no backup.schedule and no restore") }}
{{- if and (index . 1) (index . 2) }}
{{- include "kv.warn" (list $ (printf "%s has no effect, because %s" (first .) (last .))) }}
{{- end }}
{{- end }}
{{- if and $values.restore $backup.downloader }}
{{- include "kv.warn" (list $ "restore and backup.downloader are both set; the nodes restore the file that restore names") }}
{{- end }}
{{- $domain := include "kv.domain" (list $ $values.replicas) }}
{{- if not (hasSuffix (print ".svc." $values.clusterDomain) $domain) }}
{{- include "kv.warn" (list $ (printf "the nodes' full host names are too long for an address, so they end in .%s and need a pod's DNS search path; a shorter release name or namespace avoids that" $domain)) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes (list $ TEXT). A warning is also a comment in the manifest, so it must be one line. */}}
{{- define "kv.warn" -}}
{{- $values := (first .).Values }}
{{- $_ := set $values "_warnings" (append $values._warnings (regexReplaceAll "[^ -~]" (last .) "?")) }}
{{- end }}

{{/* Takes (list $ MAP PATH WHAT USED): replaces a value, and says why. */}}
{{- define "kv.replace" -}}
{{- $map := index . 1 }}
{{- $key := index . 2 | splitList "." | last }}
{{- include "kv.warn" (list (first .) (printf "%s is %s, which is not %s; %s is used" (index . 2) (toJson (get $map $key)) (index . 3) (toJson (last .)))) }}
{{- $_ := set $map $key (last .) }}
{{- end }}

{{/* Takes (list $ MAP PREFIX NAMES). */}}
{{- define "kv.known" -}}
{{- range $key := keys (index . 1) | sortAlpha }}
{{- if not (has $key (splitList " " (last $))) }}
{{- include "kv.warn" (list (first $) (printf "%s%s is not a value of this chart, and has no effect; see 'helm show values'" (index $ 2) $key)) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes (list $ MAP PATH LEAST MOST FALLBACK). A fraction is rounded down. */}}
{{- define "kv.number" -}}
{{- $map := index . 1 }}
{{- $key := index . 2 | splitList "." | last }}
{{- $text := get $map $key | toJson | trimAll "\"" }}
{{- if and (regexMatch "^[0-9]{1,10}$" $text) (ge (atoi $text) (index . 3)) (le (atoi $text) (index . 4)) }}
{{- $_ := set $map $key (atoi $text) }}
{{- else }}
{{- $whole := int (get $map $key) }}
{{- $used := ternary $whole (last .) (and (ge $whole (max 1 (index . 3))) (le $whole (index . 4))) }}
{{- include "kv.replace" (list (first .) $map (index . 2) (printf "a whole number from %d to %d" (index . 3) (index . 4)) $used) }}
{{- end }}
{{- end }}

{{/* Takes (list $ KEY DEFAULT). A duration such as 1h30m is converted. kvd waits a day at most. */}}
{{- define "kv.seconds" -}}
{{- $values := (first .).Values }}
{{- $text := get $values (index . 1) | default 0 | toJson | trimAll "\"" | lower | nospace }}
{{- $seconds := last . }}
{{- if regexMatch "^(-.*|0|false)$" $text }}
{{- $seconds = 0 }}
{{- else if regexMatch "^([0-9]{1,9}(\\.[0-9]+)?(ms|s|sec|m|min|h|d)?)+$" $text }}
{{- $units := dict "" 1 "ms" 0.001 "s" 1 "sec" 1 "m" 60 "min" 60 "h" 3600 "d" 86400 }}
{{- $seconds = 0 }}
{{- range regexFindAll "[0-9.]+[a-z]*" $text -1 }}
{{- $seconds = addf $seconds (mulf (regexFind "[0-9.]+" .) (get $units (regexFind "[a-z]+" .))) }}
{{- end }}
{{- end }}
{{- include "kv.number" (list (first .) $values (index . 1) 0 86400 (int (minf $seconds 86400))) }}
{{- end }}

{{/* Takes (list $ MAP PATH). */}}
{{- define "kv.switch" -}}
{{- $value := get (index . 1) (last . | splitList "." | last) }}
{{- if not (kindIs "bool" $value) }}
{{- $on := and (not (empty $value)) (not (has (toString $value | trim | lower) (list "false" "no" "n" "off" "0" "none" "disabled"))) }}
{{- if and (kindIs "map" $value) (hasKey $value "enabled") }}
{{- $on = eq (toString $value.enabled) "true" }}
{{- end }}
{{- include "kv.replace" (list (first .) (index . 1) (last .) "true or false without quotes" $on) }}
{{- end }}
{{- end }}

{{/* Takes (list $ MAP PATH), the options of a program. */}}
{{- define "kv.words" -}}
{{- $value := get (index . 1) (last . | splitList "." | last) }}
{{- $words := list }}
{{- if kindIs "map" $value }}
{{- range $name, $setting := $value }}
{{- $words = append $words (printf "--%s=%v" (trimPrefix "--" $name) $setting | trimSuffix "=true") }}
{{- end }}
{{- else }}
{{- range toStrings ($value | default list) }}
{{- $words = concat $words (ternary (regexSplit " +" (trim .) -1) (list .) (regexMatch "^--[a-z-]+(=[^ ]* +--| )" .)) }}
{{- end }}
{{- end }}
{{- if and $value (or (not (kindIs "slice" $value)) (ne (len $words) (len $value))) }}
{{- include "kv.replace" (list (first .) (index . 1) (last .) "a list of single words" $words) }}
{{- end }}
{{- end }}

{{/* Takes (list $ MAP PATH). The value stays, because a volume's size cannot change later. */}}
{{- define "kv.size" -}}
{{- $text := get (index . 1) (last . | splitList "." | last) | toJson | trimAll "\"" }}
{{- if regexMatch "^([0-9]{1,7}|[0-9.]+m)$" $text }}
{{- include "kv.warn" (list (first .) (printf "%s is %s, which Kubernetes reads as bytes or thousandths of a byte; add the unit Mi or Gi" (last .) $text)) }}
{{- end }}
{{- end }}
