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
from urllib.parse import urlencode

from cluster import ROOT, Cluster, request, until

SHIPPED = ROOT / "docs/operate"
RULES = (SHIPPED / "alerts.yml").read_text()
DASHBOARD = json.loads((SHIPPED / "grafana-dashboard.json").read_text())
PANELS = {panel["title"]: panel for panel in DASHBOARD["panels"]}
EXPORTER, PROMETHEUS = 9464, 9090


def expression(target, job="paxos"):
    """Fills in the variables as Grafana does for the default time range.

    Its rate interval is four times the query's least step, or else four times 15 s.
    """
    defaults = {f"${one['name']}": one["current"].get("value") for one in DASHBOARD["templating"]["list"]}
    count, unit = re.fullmatch(r"(\d+)([sm])", defaults.get(target.get("interval"), "15s")).groups()
    return target["expr"].replace("$__rate_interval", f"{4 * int(count)}{unit}").replace("$job", job)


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


def expect_panel(title, minute, *samples):
    return expect(expression(PANELS[title]["targets"][0]), minute, *samples)


@unittest.skipUnless(shutil.which("promtool"), "promtool is missing")
class Rules(unittest.TestCase):
    MONITORED = series("paxos_healthy", "1x80", "other")
    THREE_NODES = series("paxos_acceptors_configured", "3x80")

    def check(self, inputs, *expectations):
        """The series have one sample a minute."""
        test = {"interval": "1m", "input_series": inputs, "promql_expr_test": expectations}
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
            ("PaxosUnmonitored", 1.5, "up", {}, 1, 0),
            ("PaxosProblem", 1.5, "paxos_healthy", {}, 1, 0),
            ("PaxosNoSpare", 10, "paxos_failure_tolerance", {}, 1, 0),
            ("PaxosLastingWarning", 60, "paxos_warning", {"kind": "filling"}, 0, 1),
        ]
        self.assertCountEqual({case[0] for case in cases}, re.findall(r"alert: (\w+)", RULES))
        for alert, delay, name, labels, good, bad in cases:
            with self.subTest(alert):
                fault = series(name, f"{good} {bad}x69 {good}", **labels)
                firing = f'count(ALERTS{{alertname="{alert}", alertstate="firing"}})'
                self.check(
                    [self.MONITORED, self.THREE_NODES, fault],
                    expect(firing, 0.75 + delay),
                    expect(firing, 1 + delay, ("{}", 1)),
                    expect_alerts(71),
                )

    def test_one_scrape_during_an_election_wakes_nobody(self):
        tolerance = series("paxos_failure_tolerance", "1 -1 1 1")
        problem = series("paxos_healthy", "1 0 1 1")
        never = expect('count_over_time(ALERTS{alertstate="firing"}[5m])', 3)
        self.check([self.MONITORED, tolerance, problem], never)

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


def wait(what, condition):
    until(what, condition, seconds=300, pause=1)


@unittest.skipUnless(shutil.which("prometheus"), "prometheus is missing")
class Failover(unittest.TestCase):
    def setUp(self):
        cluster = self.cluster = Cluster(3, "heartbeat 250ms\nsuspect 2s", status="1s")
        self.addCleanup(cluster.close)
        (cluster.path / "values").write_text("value\n" * 5000)
        cluster.spawn("client", "sh", "-c", 'exec "$0" client 7 paxos.conf --rate 2 <values', cluster.program)
        cluster.spawn("exporter", cluster.program, "exporter", "paxos.conf")
        wait("node 1 leads", lambda: cluster.leader() == 1)
        for line in b'\npaxos_processes{role="client"} 1\n', b"\npaxos_healthy 1\n":
            wait(f"the exporter says {line}", lambda line=line: answers(EXPORTER, "/metrics", line))

        # A gateway serves the same metrics, and many users scrape it in another job.
        gateway = {"job_name": "gateways", "static_configs": [{"targets": [f"127.0.0.1:{cluster.port(3)}"]}]}
        shipped = (SHIPPED / "prometheus.yml").read_text()
        (cluster.path / "prometheus.yml").write_text(f"{shipped}  - {json.dumps(gateway)}\n")
        shutil.copy(SHIPPED / "alerts.yml", cluster.path)
        options = ["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]
        cluster.spawn("prometheus", "prometheus", *options, f"--web.listen-address=127.0.0.1:{PROMETHEUS}")
        wait("Prometheus is ready", lambda: answers(PROMETHEUS, "/-/ready", b"Ready"))

    def check_names_in_rules(self):
        page = request(EXPORTER, "/metrics").body.decode()
        for name in re.findall(r"paxos_\w+", RULES):
            self.assertIn(f"# TYPE {name} ", page)
        for name, kinds in re.findall(r'(paxos_\w+)\{kind=~?"(.*?)"', RULES):
            for kind in kinds.split("|"):
                self.assertRegex(page, rf'(?m)^{name}\{{.*kind="{kind}"')

    def check_panels(self):
        for title, panel in PANELS.items():
            for target in panel["targets"]:
                drawn = draw(target)
                self.assertTrue(drawn, f"{title} is empty")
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
        self.check_panels()

        self.cluster.kill(2)
        wait("both jobs have a rate", lambda: shown("Values decided", job="gateways"))
        now, panel = time.time(), expression(PANELS["Values decided"]["targets"][0])
        counted = 'sum(rate(paxos_decided_values_total{job="paxos"}[4m]))'
        self.assertEqual(*(ask("query", query=query, time=now)["result"] for query in (panel, counted)))
        self.assertGreater(shown("Values decided")[0], 0)

        wait("the outage is reported", lambda: "PaxosDown" in firing())
        self.assertCountEqual(firing(), ["PaxosDown", "PaxosProblem"])
        self.assertRegex(firing()["PaxosProblem"], "^The cluster paxos has problems:.* no-majority")
        self.assertEqual((shown("Nodes that may fail"), shown("Leader")), ([-1], []))

        for id in 1, 2:
            self.cluster.start(id)
        wait("the alerts clear", lambda: shown("Healthy") == [1] and not firing())
        self.assertEqual((shown("Nodes that may fail"), len(shown("Leader"))), ([1], 1))
