"""The changelog names each JSON field that is gone from the benchmarks."""

import unittest

import names


class Names(unittest.TestCase):
    def test_benchmarks(self):
        self.assertEqual(names.unannounced("benchmarks"), [])
