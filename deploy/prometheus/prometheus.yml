# An example Prometheus configuration for a cluster of three nodes. docs/metrics.md describes each metric.
global:
  evaluation_interval: 1s

rule_files:
  - kunci-rules.yml

scrape_configs:
  # One job for each cluster: the rules aggregate by job.
  - job_name: kunci
    # A node has a few hundred series, and answers from memory. The rules also work with 15s, but alerts fire later.
    scrape_interval: 1s
    scrape_timeout: 1s
    # For a cluster with TLS and access: its authority, and the access token of a caller with the role `viewer`. Without
    # either, leave these five lines out.
    scheme: https
    tls_config:
      ca_file: ca.pem
    authorization:
      credentials_file: access-token
    static_configs:
      - targets: ["10.1.0.1:7400", "10.2.0.1:7400", "10.3.0.1:7400"]
