# Scrapes a token cluster, or a single raftcached serve. Each machine needs this line in
# /etc/raftcached/serve.env, which opens the metrics and no item:
#
#   RAFTCACHED_METRICS_ADDRESS=0.0.0.0:9150

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  # If machines come and go, use your platform's service discovery, and keep the label.
  - job_name: raftcached
    static_configs:
      - targets: ['10.0.0.1:9150', '10.0.0.2:9150', '10.0.0.3:9150']
        labels: { cluster: main }
