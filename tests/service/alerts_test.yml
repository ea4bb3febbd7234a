# For promtool: all alerts fire for a service in trouble, and none for a healthy one.
rule_files: [../../docs/examples/service-alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="kv-bft-healthy",instance="a"}', values: 1x20}
      - {series: 'kv_bft_peers_unreachable{job="kv-bft-healthy",instance="a"}', values: 0x20}
      - {series: 'kv_bft_voter{job="kv-bft-healthy",instance="a"}', values: 1x20}
      - {series: 'kv_bft_ready{job="kv-bft-healthy",instance="a"}', values: 1x20}
      - {series: 'kv_bft_accused_replicas{job="kv-bft-healthy",instance="a"}', values: 0x20}
      - {series: 'kv_bft_alarms_total{job="kv-bft-healthy",instance="a"}', values: 0x20}
      - {series: 'kv_bft_stalled{job="kv-bft-healthy",instance="a"}', values: 0x20}
      - {series: 'kv_bft_commit_index{job="kv-bft-healthy",instance="a"}', values: 0+9000x20}
      - {series: 'kv_bft_executed_index{job="kv-bft-healthy",instance="a"}', values: 0+9000x20}
      - {series: 'kv_bft_leader_changes_total{job="kv-bft-healthy",instance="a"}', values: 1x20}
      - {series: 'kv_bft_sync_seconds_total{job="kv-bft-healthy",instance="a"}', values: 0+1x20}
      - {series: 'kv_bft_syncs_total{job="kv-bft-healthy",instance="a"}', values: 0+999x20}
      - {series: 'kv_bft_certificate_expiry_timestamp_seconds{job="kv-bft-healthy",instance="a"}', values: 63000000x20}
      - {series: 'kv_bft_membership_expiry_timestamp_seconds{job="kv-bft-healthy",instance="a"}', values: 0x20}
      - {series: 'up{job="kv-bft-ill",instance="a"}', values: 1x20}
      - {series: 'kv_bft_peers_unreachable{job="kv-bft-ill",instance="a"}', values: 1x20}
      - {series: 'kv_bft_voter{job="kv-bft-ill",instance="a"}', values: 1x20}
      - {series: 'kv_bft_ready{job="kv-bft-ill",instance="a"}', values: 0x20}
      - {series: 'kv_bft_accused_replicas{job="kv-bft-ill",instance="a"}', values: 1x20}
      - {series: 'kv_bft_alarms_total{job="kv-bft-ill",instance="a"}', values: 0x20}
      - {series: 'kv_bft_stalled{job="kv-bft-ill",instance="a"}', values: 1x20}
      - {series: 'kv_bft_commit_index{job="kv-bft-ill",instance="a"}', values: 0+9000x20}
      - {series: 'kv_bft_executed_index{job="kv-bft-ill",instance="a"}', values: 0x20}
      - {series: 'kv_bft_leader_changes_total{job="kv-bft-ill",instance="a"}', values: 0+1x20}
      - {series: 'kv_bft_sync_seconds_total{job="kv-bft-ill",instance="a"}', values: 0+50x20}
      - {series: 'kv_bft_syncs_total{job="kv-bft-ill",instance="a"}', values: 0+99x20}
      - {series: 'kv_bft_certificate_expiry_timestamp_seconds{job="kv-bft-ill",instance="a"}', values: 4000000x20}
      - {series: 'kv_bft_membership_expiry_timestamp_seconds{job="kv-bft-ill",instance="a"}', values: 900000x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="kv-bft-ill"}', value: 9}]
  - interval: 5m
    input_series:
      - {series: 'kv_bft_last_backup_timestamp_seconds{job="kv-bft-never",instance="a"}', values: 0x600}
      - {series: 'kv_bft_last_backup_timestamp_seconds{job="kv-bft-healthy",instance="a"}', values: 1+300x600}
      - {series: 'kv_bft_last_backup_timestamp_seconds{job="kv-bft-healthy",instance="b"}', values: 1x600}
      - {series: 'kv_bft_last_backup_timestamp_seconds{job="kv-bft-ill",instance="a"}', values: 1x600}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing"})
        eval_time: 49h
        exp_samples: [{labels: '{job="kv-bft-ill"}', value: 1}]
