"""Keeps the user's settings out of the tests, and seeds the same from run to run."""

import os
import secrets

IS_LONG = bool(os.environ.get("HOLDFAST_LONG"))
# With this one, torture has 16 kinds of faults in a minute, and its clocks keep within their bound.
# Beyond that bound it would check only fencing.
FIXED_SEED = 7
PROXIES = {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}
FOR_TESTS = {"HOLDFAST_BUILD", "HOLDFAST_JOBS", "HOLDFAST_LONG", "HOLDFAST_SEED",
             "HOLDFAST_SHARED_DIR", "HOLDFAST_SOAK_MINUTES"}


def make_plain() -> None:
    """Programs then speak English, dial directly, and know nothing of the user's own cell."""
    ours = {name for name in os.environ if name.startswith(("HOLDFAST_", "HOLDFASTD_"))}
    for name in "LANGUAGE", *PROXIES, *(ours - FOR_TESTS):
        os.environ.pop(name, None)
    os.environ.update(LC_ALL="C.UTF-8", LANG="C.UTF-8")


def seed() -> int:
    """HOLDFAST_SEED. Without it, only ./dev test --long searches with a fresh one."""
    return int(os.environ.get("HOLDFAST_SEED", secrets.randbits(32) if IS_LONG else FIXED_SEED))
