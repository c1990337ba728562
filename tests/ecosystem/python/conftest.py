"""In the tests of the Python package, `cell` is a connection."""

from python_fixtures import *  # noqa: F401, F403
