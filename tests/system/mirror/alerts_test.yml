# For promtool: the alert is silent while the standby follows, and fires when it stops or its metric ends.
rule_files: [../../../docs/examples/mirror-alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'kv_mirror_complete_timestamp_seconds{prefix=""}', values: 0+60x10 600x10 stale}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 12m, exp_samples: []}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 18m, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 30m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'kv_mirror_complete_timestamp_seconds{prefix=""}', values: 0+60x120}
      - {series: 'kv_mirror_differences{prefix=""}', values: 0x40 2x80}
      - {series: 'kv_mirror_covered_seconds{prefix=""}', values: 86400x40 10800x80}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 40m, exp_samples: []}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 80m, exp_samples: [{labels: '{}', value: 2}]}
