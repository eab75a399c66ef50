# Alert rules for Prometheus 2 and 3. watching.md says how to load them.
#
# The labels job, cluster, namespace, app and service together name one cluster, which may have
# several exporters. Outside Kubernetes there is usually only the job, and absent labels do no harm.
#
# A sample stays current until the next scrape, by default for a minute. So a rule waits for 90 s
# where one unlucky sample, as during an election, must not wake anybody. If you scrape every 15 s,
# 30 s are enough.
#
# The rules on outages believe the exporter that hears most, because the host of another one may be
# cut off.
#
# The exporter listens all the time, so it also counts the outages between two scrapes. The cluster
# is *unavailable* while it has no leader with a working majority. It is also unavailable once it
# has waited 5 s for one decision, or for a replica to save while the log is at its limit. A
# failover adds a few seconds at most, and clients that merely outrun the cluster add none.
# `PaxosUnavailable` ends about three minutes after the outage.
#
# A process that ends with an error says so in its last report. The exporter counts that as a
# failure for a replica, for an archiver that has caught up, and for a `paxos learner` with a fixed
# id or with `--output` that has printed a value or resumes its file. A signal, a closed pipe and a
# mistake on the command line are no failures.
groups:
  - name: paxos
    interval: 15s
    rules:
      # No exporter hears a leader with a working majority.
      - alert: PaxosDown
        expr: max by (job, cluster, namespace, app, service) (paxos_failure_tolerance) < 0
        for: 90s
        labels: {severity: critical}
        annotations:
          summary: >-
            The cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}
            decides nothing.
          description: Run `paxos status`, and follow the remedy of the first problem.

      # The cluster was unavailable for over 15 % of the last ten minutes.
      # One good sample restarts a delay, so this rule adds up the seconds: 15 % of ten minutes are
      # 90 s. Its second half ends the alert soon after the outage. A target that has started within
      # the window may have missed the outage, so it counts only if all have.
      - alert: PaxosUnavailable
        expr: >-
          (
            min by (job, cluster, namespace, app, service) (
              rate(paxos_unavailable_seconds_total[10m]) and paxos_unavailable_seconds_total
              unless time() - paxos_exporter_start_time_seconds < 600
            )
            or max by (job, cluster, namespace, app, service)
              (rate(paxos_unavailable_seconds_total[10m]) and paxos_unavailable_seconds_total)
          ) > 0.15
          and (
            min by (job, cluster, namespace, app, service) (
              rate(paxos_unavailable_seconds_total[3m]) and paxos_unavailable_seconds_total
              unless time() - paxos_exporter_start_time_seconds < 180
            )
            or max by (job, cluster, namespace, app, service)
              (rate(paxos_unavailable_seconds_total[3m]) and paxos_unavailable_seconds_total)
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: >-
            The cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}
            did not serve its clients for {{ $value | humanizePercentage }} of the last ten minutes.
          description: >-
            Run `paxos status`, and follow the remedy of the first problem. If it finds none, the
            outage comes and goes, and `paxos top` shows it.

      # No replica of a service answers.
      # The Prometheus operator sets `service` itself, and renames ours to `exported_service`.
      - alert: PaxosServiceDown
        expr: max by (job, cluster, namespace, app, service, exported_service) (paxos_service_failure_tolerance) < 0
        for: 90s
        labels: {severity: critical}
        annotations:
          summary: >-
            No replica of the service {{ or $labels.exported_service $labels.service "without a name" }}
            answers in the cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}.
          description: >-
            Start its replicas, or read their logs if they run. If the service is retired for good,
            run `paxos release`.

      # A service was down three times or more in 15 minutes, for over four minutes in all.
      # A replica in a crash loop restarts the delay of the rule above. This one counts the steps of
      # 15 s in which the service was down, if it has gone down at least three times.
      - alert: PaxosServiceUnstable
        expr: >-
          sum_over_time((
            max by (job, cluster, namespace, app, service, exported_service) (paxos_service_failure_tolerance) < bool 0
          )[15m:15s]) > 16
          and changes((
            max by (job, cluster, namespace, app, service, exported_service) (paxos_service_failure_tolerance) < bool 0
          )[15m:15s]) >= 5
        labels: {severity: critical}
        annotations:
          summary: >-
            The service {{ or $labels.exported_service $labels.service "without a name" }} keeps going down
            in the cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}.
          description: Read the logs of its replicas. If a log just breaks off, check the memory of its host.

      # A service has had replicas, and none is heard.
      - alert: PaxosNoReplica
        expr: min by (job, cluster, namespace, app, service) (paxos_problem{kind="no-replica"}) > 0
        for: 90s
        labels: {severity: critical}
        annotations:
          summary: >-
            The cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}
            has a service of which no replica is heard.
          description: Start the program of the service. `paxos status` has further advice.

      # An exporter finds `learners-differ`, `logs-differ`, `replicas-differ`, `needs-recovery` or
      # `keys-conflict`.
      - alert: PaxosDataAtRisk
        expr: >-
          max by (job, cluster, namespace, app, service, kind)
            (paxos_problem{kind=~"learners-differ|logs-differ|replicas-differ|needs-recovery|keys-conflict"}) > 0
        labels: {severity: critical}
        annotations:
          summary: >-
            The cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}
            has the problem {{ $labels.kind }}.
          description: Delete nothing. Run `paxos status`, and follow its remedy.

      # No exporter of a cluster answers.
      # In a job with another name, a target counts if it has served our metrics, or has this alert.
      - alert: PaxosUnmonitored
        expr: >-
          max by (job, cluster, namespace, app, service) (up) == 0
            and on (job, cluster, namespace, app, service) (
              up{job=~"paxos.*"}
              or max_over_time(paxos_healthy[1h])
              or ALERTS{alertname="PaxosUnmonitored"}
            )
          or on () absent(paxos_healthy)
        for: 90s
        labels: {severity: critical}
        annotations:
          summary: >-
            No exporter of {{ or $labels.app $labels.job "any cluster" }}{{ with $labels.namespace }} in {{ . }}{{ end }}
            answers.
          description: No other alert can fire. Start `paxos exporter`, or correct the targets.

      # Kubernetes no longer lists an exporter for a cluster that had one within six hours.
      # Kubernetes drops the target of a pod that cannot be scheduled, so no scrape fails.
      - alert: PaxosExporterGone
        expr: >-
          max by (job, cluster, namespace, app, service) (max_over_time(paxos_healthy{namespace!=""}[6h]))
          unless on (job, cluster, namespace, app, service) up
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}
            has no exporter any more.
          description: >-
            No other alert can fire. Check the exporter's pod. If you have removed the cluster,
            this alert ends after six hours.

      # A cluster of three or more nodes may not survive the next failure.
      # The delay lets a rolling restart pass. A cluster of one or two nodes never has a spare.
      - alert: PaxosNoSpare
        expr: >-
          max by (job, cluster, namespace, app, service) (paxos_failure_tolerance) == 0
          and max by (job, cluster, namespace, app, service) (paxos_acceptors_configured) >= 3
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The next failure may stop the cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}.
          description: Stop no node now. `paxos status` names the node that needs attention.

      # An exporter finds a problem, such as a dead node. The summary names it.
      # The kind is no label, because the delay would begin again whenever one problem replaces another.
      - alert: PaxosProblem
        expr: min by (job, cluster, namespace, app, service) (paxos_healthy) == 0
        for: 90s
        labels: {severity: warning}
        annotations:
          summary: >-
            The cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }} has problems:
            {{- $of := printf "job=%q, cluster=%q, namespace=%q, app=%q, service=%q"
            $labels.job $labels.cluster $labels.namespace $labels.app $labels.service }}
            {{- range printf "max by (kind) (paxos_problem{%s}) > 0" $of | query }}
            {{ .Labels.kind }}{{ end }}.
          description: Run `paxos status` on the exporter's host, and follow its remedy.

      # There were more than eight elections in 30 minutes, and one in the last ten.
      # A rolling restart takes about two elections. Prometheus overestimates the increase of a new
      # series, and the delay lets that pass.
      - alert: PaxosFrequentElections
        expr: >-
          max by (job, cluster, namespace, app, service) (increase(paxos_elections_total[30m])) > 8
          and max by (job, cluster, namespace, app, service) (increase(paxos_elections_total[10m])) > 0
        for: 90s
        labels: {severity: warning}
        annotations:
          summary: >-
            The leader of the cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}
            keeps changing.
          description: >-
            The logs of the nodes say why each election began. Look for hosts that pause, and for
            links that fail. Keep `suspect` longer than the longest pause of a host.

      # A learner, an archiver or a replica has failed within an hour. The summary names it.
      - alert: PaxosProcessFailed
        expr: max by (job, cluster, namespace, app, service, kind) (increase(paxos_process_failures_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: >-
            In the cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}, the {{ $labels.kind }}
            {{- $of := printf "job=%q, cluster=%q, namespace=%q, app=%q, service=%q"
            $labels.job $labels.cluster $labels.namespace $labels.app $labels.service }}
            {{- range printf "bottomk(1, paxos_process_failure_age_seconds{%s, kind=%q})" $of $labels.kind | query }}
            {{ .Labels.id }} on {{ .Labels.host }}{{ end }} has ended with an error.
          description: >-
            The last lines of its log name the cause and the remedy. This alert ends an hour after
            the failure, whether or not the process runs again.

      # A command or timer has failed within ten minutes.
      # The warning lasts for ten minutes, and also shows a failure before the first scrape.
      - alert: PaxosCommandsFail
        expr: max by (job, cluster, namespace, app, service) (paxos_warning{kind="commands-fail"}) > 0
        labels: {severity: warning}
        annotations:
          summary: >-
            Commands or timers fail in the cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}.
          description: >-
            The logs of the replicas have the errors. Fix the code, or reject such commands, because
            each failure costs a restore of the state.

      # An acceptor's disk has less than 64 MiB free.
      # With less than 64 MiB, an acceptor cannot reserve another segment.
      - alert: PaxosDiskAlmostFull
        expr: >-
          min by (job, cluster, namespace, app, service, id) (
            paxos_log_free_bytes and ignoring (state) paxos_process_state{state="durable"} == 1
          ) < 64 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Node {{ $labels.id }} of the cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}
            has {{ $value | humanize1024 }}B left on its disk.
          description: Free some space, or lower `keep`. The node stops voting when its reserve is used up.

      # An exporter finds `could-found`, `filling` or `stray-value`.
      - alert: PaxosLastingWarning
        expr: max by (job, cluster, namespace, app, service, kind) (paxos_warning{kind=~"could-found|filling|stray-value"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            The cluster {{ or $labels.app $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}
            has had the warning {{ $labels.kind }} for an hour.
          description: Run `paxos status`, and follow its remedy.

  # These metrics come from the file of `paxos backup --follow --metrics`, through the node exporter.
  # Without an archiver, the rules never fire.
  - name: paxos-archive
    interval: 15s
    rules:
      # An archive is over two minutes behind, as when its archiver is dead.
      # The file of a dead archiver stays, and ages. The second half notices a file that has gone.
      - alert: PaxosArchiveStale
        expr: >-
          time() - paxos_archive_current_timestamp_seconds > 120
          or (
            time() - max_over_time(paxos_archive_current_timestamp_seconds[1d]) > 120
            unless on (job, instance) paxos_archive_current_timestamp_seconds
          )
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The archive {{ $labels.archive }} on {{ $labels.instance }} is not current."
          description: A restore would lose the newest values. Start the archiver, or read its log if it runs.

      # An archiver has had a failed write, a damaged file or a gap within an hour.
      # A new run of the archiver begins with 0, so the rule looks at the earlier runs too.
      - alert: PaxosArchiveErrors
        expr: time() - (max_over_time(paxos_archive_last_error_timestamp_seconds[1h]) > 0) < 3600
        labels: {severity: warning}
        annotations:
          summary: "The archive {{ $labels.archive }} on {{ $labels.instance }} has had a failure or a gap."
          description: Read the archiver's log, and check the archive with `paxos backup --verify`.
