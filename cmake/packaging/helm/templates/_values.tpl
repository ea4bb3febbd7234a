{{/*
Every template begins with this. It refuses a value that it does not know or cannot read, and
collects those that are merely unused in .Values._warnings.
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
{{- fail "balance is not a map; set balance.every to a time such as 10m" }}
{{- end }}
{{- $_ := set $values "balance" dict }}
{{- end }}
{{- $balance := $values.balance }}
{{- /* A parent chart sets `global`, and `enabled` as the condition of this one. */}}
{{- include "kv.known" (list $ $values "" "image imagePullSecrets replicas partitions security clusterDomain storage storageClass keysSecret certManagerIssuer memory cpu onePerHost nodeSelector tolerations podAnnotations options levelMax procedures ipv6 podMonitor minReadySeconds stopWaitSeconds gateway balance backup restore global enabled _warnings") }}
{{- include "kv.known" (list $ $gateway "gateway." "replicas tlsSecret plaintext options resources") }}
{{- include "kv.known" (list $ $balance "balance." "every options") }}
{{- include "kv.known" (list $ $backup "backup." "schedule timeZone keep storage storageClass accessMode keySecret uploader downloader") }}

{{- include "kv.number" (list $ $values "replicas" 1 192 (int $values.replicas)) }}
{{- if ne (toString $values.partitions) "" }}
{{- include "kv.number" (list $ $values "partitions" 1 63 "") }}
{{- end }}
{{- include "kv.number" (list $ $gateway "gateway.replicas" 0 10000 0) }}
{{- include "kv.number" (list $ $backup "backup.keep" 1 4294967295 24) }}
{{- if $values.levelMax }}
{{- include "kv.number" (list $ $values "levelMax" 49 65535 "") }}
{{- end }}
{{- include "kv.number" (list $ $values "minReadySeconds" 0 86400 0) }}
{{- include "kv.number" (list $ $values "stopWaitSeconds" 0 86400 0) }}
{{- include "kv.switch" (list $ $values "onePerHost") }}
{{- include "kv.switch" (list $ $values "podMonitor") }}
{{- include "kv.switch" (list $ $values "ipv6") }}
{{- include "kv.switch" (list $ $gateway "gateway.plaintext") }}
{{- include "kv.words" (list $ $values "options") }}
{{- include "kv.words" (list $ $gateway "gateway.options") }}
{{- include "kv.words" (list $ $balance "balance.options") }}
{{- if $balance.every }}
{{- include "kv.time" (list $ $balance "balance.every") }}
{{- end }}
{{- if contains "TZ=" (toString $backup.schedule) }}
{{- fail "backup.schedule names a time zone, which Kubernetes refuses; set backup.timeZone instead" }}
{{- end }}
{{- if and $backup.timeZone (not (regexMatch "^[A-Z][A-Za-z0-9_+/-]*$" (toString $backup.timeZone))) }}
{{- include "kv.refuse" (list $ $backup "backup.timeZone" "a name such as Europe/Berlin" "") }}
{{- end }}
{{- if and $backup.schedule (not (regexMatch "^ *(@(yearly|annually|monthly|weekly|daily|midnight|hourly|every [^ ]+)|[0-9*?][^ ]*( +[^ ]+){4}) *$" (toString $backup.schedule))) }}
{{- include "kv.refuse" (list $ $backup "backup.schedule" "the five fields of cron, or a word such as @daily" "") }}
{{- end }}
{{- include "kv.quantity" (list $ $values "cpu" "a number of cores, such as 2 or 500m") }}
{{- include "kv.size" (list $ $values "memory") }}
{{- include "kv.size" (list $ $values "storage") }}
{{- include "kv.size" (list $ $backup "backup.storage") }}
{{- if not (kindIs "string" $values.image) }}
{{- fail "image must be one string, such as example.org/kv:0.14.0" }}
{{- end }}
{{- if and $values.certManagerIssuer (kindIs "string" $values.certManagerIssuer) }}
{{- fail "certManagerIssuer is a string; set certManagerIssuer.name" }}
{{- end }}

