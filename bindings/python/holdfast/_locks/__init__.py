"""Cells, sessions, locks, grants, elections and fences. It uses _runtime and _recipes."""
