# Alert rules for Prometheus. A job stands for one cluster, and may have several exporters.
#
# A sample stays current until the next scrape, by default for a minute. So a rule waits for 90 s
# where one unlucky sample, as during an election, must not wake anybody. If you scrape every 15 s,
# 30 s are enough.
#
# The rules on failure tolerance believe the exporter that hears most, because the host of another
# one may be cut off.
groups:
  - name: paxos
    interval: 15s
    rules:
      - alert: PaxosDown
        expr: max by (job) (paxos_failure_tolerance) < 0
        for: 90s
        labels: {severity: critical}
        annotations:
          summary: "The cluster {{ $labels.job }} decides nothing."
          description: Run `paxos status`, and follow the remedy of the first problem.

      - alert: PaxosServiceDown
        expr: max by (job, service) (paxos_service_failure_tolerance) < 0
        for: 90s
        labels: {severity: critical}
        annotations:
          summary: "No replica of the service {{ $labels.service }} in {{ $labels.job }} answers."
          description: Run `paxos status`, and read the logs of the replicas.

      - alert: PaxosNoReplica
        expr: min by (job) (paxos_problem{kind="no-replica"}) > 0
        for: 90s
        labels: {severity: critical}
        annotations:
          summary: "The cluster {{ $labels.job }} has had replicas, and none is heard."
          description: Start the program of the service. `paxos status` has further advice.

      - alert: PaxosDataAtRisk
        expr: max by (job, kind) (paxos_problem{kind=~"learners-differ|replicas-differ|needs-recovery|keys-conflict"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "The cluster {{ $labels.job }} has the problem {{ $labels.kind }}."
          description: Delete nothing. Run `paxos status`, and follow its remedy.

      - alert: PaxosUnmonitored
        expr: max by (job) (up{job=~"paxos.*"}) == 0 or on () absent(paxos_healthy)
        for: 90s
        labels: {severity: critical}
        annotations:
          summary: 'No exporter of {{ or $labels.job "any cluster" }} answers.'
          description: No other alert can fire. Start `paxos exporter`, or correct the targets.

      # The delay lets a rolling restart pass. A cluster of one or two nodes never has a spare.
      - alert: PaxosNoSpare
        expr: max by (job) (paxos_failure_tolerance) == 0 and max by (job) (paxos_acceptors_configured) >= 3
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The next failure may stop the cluster {{ $labels.job }}."
          description: Stop no node now. `paxos status` names the node that needs attention.

      # The kind is no label, because the delay would begin again whenever one problem replaces another.
      - alert: PaxosProblem
        expr: min by (job) (paxos_healthy) == 0
        for: 90s
        labels: {severity: warning}
        annotations:
          summary: >-
            The cluster {{ $labels.job }} has problems:
            {{- range printf "max by (kind) (paxos_problem{job=%q}) > 0" $labels.job | query }}
            {{ .Labels.kind }}{{ end }}.
          description: Run `paxos status` on the exporter's host, and follow its remedy.

      - alert: PaxosLastingWarning
        expr: max by (job, kind) (paxos_warning{kind=~"could-found|filling"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The cluster {{ $labels.job }} has had the warning {{ $labels.kind }} for an hour."
          description: Run `paxos status`, and follow its remedy.
