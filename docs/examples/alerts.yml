# Alert rules for Prometheus. Use one job for each cluster; KvNodeDown expects the job name "kv".
# operations/troubleshooting.md and operations/recovery.md in the manual have the remedies.
groups:
  - name: kv
    rules:
      - alert: KvNodeDown
        expr: up{job="kv"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Start its kvd. If the machine is lost, run kvctl node replace."
      - alert: KvNoLeader
        expr: max by (job, group) (kv_group_has_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} has no leader and is unavailable"
          description: "Restart or reconnect a majority of its nodes. kvctl status lists them."
      - alert: KvPeerUnreachable
        expr: kv_peers_unreachable > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach all other nodes"
          description: "Run kvctl doctor to see which nodes, and why."
      - alert: KvReplicaLagging
        expr: kv_group_applied_index < on (job, group) group_left max by (job, group) (kv_group_applied_index offset 1m)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is more than a minute behind in group {{ $labels.group }}"
          description: "Check its disk and network. Do not stop another node until it has caught up."
      - alert: KvFrequentElections
        expr: min by (job, group) (max_over_time(kv_group_term[15m]) - min_over_time(kv_group_term[15m])) > 5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} keeps changing its leader"
          description: "Run kvctl doctor, and check for slow syncs and packet loss."
      - alert: KvSlowSync
        expr: histogram_quantile(0.99, rate(kv_log_sync_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Syncs of {{ $labels.instance }} take more than 250 ms"
          description: "Put its data directory on a dedicated SSD."
      - alert: KvSlowCommands
        expr: histogram_quantile(0.99, sum by (job, command, le) (rate(kv_command_duration_seconds_bucket{command!="lock"}[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.command }} takes more than 250 ms"
          description: "kvctl slow shows where the time goes."
      - alert: KvDiskLow
        expr: kv_disk_free_bytes < 8 * kv_disk_reserve_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is low on disk space and will soon reject writes"
          description: "Enlarge the disk, or delete keys and run kvctl compact."
      - alert: KvGroupNearlyFull
        expr: kv_group_state_bytes - kv_group_state_free_bytes >= 0.9 * (kv_group_state_max_bytes > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} at {{ $labels.instance }} is near --state-gib-max, at which it rejects writes"
          description: "Move data away with kvctl partition even, move --tag or partition add, or raise that limit."
      - alert: KvRequestsRejected
        expr: rate(kv_requests_rejected_total{reason=~"busy|no_space"}[1m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects requests: {{ $labels.reason }}"
          description: "Free space on its disk, or reduce the load."
      - alert: KvRequestsWait
        expr: kv_queue_delay_seconds > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is overloaded: requests wait up to {{ $value | humanizeDuration }} for their turn"
          description: "kvctl top shows the heaviest keys and users."
      - alert: KvDataDamaged
        expr: kv_alarm == 1 or kv_errors_total > (kv_errors_total offset 1h or 0 * kv_errors_total)
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found data that it cannot trust or process"
          description: "Run kvctl status, and read the ALARM in its log."
      - alert: KvReplicaSuspended
        expr: kv_group_suspended == 1
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the checkpoint of group {{ $labels.group }} in {{ $labels.directory }} is {{ $labels.cause }}"
          description: "Delete nothing: the other replicas may have the same trouble. kvctl status says what to do."
      - alert: KvProblem
        expr: kv_problem{severity!="advice"} == 1 or kv_problem{kind="users_full"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has the problem {{ $labels.kind }}"
          description: "kvctl status says what to do; reference/problems.md lists the kinds."
      - alert: KvAccessRefused
        expr: rate(kv_access_refused_total[5m]) > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} keeps denying access to a client"
          description: "Its log shows the address, the user and the reason."
      - alert: KvCertificateExpires
        expr: (kv_certificate_expiry_timestamp_seconds > 0) - time() < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within 30 days"
          description: "Run kvctl keygen node ID, and replace the node's identity file."
      - alert: KvBackupOld
        expr: time() - max by (job) (kv_last_backup_timestamp_seconds) > 2 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.job }} finished over two days ago"
          description: "Read the log of the backup job. Set this rule's age to a few of its intervals."
      - alert: KvUploadFails
        expr: max by (job) (kv_problem{kind="upload_fails"}) == 1
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "The backups of {{ $labels.job }} are not being uploaded"
          description: "Read the log of the backup job."
      - alert: KvClockLead
        expr: max by (job) (kv_group_clock_lead_left_seconds and kv_group_clock_lead_seconds > 2)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The timestamps of {{ $labels.job }} stay ahead for another {{ $value | humanizeDuration }}"
          description: "A clock is or was wrong. Run 'kvctl doctor', and see docs/operations/clocks.md."
      - alert: KvFewReplicas
        expr: max by (job, group) (kv_group_voters) < 3 and on (job) count by (job) (up) > 1
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "Group {{ $labels.group }} cannot survive the failure of a node"
          description: "With three nodes or more, run kvctl node even --replicas 3."
