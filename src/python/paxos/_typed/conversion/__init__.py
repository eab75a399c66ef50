"""Converts arguments, replies and events to JSON and back. Begin with `_messages`."""
