"""Drives the page in Chromium through a failover, while a producer and a reader fail over too."""

import shutil
import unittest
from itertools import islice

from gateways import LONG, Cluster, remote, until

MARKUP = "<img src=x onerror=document.body.remove()><b>bold</b>"


@unittest.skipUnless(shutil.which("chromium"), "chromium is missing")
class Page(unittest.TestCase):
    def test_the_page_shows_a_failover_and_keeps_values_as_text(self):
        cluster = Cluster(3)
        self.addCleanup(cluster.close)
        browser = cluster.browser("127.0.0.1")
        self.addCleanup(browser.end)
        browser.attach()
        for domain in "Runtime", "Log":
            browser.ask(f"{domain}.enable")

        def content(id):
            return browser.evaluate(f"document.getElementById('{id}')?.innerText ?? ''")

        def shows(id, text):
            until(f"{id} shows {text!r}", lambda: text in content(id))

        def shows_the_leader():
            until("the page names the leader", lambda: f"node {cluster.leader()} leads" in content("summary"))

        leader = cluster.leader()
        watched = cluster.urls()[leader % 3]
        browser.ask("Page.navigate", url=watched)
        shows_the_leader()
        shows("verdict", "working, 1 more node may fail")
        gateways = remote.Remote([cluster.urls()[leader - 1], watched], timeout=LONG)
        producer, reader = gateways.producer(7), gateways.values()
        positions = producer.submit(MARKUP)
        read = [next(reader)]
        shows("values", MARKUP)
        self.assertEqual(browser.evaluate("document.querySelectorAll('#values img, #values b').length"), 0)

        cluster.kill(leader)
        positions += producer.submit("after the failover", b"\xff\0")
        read += islice(reader, 2)
        reader.close()
        self.assertEqual([value.position for value in read], positions)
        shows("values", "0xff00")
        shows("members", "not heard")
        shows("findings", "Remedy: ")
        shows("verdict", "working, no spare")
        shows("readers", "127.0.0.1:")
        shows_the_leader()
        until("one node is one finding", lambda: content("findings").count("problem: ") == 1)
        browser.evaluate("document.querySelector('code').click(); document.querySelector('summary').click()")
        before = content("findings").partition("Remedy")[0]
        until("the page has refreshed", lambda: before not in content("findings"))
        self.assertEqual(browser.evaluate("String(getSelection())"), f"paxos node {leader} paxos.conf")

        for scheme, width in ("light", 1200), ("dark", 1200), ("light", 360):
            browser.ask(
                "Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}]
            )
            size = {"width": width, "height": 1000, "deviceScaleFactor": 1, "mobile": width < 500}
            browser.ask("Emulation.setDeviceMetricsOverride", **size)
            browser.picture(cluster.path / f"{scheme}-{width}.png")
            self.assertLessEqual(browser.evaluate("document.documentElement.scrollWidth"), width)
        complaints = ("Runtime.exceptionThrown", "Log.entryAdded")
        self.assertEqual([event for event in browser.events if event["method"] in complaints], [])

        cluster.kill(leader % 3 + 1)
        shows("verdict", "no answer from the gateway")
