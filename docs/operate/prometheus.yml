# A Prometheus configuration for one cluster. Keep alerts.yml beside this file.

# Prometheus scrapes once a minute by default. These lines give finer graphs and earlier alerts:
# global:
#   scrape_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # Give each cluster its own job, with a name that begins with "paxos".
  - job_name: paxos
    # A gateway beyond loopback demands one of its read tokens. An exporter ignores the token.
    # authorization:
    #   credentials_file: read-token
    static_configs:
      # List each `paxos exporter` and each gateway of the cluster, as in ["db1:9464", "db2:9464"].
      - targets: ["127.0.0.1:9464"]

# The alerts notify somebody only through an Alertmanager:
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["127.0.0.1:9093"]

# The alerts and the dashboard work with Prometheus's default of one scrape a minute. Rates are then
# averages over four minutes. For finer graphs, set `scrape_interval: 15s`, and choose the same
# *Scrape interval* at the top of the dashboard.
#
# Only clients count values, so "Values decided" misses a client that ends before its second scrape.
# "Instances decided per second" covers all traffic.
