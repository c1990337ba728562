"""Every difference that the previous release's tests may see in this build, with its reason.

An entry edits only the lines that see the difference, so the rest of each case still runs. A change
that breaks a working program doesn't belong here: repair the product. A release empties the list.
"""

from typing import NamedTuple


class Edit(NamedTuple):
    file: str  # below that release's folder `tests`
    was: str   # must occur exactly once
    now: str


DIFFERENCES: dict[str, list[Edit]] = {
    # -- corrected wrong results -------------------------------------------------------------------
    "A thread or task waited for its own suspended generator. It is one holder, as in 0.2.0.": [
        Edit("python/doubt_test.py", '(leave_it(), again(get)) == ("waits", "enters")',
             'leave_it() in CERTAIN.values() and again(get) == "enters"'),
        Edit("python/doubt_test.py", "assert not lock.try_acquire()", "assert lock.try_acquire()"),
        Edit("python/doubt_test.py", "assert not await lock", "assert await lock")],
    "A host without a port was refused as an endpoint. It has port 7420, as in the packages.": [
        Edit("cluster/lockctl_usage_test.py", '''"here", "ls"], "'here'"''',
             '''"7420", "ls"], "'7420'"'''),
        Edit("cluster/lockctl_usage_test.py", 'ENDPOINTS": "here"', 'ENDPOINTS": "here:"'),
        Edit("cluster/lockctl_usage_test.py", """"'here'" in done""", """"'here:'" in done"""),
        Edit("cluster/one_node_test.py", '"no-port"', '"no:port"'),
        Edit("python/session_test.py", '"nonsense", "host', '"7420", "host')],
    "An empty small disk was said to fill up.": [
        Edit("cluster/metrics_test.py", "== 1  # it is that small", "== 0")],

    # -- what is not promised ----------------------------------------------------------------------
    "The new verb init needs no cell, so its example succeeds without one.": [
        Edit("cluster/lockctl_scripts_test.py", "(cert|completion|", "(cert|completion|init|")],
    "The tests' own programs are built in other folders.": [
        Edit("cluster/cell.py", '["HOLDFAST_BUILD"]) / path',
             '["HOLDFAST_BUILD"]) / str(path).replace("tests/cluster/", "tests/harness/")'
             '.replace("tests/python/", "tests/system/python/")')],
    "The HTTP API has another route, /v1/renew.": [
        Edit("cluster/http_sessions_test.py", '"/v1/openapi.json").ok() == OPENAPI',
             '"/v1/openapi.json").ok()["paths"].keys() == {*OPENAPI["paths"], "/v1/renew"}')],
    "The package has another private module.": [
        Edit("python/install_test.py", "files(package) == files(source)",
             "files(package) >= files(source)")],
    "--version names the commit of this build, which has a history. The release's copy has none.": [
        Edit("cluster/lockctl_usage_test.py", '[0-9a-f]{7,}\\)" if commit else "")',
             '[0-9a-f]{7,}\\)")')],
}
