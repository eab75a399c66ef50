"""Tells whether a command may have changed the state before it raised.

A command that returns pays nothing for this. The answer decides only the cost, because "no" spares the undo.
So whatever these modules do not understand counts as a write.
"""
