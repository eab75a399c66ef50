"""Typed services: a Service's commands are methods, and its state is its attributes.

Begin with `_service`, which programs subclass, and `_adapter`, through which the library calls it. The parts
form layers, and none uses a later one when it runs:

1. `reflection` reads the program's annotations, classes and code.
2. `conversion` turns arguments, replies and events into JSON and back.
3. `state` writes and reads snapshots, and compares the states of releases.
4. The modules in this folder are the running service. `_commands` encodes a call, `_door` judges it,
   `_release` derives the shape, `_keeper` holds the state's form, and `_reads` guards queries.
5. `kit` has the checks that `paxos.testing` adds for a service.
"""
