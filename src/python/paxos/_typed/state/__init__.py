"""Writes and reads the state of a service, and compares it between releases. Begin with `_state`."""
