"""A class of 0.9.0 that derives from Queues replays alike, and rolls forward and back with leases."""

import contextlib
import json
import shutil
import signal
import subprocess
import unittest

from harness import CURRENT, HERE, RELEASES, TIMEOUT, Cluster, http_request, wait_for

FORMER, IDS = RELEASES["0.9.0"], (1, 2, 3)


class Shop(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.cluster = Cluster().__enter__()
        self.addCleanup(self.cluster.close)
        self.cluster.init(FORMER, len(IDS))
        self.start_nodes(FORMER, *IDS)

    def spawn(self, build, name, *arguments):
        command = [*self.cluster.python(build), HERE / "programs/shop.py", *arguments]
        return self.cluster.spawn(name, command, stdin=subprocess.PIPE)

    def start_nodes(self, build, *ids):
        def is_ready(id):
            self.assertTrue(nodes[id].runs(), nodes[id].err.read_text())
            with contextlib.suppress(OSError):
                return http_request(f"http://127.0.0.1:{7080 + id}", "GET /v1/ready").status == 200

        nodes = {id: self.spawn(build, id, "node", id) for id in ids}
        wait_for("the nodes are ready", lambda: all(map(is_ready, ids)))

    def roll(self, build, worker):
        for id in IDS:
            self.assertEqual(self.cluster.stop(id), [0])
            self.start_nodes(build, id)
            self.expect_progress(worker)

    def expect_progress(self, worker):
        done = worker.out.stat().st_size
        wait_for("the worker finishes a job", lambda: worker.out.stat().st_size > done or not worker.runs())
        self.assertTrue(worker.runs(), worker.err.read_text())

    def post(self, path, body, id=1):
        url, headers = f"http://127.0.0.1:{7080 + id}", {"Content-Type": "application/json"}
        return json.loads(http_request(url, f"POST /v1/{path}", json.dumps(body), headers).text)

    def look(self, id=1):
        return self.post("queries", "look", id)

    def lease(self, queue, seconds):
        self.post("commands", {"checkout": {"queue": queue}})
        return self.post(
            "commands", {"take": {"queue": queue, "lease": f"{queue}-lease", "seconds": seconds}}
        )

    def hold(self, build, queue, seconds):
        self.post("commands", {"checkout": {"queue": queue}})
        holder = self.spawn(build, queue, "hold", queue, seconds)
        holder.prints("1\n")
        return holder

    def finish(self, holder):
        holder.stdin.close()
        self.assertEqual(holder.wait(TIMEOUT), 0, holder.err.read_text())

    def test_its_snapshots_and_its_log_give_the_same_state(self):
        for queue, seconds in ("returned", 0.1), ("lost", 0.1), ("priced", 0.1), ("held", 3600):
            self.lease(queue, seconds)
        wait_for("only one lease is left", lambda: self.look()["timers"] == 1)
        expected = self.look()
        self.assertEqual(list(expected["waiting"]), ["returned", "priced"])
        for is_from_log in False, True:
            self.cluster.stop()
            for id in IDS if is_from_log else ():
                shutil.rmtree(self.cluster.path / f"data-{id}/replica")
            self.start_nodes(CURRENT, *IDS)
            self.assertEqual([self.look(id) for id in IDS], 3 * [expected])
        job = self.post("commands", {"take": {"queue": "priced", "lease": "again", "seconds": 30}})
        self.assertEqual(job["payload"], {"tax": "0.28"})
        self.assertIsNone(self.post("commands", {"finish": {"id": 4, "lease": "held-lease"}}))

    def test_it_rolls_forward_and_back_in_the_order_of_the_changelog(self):
        worker, holder = self.spawn(FORMER, "worker", "work"), self.hold(FORMER, "held", 30)
        self.hold(FORMER, "dropped", 6)
        self.cluster.stop("dropped", how=signal.SIGKILL)
        self.roll(CURRENT, worker)
        self.finish(holder)

        self.cluster.stop("worker")
        self.expect_progress(self.spawn(CURRENT, "worker", "work"))
        lost = self.hold(CURRENT, "lost", 6)
        self.cluster.stop(lost.name, "worker", how=signal.SIGKILL)

        worker, holder = self.spawn(FORMER, "worker", "work"), self.hold(FORMER, "held", 30)
        wait_for("the new leases have run out", lambda: "paxos.queues/" not in str(self.look()["jobs"]))
        self.roll(FORMER, worker)
        self.finish(holder)

        self.cluster.stop("worker")
        wait_for("no timer is left", lambda: self.look()["timers"] == 0)
        state = self.look()
        self.assertEqual([self.look(id) for id in IDS], 3 * [state])
        waiting = sorted(id for ids in state["waiting"].values() for id in ids)
        self.assertEqual(waiting, [id for id, *_ in state["jobs"]])
        self.assertEqual(state["waiting"].keys() - {"mails"}, {"dropped", "lost"})
