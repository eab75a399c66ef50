"""No flag, setting, default, exit status, JSON field, metric or C symbol of a release disappears."""

import unittest

import surface


class Surface(unittest.TestCase):
    def test_nothing_is_gone(self):
        gone = surface.missing("surface.txt", surface.everything)
        self.assertFalse(len(gone), "\n" + "\n".join(gone))
