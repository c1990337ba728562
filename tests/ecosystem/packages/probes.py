"""Builds the probe of each of the six clients. A probe tries many settings in one process.

Each trial has six arguments: LOCK PATIENCE_MS ENDPOINTS CACERT CERT KEY. An empty one is left to
the environment. The probe connects, takes the lock, and prints one line: `ok`, or `refused` (by
connect) or `failed` (later), with all that the error shows.
"""

import sys

from cell import binary
from installed import DRIVERS, beside

NATIVE = ("lockctl", "cpp", "python")
PACKAGES = ("go", "node", "java")
OK, REFUSED, FAILED = "ok", "refused", "failed"


def native(client):
    """Returns the probe's command, as of_package() does."""
    bindings = binary("bindings/cli/lockctl").parents[1]
    if client == "lockctl":
        return ["sh", DRIVERS / "probe.sh", bindings / "cli/lockctl"]
    if client == "python":
        return ["env", f"PYTHONPATH={bindings}/python", sys.executable, "-B", DRIVERS / "probe.py"]
    return [binary("tests/ecosystem/probe")]


def of_package(language, driver):
    """It is built beside the driver, whose command is given."""
    source = {"go": "probe.go", "node": "probe.mjs", "java": "Probe.java"}[language]
    return beside(driver, DRIVERS / source)
