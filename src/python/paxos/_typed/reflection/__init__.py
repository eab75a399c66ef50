"""Reads the annotations, the classes and the code of a program."""
