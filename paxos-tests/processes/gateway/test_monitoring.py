"""The shipped Prometheus configuration, alert rules and dashboard work at one scrape a minute.

`Rules` gives promtool made-up series, which covers long delays and rare faults at once. `Failover`
runs a real Prometheus, and mostly waits for its five scrapes.
"""

import json
import re
import shutil
import subprocess
import tempfile
import time
import unittest
from pathlib import Path
from string import Template
from urllib.parse import urlencode

from cluster import Waiter
from gateways import ROOT, Cluster, request, until

SHIPPED = ROOT / "docs/operate"
RULES = (SHIPPED / "alerts.yml").read_text()
DASHBOARD = json.loads((SHIPPED / "grafana-dashboard.json").read_text())
PANELS = {panel["title"]: panel for top in DASHBOARD["panels"] for panel in top.get("panels", [top])}
EXPORTER, PROMETHEUS = 9464, 9090


def expression(target, job="paxos", namespace="", app=""):
    """Fills in the variables as Grafana does for the default time range.

    Its rate interval is four times the query's least step, or else four times 15 s.
    """
    defaults = {f"${one['name']}": one["current"].get("value") for one in DASHBOARD["templating"]["list"]}
    count, unit = re.fullmatch(r"(\d+)([sm])", defaults.get(target.get("interval"), "15s")).groups()
    rate_interval = f"{4 * int(count)}{unit}"
    return Template(target["expr"]).substitute(
        __rate_interval=rate_interval, job=job, namespace=namespace, app=app
    )


def series(name, values, instance="a", job="paxos", **labels):
    pairs = ",".join(f'{key}="{text}"' for key, text in dict(labels, job=job, instance=instance).items())
    return {"series": f"{name}{{{pairs}}}", "values": values}


def expect(query, minute, *samples):
    """Each sample is a pair of labels and a value."""
    expected = [{"labels": labels, "value": value} for labels, value in samples]
    return {"expr": query, "eval_time": f"{round(minute * 60)}s", "exp_samples": expected}


def expect_alerts(minute, *names):
    query = 'count by (alertname) (ALERTS{alertstate="firing"})'
    return expect(query, minute, *((f'{{alertname="{name}"}}', 1) for name in names))


def expect_no_alert_until(minute):
    return expect(f'count_over_time(ALERTS{{alertstate="firing"}}[{minute}m])', minute)


def expect_panel(title, minute, *samples, **variables):
    return expect(expression(PANELS[title]["targets"][0], **variables), minute, *samples)


def annotated(namespace, release):
    """The labels that a target gets from the chart's annotation, in the usual shared job."""
    labels = {"namespace": namespace, "app": release, "service": f"{release}-metrics"}
    return {"job": "kubernetes-service-endpoints", "instance": f"{namespace}-{release}", **labels}


def operated(namespace, release):
    """The labels that the Prometheus operator gives a target."""
    name = f"{release}-metrics"
    return {"job": name, "instance": f"{namespace}-{release}", "namespace": namespace, "service": name}


