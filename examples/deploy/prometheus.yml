# Scrapes the metrics of one cluster. A second cluster needs its own jobs with a different `cluster`
# label, which the alerts and the dashboard use to distinguish clusters.
# For a token cluster or a single server, use prometheus-serve.yml instead.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: raftcached
    static_configs:
      - targets: ['10.0.0.1:8001', '10.0.0.2:8001', '10.0.0.3:8001']
        labels: { cluster: main }

  - job_name: raftcached-lb
    static_configs:
      - targets: ['10.0.0.9:8000']
        labels: { cluster: main }

  # Every proxy: those of raftcached proxy, raftcached addlb --proxy and raftcached up. Remove the job if there is none.
  - job_name: raftcached-proxy
    static_configs:
      - targets: ['10.0.0.9:12211']
        labels: { cluster: main }
