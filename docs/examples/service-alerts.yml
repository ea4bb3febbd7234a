# Alert rules for Prometheus, for a service of kind process or machine. Use one job for each service,
# with a name that begins with "kv-bft". For each host, scrape the port of its `monitor` and the next
# one: its replica uses one of the two, so the other one is down.
groups:
  - name: kv-bft
    rules:
      - alert: KvBftReplicaDown
        expr: max by (job) (kv_bft_peers_unreachable and kv_bft_voter == 1) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A replica of {{ $labels.job }} is down. Run kvctl service deploy, or replace it."
      - alert: KvBftServiceDown
        expr: max by (job) (up{job=~"kv-bft.*"}) unless max by (job) (kv_bft_ready) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No replica of {{ $labels.job }} is ready. Run kvctl service status."
      - alert: KvBftByzantineReplica
        expr: kv_bft_accused_replicas > 0 or increase(kv_bft_alarms_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has raised an ALARM. Read its kvd.log, and run kvctl service status."
      - alert: KvBftExecutionStalled
        expr: kv_bft_stalled == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "A procedure stops {{ $labels.instance }}. Run kvctl service status."
      - alert: KvBftReplicaLagging
        expr: kv_bft_commit_index - kv_bft_executed_index > 1024 and kv_bft_voter == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is far behind. Check its disk and network."
      - alert: KvBftFrequentLeaderChanges
        expr: min by (job) (increase(kv_bft_leader_changes_total[15m]) and kv_bft_voter == 1) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} keeps changing its leader. Check the disks, or raise its delay."
      - alert: KvBftSlowSync
        expr: rate(kv_bft_sync_seconds_total[5m]) / rate(kv_bft_syncs_total[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} takes more than 100 ms to sync. Give it a dedicated SSD."
      - alert: KvBftCertificateExpires
        expr: (kv_bft_certificate_expiry_timestamp_seconds > 0) - time() < 60 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within 60 days. Run kvctl service deploy."
      - alert: KvBftMembershipExpires
        expr: (kv_bft_membership_expiry_timestamp_seconds > 0) - time() < 14 * 86400
        labels: {severity: critical}
        annotations:
          summary: "Clients will refuse {{ $labels.job }} within 14 days. Run kvctl service deploy, and check tend."
      - alert: KvBftBackupOld
        expr: time() - max by (job) (kv_bft_last_backup_timestamp_seconds > 0) > 2 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.job }} is over two days old. Read the log of the backup job, and check tend."