@unittest.skipUnless(shutil.which("promtool"), "promtool is missing")
class Rules(unittest.TestCase):
    MONITORED = series("paxos_healthy", "1x80", "other")
    THREE_NODES = series("paxos_acceptors_configured", "3x80")

    def check(self, inputs, *expectations, alerts=()):
        """The series have one sample a minute."""
        test = {"interval": "1m", "input_series": inputs, "promql_expr_test": expectations}
        test["alert_rule_test"] = alerts
        suite = {"rule_files": [str(SHIPPED / "alerts.yml")], "evaluation_interval": "15s", "tests": [test]}
        with tempfile.TemporaryDirectory() as directory:
            file = Path(directory) / "test.yml"
            file.write_text(json.dumps(suite))
            done = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_each_alert_fires_after_its_delay_and_clears(self):
        # Each row has the delay in minutes, and a series with its good and its bad value.
        cases = [
            ("PaxosDown", 1.5, "paxos_failure_tolerance", {}, 1, -1),
            ("PaxosServiceDown", 1.5, "paxos_service_failure_tolerance", {"service": "locks"}, 1, -1),
            ("PaxosNoReplica", 1.5, "paxos_problem", {"kind": "no-replica"}, 0, 1),
            ("PaxosDataAtRisk", 0, "paxos_problem", {"kind": "learners-differ"}, 0, 1),
            ("PaxosDataAtRisk", 0, "paxos_problem", {"kind": "replicas-differ"}, 0, 1),
            ("PaxosDataAtRisk", 0, "paxos_problem", {"kind": "logs-differ"}, 0, 1),
            ("PaxosUnmonitored", 1.5, "up", {}, 1, 0),
            ("PaxosProblem", 1.5, "paxos_healthy", {}, 1, 0),
            ("PaxosNoSpare", 10, "paxos_failure_tolerance", {}, 1, 0),
            ("PaxosLastingWarning", 60, "paxos_warning", {"kind": "filling"}, 0, 1),
            ("PaxosCommandsFail", 0, "paxos_warning", {"kind": "commands-fail"}, 0, 1),
            ("PaxosDiskAlmostFull", 5, "paxos_log_free_bytes", {"id": 1}, 1 << 30, 1 << 20),
        ]
        durable = series("paxos_process_state", "1x80", id=1, state="durable")
        for alert, delay, name, labels, good, bad in cases:
            with self.subTest(alert):
                fault = series(name, f"{good} {bad}x69 {good}", **labels)
                firing = f'count(ALERTS{{alertname="{alert}", alertstate="firing"}})'
                self.check(
                    [self.MONITORED, self.THREE_NODES, durable, fault],
                    expect(firing, 0.75 + delay),
                    expect(firing, 1 + delay, ("{}", 1)),
                    expect_alerts(71),
                )

    def test_every_alert_has_a_test_and_an_explanation(self):
        for alert in re.findall(r"alert: (\w+)", RULES):
            self.assertIn(f'"{alert}"', Path(__file__).read_text())
            self.assertRegex(RULES, rf"# .*\n +- alert: {alert}\n")

    def test_an_outage_that_comes_and_goes_pages_until_soon_after_its_end(self):
        flapping = series("paxos_unavailable_seconds_total", "0x10 20+20x19 400x10")
        paging = [expect_alerts(minute, "PaxosUnavailable") for minute in (16, 30)]
        self.check([self.MONITORED, flapping], expect_no_alert_until(13), *paging, expect_alerts(34))

    def test_an_outage_pages_although_the_exporter_that_missed_it_is_dead(self):
        name = "paxos_unavailable_seconds_total"
        inputs = [self.MONITORED, series(name, "0x10 60+60x5"), series(name, "0x10 stale", "dead")]
        self.check(inputs, expect_alerts(12.5, "PaxosUnavailable"))

    def test_an_outage_shows_although_a_target_that_missed_it_is_back(self):
        name, start = "paxos_unavailable_seconds_total", "paxos_exporter_start_time_seconds"
        returned = [series(name, "0x20 stale _ 0x9", "node"), series(start, "0x20 stale _ 1370x9", "node")]
        replaced = [series(name, "_x23 0x9", "pod"), series(start, "_x23 1370x9", "pod")]
        for witness_start in "0x32", "_x18 1070x14":  # In the second case every target is young.
            witness = [self.MONITORED, series(name, "0x20 60 120 150x9"), series(start, witness_start)]
            for other in returned, replaced:
                self.check(witness + other, expect_alerts(24.5, "PaxosUnavailable"), expect_alerts(28))
            share = expression(PANELS["Time without service"]["targets"][0])
            self.check(witness + returned, expect(f"({share}) > bool 0.5", 23.5, ("{}", 1)))

    def test_failovers_restarts_and_a_cut_off_exporter_add_up_to_no_alert(self):
        name = "paxos_unavailable_seconds_total"
        inputs = [self.MONITORED, series(name, "0 6x3 12x3 60x20 _ 0x10"), series(name, "0+60x24", "cut")]
        inputs += [series("paxos_elections_total", "0 1 2 3 4 5 6x20 _ 0x10")]
        inputs += [series("paxos_process_failures_total", "0x26 _ 0x10", kind="learner")]
        self.check(inputs, expect_no_alert_until(40))

    def test_a_service_in_a_crash_loop_pages_but_not_one_that_is_deployed_three_times(self):
        name = "paxos_service_failure_tolerance"
        looping = series(name, "0x5 " + "-1 0 " * 10 + "0x15", service="orders")
        self.check([self.MONITORED, looping], expect_alerts(16, "PaxosServiceUnstable"), expect_alerts(35))
        deployed = series(name, "0x5 " + "-1 0 0 " * 3 + "0x15", service="orders")
        self.check([self.MONITORED, deployed], expect_no_alert_until(30))

    def test_elections_warn_while_they_go_on(self):
        elections = series("paxos_elections_total", "0x30 1+1x19 20x20")
        warning = [expect_alerts(minute, "PaxosFrequentElections") for minute in (41, 55)]
        self.check([self.MONITORED, elections], expect_no_alert_until(37), *warning, expect_alerts(61))

    def test_a_few_elections_right_after_the_first_scrape_are_no_warning(self):
        self.check([self.MONITORED, series("paxos_elections_total", "0 6x15")], expect_no_alert_until(15))

    def test_a_failure_warns_for_an_hour_even_across_a_restart_of_the_exporter(self):
        failures = series("paxos_process_failures_total", "0 0 1x9 0x68", kind="learner")
        self.check(
            [self.MONITORED, failures],
            *(expect_alerts(minute, "PaxosProcessFailed") for minute in (2, 60)),
            expect_panel("Healthy", 60, ("{}", 0)),
            expect_alerts(63),
            expect_panel("Healthy", 63, ("{}", 1)),
        )

    def test_an_archive_warns_when_it_stands_still_vanishes_or_has_errors(self):
        def archive(name, values, path="archive"):
            return series(f"paxos_archive_{name}", values, job="node", archive=path)

        current = "current_timestamp_seconds"
        for end in "600x30", "stale":
            stopped = [self.MONITORED, archive(current, f"0+60x10 {end}")]
            self.check(stopped, expect_no_alert_until(14), expect_alerts(40, "PaxosArchiveStale"))
        moved = [archive(current, "0+60x10 stale"), archive(current, "_x11 660+60x30", "next")]
        self.check([self.MONITORED, *moved], expect_no_alert_until(40))
        # The archiver restarts without an error in minute 20, and with one in minute 80.
        errors = [archive("last_error_timestamp_seconds", "0x4 290x14 0x59 4790x69")]
        errors += [series("paxos_healthy", "1x150")]
        warning = [expect_alerts(minute, "PaxosArchiveErrors") for minute in (5, 60, 80)]
        self.check(errors, expect_no_alert_until(4), *warning, expect_alerts(66), expect_alerts(141))

    def test_on_kubernetes_no_healthy_release_hides_another(self):
        for labels in annotated, operated:
            for other in labels("staging", "shop"), labels("production", "bank"):
                with self.subTest(other):
                    own = labels("production", "shop")
                    inputs = [series("paxos_healthy", "1x99", **other), series("up", "1x99", **other)]
                    inputs += [series("paxos_failure_tolerance", "1x99", **other)]
                    inputs += [series("paxos_failure_tolerance", "-1x5 stale", **own)]
                    inputs += [series("paxos_healthy", "1x5 stale", **own)]
                    inputs += [series("up", "1x5 0x74 stale", **own)]
                    inputs += [series("up", "0x99", **dict(own, app="unrelated", service="unrelated"))]
                    chosen = {key: own.get(key, "") for key in ("job", "namespace", "app")}
                    self.check(
                        inputs,
                        expect_alerts(5, "PaxosDown"),
                        expect_panel("Nodes that may fail", 5, ("{}", -1), **chosen),
                        *(expect_alerts(minute, "PaxosUnmonitored") for minute in (8, 80)),
                        expect_alerts(95, "PaxosExporterGone"),
                    )

    def test_on_kubernetes_no_healthy_service_hides_another(self):
        for labels, key in (annotated, "service"), (operated, "exported_service"):
            own = labels("production", "shop")
            inputs = [series("paxos_healthy", "1x5", **own), series("up", "1x5", **own)]
            for service, values in ("orders", "-1x5"), ("stock", "1x5"):
                inputs += [series("paxos_service_failure_tolerance", values, **{**own, key: service})]
            chosen = {key: own.get(key, "") for key in ("job", "namespace", "app")}
            unhealthy = expect_panel("Healthy", 5, ("{}", 0), **chosen)
            self.check(inputs, expect_alerts(5, "PaxosServiceDown"), unhealthy)

    def test_a_summary_names_the_failed_process_of_its_own_cluster(self):
        own, other = annotated("production", "shop"), annotated("staging", "shop")
        inputs = [self.MONITORED, series("paxos_process_failures_total", "0 1 1", kind="learner", **own)]
        for labels, id, age in (own, 9, "60x2"), (other, 5, "1x2"):
            name = "paxos_process_failure_age_seconds"
            inputs += [series(name, age, kind="learner", id=id, host="db4", **labels)]
        annotations = {
            "summary": "In the cluster shop in production, the learner 9 on db4 has ended with an error.",
            "description": "The last lines of its log name the cause and the remedy. This alert ends an hour "
            "after the failure, whether or not the process runs again.",
        }
        del own["instance"]
        alert = {"exp_labels": dict(own, kind="learner", severity="warning"), "exp_annotations": annotations}
        expected = {"eval_time": "2m", "alertname": "PaxosProcessFailed", "exp_alerts": [alert]}
        self.check(inputs, alerts=[expected])

    def test_the_longest_sync_is_found_as_prometheus_2_and_3_spell_it(self):
        longest = expression(PANELS["Writes to the log, time until durable"]["targets"][2])
        for quantile in "1", "1.0":
            syncs = series("paxos_log_sync_duration_seconds", "2", quantile=quantile)
            self.check([syncs], expect(longest, 0, ("{}", 2)))

    def test_one_scrape_during_an_election_wakes_nobody(self):
        tolerance = series("paxos_failure_tolerance", "1 -1 1 1")
        problem = series("paxos_healthy", "1 0 1 1")
        self.check([self.MONITORED, tolerance, problem], expect_no_alert_until(3))

    def test_an_exporter_that_is_cut_off_or_dead_wakes_nobody(self):
        inputs = [self.MONITORED, series("paxos_failure_tolerance", "1x5"), series("up", "1x5")]
        inputs += [series("paxos_failure_tolerance", "-1x5", "cut"), series("up", "0x5", "dead")]
        self.check(inputs, expect_alerts(5), expect_panel("Nodes that may fail", 5, ("{}", 1)))

    def test_a_healthy_cluster_does_not_hide_another(self):
        inputs = [self.MONITORED, series("paxos_failure_tolerance", "1x5"), series("up", "1x5")]
        inputs += [series("paxos_failure_tolerance", "-1x5", job="paxos-2")]
        inputs += [series("up", "0x5", job="paxos-3")]
        self.check(inputs, expect_alerts(5, "PaxosDown", "PaxosUnmonitored"))

    def test_a_lone_node_needs_no_spare(self):
        lone = [series("paxos_failure_tolerance", "0x20"), series("paxos_acceptors_configured", "1x20")]
        self.check([self.MONITORED, *lone], expect_alerts(20))

    def test_nothing_looks_healthy_without_an_exporter(self):
        gone = [series("paxos_healthy", "1 1 stale")]
        self.check(gone, expect_panel("Healthy", 2), expect_alerts(4, "PaxosUnmonitored"))

    def test_two_exporters_count_each_value_once_and_name_one_leader(self):
        client = {"role": "client", "id": 7, "host": "h"}
        inputs = [series("paxos_decided_values_total", "0+6000x10", one, **client) for one in "ab"]
        # Only the second exporter has been scraped since the failover.
        for exporter, id, leads in ("a", 1, 1), ("a", 2, 0), ("b", 2, 1):
            inputs += [series("paxos_process_state", f"{leads}x10", exporter, id=id, state="leading")]
        self.check(
            inputs,
            expect_panel("Values decided", 10, ("{}", 100)),
            expect_panel("Leader", 10, ('{id="1"}', 1)),
        )

    def test_a_tile_without_data_has_a_text_and_is_red_only_if_that_is_a_fault(self):
        """Grafana gives such a tile the colour of a mapping of null, or else that of its lowest threshold."""
        red = set()
        for title, panel in PANELS.items():
            if panel["type"] == "stat":
                field = panel["fieldConfig"]["defaults"]
                mapped = [
                    one["options"]["result"] for one in field.get("mappings", []) if one["type"] == "special"
                ]
                if [*mapped, *field["thresholds"]["steps"]][0]["color"] == "red":
                    red.add(title)
                self.assertTrue(field["noValue"] and panel["options"]["textMode"] != "name", title)
        self.assertEqual(red, {"Healthy", "Nodes that may fail", "Leader"})

    def test_only_graphs_look_into_the_past(self):
        for title, panel in PANELS.items():
            for target in panel["targets"]:
                self.assertEqual(target.get("instant", False), panel["type"] != "timeseries", title)


