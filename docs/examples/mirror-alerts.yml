# Alert rules for Prometheus, for a standby cluster. The metrics come from the node exporter's
# textfile collector; see docs/operations/mirror.md. The first also fires if that file is no longer
# written, if the standby does not answer, and if no mirror is left.
groups:
  - name: kv-mirror
    rules:
      - alert: KvMirrorBehind
        expr: time() - kv_mirror_complete_timestamp_seconds > 180 or absent(kv_mirror_complete_timestamp_seconds)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A standby has stopped following its source. Run kvctl mirror there, and journalctl -u kv-mirror."
      - alert: KvMirrorDiffers
        expr: kv_mirror_differences > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "A standby's users or settings differ from its source's. kvctl mirror there lists the commands that mend that."
      - alert: KvMirrorHistoryShort
        expr: kv_mirror_covered_seconds < 6 * 3600
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The source's history covers an outage of the mirror of only {{ $value | humanizeDuration }}. Raise --max-mib of kvctl keep-history there."
