"""The changelog names whatever is gone of the previous release's public names."""

import subprocess
import unittest

import names
from harness import CURRENT


class Names(unittest.TestCase):
    def check(self, section):
        gone = names.unannounced(section)
        self.assertFalse(len(gone), "\n".join(["Restore these, or name them in the changelog:", *gone]))

    def test_commands_settings_metrics_and_c(self):
        self.check("commands")

    def test_python(self):
        self.check("python")

    def test_rust(self):
        self.check("rust")

    def test_the_gateway(self):
        self.check("gateway")

    def test_the_gateways_of_typed_services(self):
        self.check("calls")

    def test_programs_keep_their_names(self):
        for name in ("paxos", "wire"):
            program = CURRENT / name
            self.assertRegex(subprocess.check_output([program, "--version"], text=True), rf"^{name} \d")

    def test_a_fact_may_go_only_with_its_name(self):
        present = {"json status .level", "default keep all", "flag paxos node --data", "Client.close"}
        for fact, news in {
            "json status .findings[].code": "The field `code` is gone.",
            "flag paxos node --http": "Leave out `--http`.",
            "default keep 1GiB": "Write `keep 1GiB`.",
            "metric paxos_note code=drops": "`paxos_note` is gone.",
            "Client.close takes timeout, by default None": "`Client.close()` waits.",
            "node GET /v1/values?limit=1: .client is number": "`client` is text.",
        }.items():
            self.assertEqual(names.unnamed({fact, *present}, present, news), [])
            for other in news.replace("`", ""), "`paxos status` and `paxos node` are quicker.":
                self.assertEqual(names.unnamed({fact, *present}, present, other), [fact])