def ask(path, **parameters):
    response = request(PROMETHEUS, f"/api/v1/{path}?{urlencode(parameters)}")
    assert response.status == 200, response.body
    return response.json()["data"]


def draw(target, job="paxos"):
    """The labels and the last value of each series that Grafana gets for a query."""
    query, now = expression(target, job), time.time()
    if target.get("instant"):
        found = ask("query", query=query)["result"]
    else:
        found = ask("query_range", query=query, start=now - 1800, end=now, step=60)["result"]
    return [(one["metric"], float((one.get("value") or one["values"][-1])[1])) for one in found]


def shown(title, label=None, job="paxos"):
    """The figures in a panel, or one of their labels."""
    return [labels[label] if label else value for labels, value in draw(PANELS[title]["targets"][0], job)]


def firing():
    """The name and the summary of each alert that fires for the shipped job, or for no job."""
    return {
        alert["labels"]["alertname"]: alert["annotations"]["summary"]
        for alert in ask("alerts")["alerts"]
        if alert["state"] == "firing" and alert["labels"].get("job") != "gateways"
    }


def answers(port, path, text):
    try:
        response = request(port, path)
    except OSError:
        return False
    return response.status == 200 and text in response.body


wait = Waiter(timeout=300, pause=1)


def start_prometheus(cluster, configuration):
    (cluster.path / "prometheus.yml").write_text(configuration)
    shutil.copy(SHIPPED / "alerts.yml", cluster.path)
    options = ["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]
    cluster.spawn("prometheus", ["prometheus", *options, f"--web.listen-address=127.0.0.1:{PROMETHEUS}"])
    wait("Prometheus is ready", lambda: answers(PROMETHEUS, "/-/ready", b"Ready"))


@unittest.skipUnless(shutil.which("prometheus"), "prometheus is missing")
class Failover(unittest.TestCase):
    def setUp(self):
        cluster = self.cluster = Cluster(3, "heartbeat 250ms\nsuspect 2s", status="1s")
        self.addCleanup(cluster.close)
        (cluster.path / "values").write_text("value\n" * 5000)
        client = 'exec "$0" client 7 paxos.conf --rate 2 <values'
        cluster.spawn("client", ["sh", "-c", client, cluster.program])
        options = ["--follow", "--metrics", "archive.prom"]
        cluster.spawn("archiver", [cluster.program, "backup", "paxos.conf", "archive", *options])
        cluster.spawn("exporter", [cluster.program, "exporter", "paxos.conf"])
        wait("node 1 leads", lambda: cluster.leader() == 1)
        for line in b'\npaxos_processes{role="client"} 1\n', b"\npaxos_healthy 1\n":
            wait(f"the exporter says {line}", lambda line=line: answers(EXPORTER, "/metrics", line))

        # A gateway serves the same metrics, and many users scrape it in another job.
        gateway = {"job_name": "gateways", "static_configs": [{"targets": [f"127.0.0.1:{cluster.port(3)}"]}]}
        shipped = (SHIPPED / "prometheus.yml").read_text()
        start_prometheus(cluster, f"{shipped}  - {json.dumps(gateway)}\n")

    def archive_metrics(self):
        file = self.cluster.path / "archive.prom"
        return file.exists() and file.read_text()

    def check_names_in_rules(self):
        page = request(self.cluster.port(3), "/metrics").body.decode()
        page += until("the archiver writes its metrics", self.archive_metrics)
        for name in re.findall(r"paxos_\w+", RULES + json.dumps(DASHBOARD)):
            self.assertIn(f"# TYPE {re.sub('_(bucket|sum|count)$', '', name)} ", page)
        for name, kinds in re.findall(r'(paxos_\w+)\{kind=~?"(.*?)"', RULES):
            for kind in kinds.split("|"):
                self.assertRegex(page, rf'(?m)^{name}\{{.*kind="{kind}"')

    def check_panels(self):
        for title, panel in PANELS.items():
            for target in panel["targets"]:
                drawn = draw(target, "gateways" if "paxos_gateway_" in target["expr"] else "paxos")
                # This cluster has no service and no node exporter, and may have no alert or warning.
                is_optional = re.search("paxos_(archive|replica|service|warning)|ALERTS", target["expr"])
                self.assertTrue(drawn or is_optional, f"{title} is empty")
                for labels, _ in drawn:
                    self.assertLessEqual(set(re.findall(r"{{(\w+)}}", target["legendFormat"])), set(labels))

    def test_panels_and_alerts_follow_a_failover_an_outage_and_the_recovery(self):
        self.check_names_in_rules()
        wait("all is well", lambda: shown("Healthy") == [1] and shown("Leader", "id") == ["1"])
        self.assertEqual({one["scrapeInterval"] for one in ask("targets")["activeTargets"]}, {"1m"})
        self.assertEqual((shown("Nodes that may fail"), shown("Problems")), ([1], []))
        wait("no alert fires", lambda: not firing())

        self.cluster.kill(1)
        wait("the failover shows", lambda: "2" in shown("Leader", "id"))
        self.assertEqual(shown("Leader", "id"), ["2"])
        self.assertEqual((shown("Nodes that may fail"), shown("Healthy")), ([0], [0]))
        self.assertIn("acceptor-missing", shown("Problems", "kind"))
        wait("both jobs have a rate", lambda: shown("Values decided", job="gateways"))
        self.check_panels()
        self.assertGreater(shown("Elections in 30 minutes")[0], 0)

        self.cluster.kill(2)
        now, panel = time.time(), expression(PANELS["Values decided"]["targets"][0])
        counted = 'sum(rate(paxos_decided_values_total{job="paxos"}[4m]))'
        self.assertEqual(*(ask("query", query=query, time=now)["result"] for query in (panel, counted)))
        self.assertGreater(shown("Values decided")[0], 0)

        wait("the outage is reported", lambda: {"PaxosDown", "PaxosUnavailable"} <= set(firing()))
        self.assertCountEqual(firing(), ["PaxosDown", "PaxosUnavailable", "PaxosProblem"])
        self.assertRegex(firing()["PaxosProblem"], "^The cluster paxos has problems:.* no-majority")
        self.assertEqual((shown("Nodes that may fail"), shown("Leader")), ([-1], []))

        for id in 1, 2:
            self.cluster.start(id)
        wait("the alerts clear", lambda: shown("Healthy") == [1] and set(firing()) <= {"PaxosUnavailable"})
        self.assertEqual((shown("Nodes that may fail"), len(shown("Leader"))), ([1], 1))


@unittest.skipUnless(shutil.which("prometheus"), "prometheus is missing")
class Tokens(unittest.TestCase):
    def test_the_commented_lines_let_one_job_scrape_a_guarded_gateway_and_an_exporter(self):
        cluster, token = Cluster(1), "r" * 16
        self.addCleanup(cluster.close)
        (cluster.path / "tokens").write_text(f"read {token}\n")
        (cluster.path / "read-token").write_text(f"{token}\n")
        port = cluster.gateway(2, "--tokens=tokens")
        cluster.spawn("exporter", [cluster.program, "exporter", "paxos.conf"])
        text = (SHIPPED / "prometheus.yml").read_text().replace("15s", "1s")
        text = re.sub(r"# (global|  scrape_interval|authorization|  credentials_file)", r"\1", text)
        text = text.replace('["127.0.0.1:9464"]', f'["127.0.0.1:9464", "127.0.0.1:{port}"]')
        start_prometheus(cluster, text)
        wait("both are scraped", lambda: len(ask("query", query="paxos_healthy")["result"]) == 2)