{{- $open := eq (toString $values.security) "none" }}
{{- range list
  (list "keysSecret" $values.keysSecret $open "security is none")
  (list "certManagerIssuer" $values.certManagerIssuer $open "security is none")
  (list "keysSecret" $values.keysSecret $values.certManagerIssuer "certManagerIssuer is set")
  (list "gateway.tlsSecret" $gateway.tlsSecret $gateway.plaintext "gateway.plaintext is true") }}
{{- if and (index . 1) (index . 2) }}
{{- fail (printf "%s would have no effect, because %s; remove one of them" (first .) (last .)) }}
{{- end }}
{{- end }}
{{- range list
  (list "gateway" (or $gateway.tlsSecret $gateway.plaintext $gateway.options $gateway.resources) (not $gateway.replicas) "gateway.replicas is 0")
  (list "balance.options" $balance.options (not $balance.every) "balance.every is empty")
  (list "backup.timeZone" $backup.timeZone (not $backup.schedule) "backup.schedule is empty")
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

{{/* Takes (list $ MAP PATH WHAT DEFAULT): refuses a value. `helm upgrade --reuse-values` brings no
default for a new one, so a missing value gets DEFAULT. */}}
{{- define "kv.refuse" -}}
{{- $map := index . 1 }}
{{- $key := index . 2 | splitList "." | last }}
{{- if hasKey $map $key }}
{{- fail (printf "%s is %s, but must be %s" (index . 2) (toJson (get $map $key)) (index . 3)) }}
{{- end }}
{{- $_ := set $map $key (last .) }}
{{- end }}

{{/* Takes (list $ MAP PREFIX NAMES). */}}
{{- define "kv.known" -}}
{{- range $key := keys (index . 1) | sortAlpha }}
{{- if not (has $key (splitList " " (last $))) }}
{{- fail (printf "%s%s is not a value of this chart; see 'helm show values'" (index $ 2) $key) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes (list $ MAP PATH LEAST MOST DEFAULT). */}}
{{- define "kv.number" -}}
{{- $map := index . 1 }}
{{- $key := index . 2 | splitList "." | last }}
{{- $text := get $map $key | toJson | trimAll "\"" }}
{{- if and (regexMatch "^[0-9]{1,10}$" $text) (ge (atoi $text) (index . 3)) (le (atoi $text) (index . 4)) }}
{{- $_ := set $map $key (atoi $text) }}
{{- else }}
{{- include "kv.refuse" (list (first .) $map (index . 2) (printf "a whole number from %d to %d" (index . 3) (index . 4)) (last .)) }}
{{- end }}
{{- end }}

{{/* Takes (list $ MAP PATH). */}}
{{- define "kv.switch" -}}
{{- $value := get (index . 1) (last . | splitList "." | last) }}
{{- if not (kindIs "bool" $value) }}
{{- include "kv.refuse" (list (first .) (index . 1) (last .) "true or false without quotes" false) }}
{{- end }}
{{- end }}

{{/* Takes (list $ MAP PATH), a time as kvctl reads it: the units descend, and it is at most a day. */}}
{{- define "kv.time" -}}
{{- $text := get (index . 1) (last . | splitList "." | last) | toString }}
{{- $form := "" }}
{{- range list "w|weeks?" "d|days?" "h|hours?" "m|mins?|minutes?" "s|secs?|seconds?" }}
{{- $form = printf "%s([0-9]+([.][0-9]{1,3})? ?(%s) *)?" $form . }}
{{- end }}
{{- $ms := 0.0 }}
{{- if regexMatch (printf "^ *%s([0-9]+([.]0{1,3})? ?ms *)?$" $form) $text }}
{{- $units := dict "w" 604800000 "d" 86400000 "h" 3600000 "m" 60000 "s" 1000 "ms" 1 }}
{{- range regexFindAll "[0-9.]+ ?[a-z]+" $text -1 }}
{{- $ms = addf $ms (mulf (regexFind "[0-9.]+" .) (get $units (regexFind "ms|[a-z]" .))) }}
{{- end }}
{{- end }}
{{- if or (le $ms 0.0) (gt $ms 86400000.0) }}
{{- include "kv.refuse" (list (first .) (index . 1) (last .) "a time of at most a day, such as 10m or 1h30m" "") }}
{{- end }}
{{- end }}

{{/* Takes (list $ MAP PATH), the options of a program. */}}
{{- define "kv.words" -}}
{{- $value := get (index . 1) (last . | splitList "." | last) | default list }}
{{- $fits := kindIs "slice" $value }}
{{- range ternary $value list $fits }}
{{- $fits = and $fits (not (regexMatch "^--[a-z-]+(=[^ ]* +--| )" (toString .))) }}
{{- end }}
{{- if not $fits }}
{{- include "kv.refuse" (list (first .) (index . 1) (last .) "a list of single words" list) }}
{{- end }}
{{- end }}

{{/* Takes (list $ MAP PATH WHAT), a quantity of Kubernetes. It may be empty. */}}
{{- define "kv.quantity" -}}
{{- $text := get (index . 1) (index . 2 | splitList "." | last) | toJson | trimAll "\"" }}
{{- if not (regexMatch "^(null)?$|^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$" $text) }}
{{- include "kv.refuse" (append . "") }}
{{- end }}
{{- end }}

{{/* Takes (list $ MAP PATH). */}}
{{- define "kv.size" -}}
{{- include "kv.quantity" (append . "a size such as 512Mi or 2Gi") }}
{{- $text := get (index . 1) (last . | splitList "." | last) | toJson | trimAll "\"" }}
{{- if regexMatch "^([0-9]{1,7}|[0-9.]+m)$" $text }}
{{- fail (printf "%s is %s, which Kubernetes reads as bytes or thousandths of a byte; add the unit Mi or Gi" (last .) $text) }}
{{- end }}
{{- end }}
