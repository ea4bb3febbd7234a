# Scrapes each node's monitor. List your own nodes, and keep alerts.yml next to this file.
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [alerts.yml]
scrape_configs:
  - job_name: kv
    static_configs:
      - targets: ["db1:7480", "db2:7480", "db3:7480"]
