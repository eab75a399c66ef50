"""No JSON field of a benchmark disappears."""

import unittest

import surface


class Surface(unittest.TestCase):
    def test_nothing_is_gone(self):
        gone = surface.missing("benchmarks.txt", surface.benchmarks)
        self.assertFalse(len(gone), "\n" + "\n".join(gone))
