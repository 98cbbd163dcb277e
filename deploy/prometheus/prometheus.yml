# An example Prometheus configuration for a cluster of three nodes. docs/metrics.md describes each metric.
global:
  evaluation_interval: 1s

rule_files:
  - kunci-rules.yml

scrape_configs:
  # Each cluster has these two scrape jobs. The rules aggregate by the first one's name.
  - job_name: kunci
    # A node has a few hundred series, and answers from memory. The rules also work with 15s, but alerts fire later.
    scrape_interval: 1s
    scrape_timeout: 1s
    # For a cluster with TLS and access: its authority, and the access token of a caller with the role `viewer`. Without
    # either, leave these five lines out, here and below.
    scheme: https
    tls_config:
      ca_file: ca.pem
    authorization:
      credentials_file: access-token
    static_configs: &nodes
      - targets: ["10.1.0.1:7400", "10.2.0.1:7400", "10.3.0.1:7400"]

  # The series of each job that the caller may read, with which alerts name a job. Only a leader has them, and the other nodes ask it.
  # So this name must not begin with kunci, or the rules would take a failed scrape for a node that is down.
  - job_name: jobs-of-kunci
    metrics_path: /metrics/jobs
    scrape_interval: 15s
    scheme: https
    tls_config:
      ca_file: ca.pem
    authorization:
      credentials_file: access-token
    static_configs: *nodes
    # The series get the name of the cluster's first scrape job. `up` keeps this one's.
    metric_relabel_configs:
      - { target_label: job, replacement: kunci }
