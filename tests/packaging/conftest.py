"""Lets these tests use the helpers of tests/cluster."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))

import guardian  # noqa: E402

guardian.start_tests()
