"""The implementation of scripts/versus.sh, which compares two commits. README.md has the method."""
