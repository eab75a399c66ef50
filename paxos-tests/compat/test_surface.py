"""No flag, setting, default, exit status, JSON field, metric, route or C symbol of a release disappears."""

import subprocess
import unittest

import gateway_surface
import surface
from harness import CURRENT


class Surface(unittest.TestCase):
    def test_nothing_is_gone(self):
        gone = surface.missing("surface.txt", surface.everything)
        self.assertFalse(len(gone), "\n" + "\n".join(gone))

    def test_the_gateway_answers_as_before(self):
        gone = surface.missing("gateway.txt", gateway_surface.values)
        self.assertFalse(len(gone), "\n" + "\n".join(gone))

    def test_programs_keep_their_names(self):
        for name in ("paxos", "wire"):
            program = CURRENT / name
            self.assertRegex(subprocess.check_output([program, "--version"], text=True), rf"^{name} \d")
