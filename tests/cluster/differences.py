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
    "An inner run removed the permit numbers of the run around it, so the job got no GPU.": [
        Edit("cluster/lockctl_numbers_test.py", r'done.stdout == "none\n"',
             r'done.stdout == "0\n"')],
    "With --with, `not acquired` named the first lock, even if that one was free.": [
        Edit("cluster/lockctl_scripts_test.py",
             r'(done.returncode, done.stderr) == (1, "lockctl: not acquired: empty/deploy\n")',
             'done.returncode == 1 and "lockctl: not acquired: empty/database" in done.stderr')],
    "While the cell was away, -w 1m gave up after --timeout. It waits its minute, then exits 69.": [
        Edit("cluster/lockctl_scripts_test.py", 'start_example(shell, script, "20ms")',
             r'start_example(shell, re.sub(r" -w \w+", " -w 50ms", script), "20ms")')],
    "A session that Python freed gave up its locks in silence. Now there is a RuntimeWarning.": [
        Edit("python/process_test.py", 'f"import holdfast; print(holdfast.connect().session()',
             'f"import holdfast, warnings; warnings.simplefilter(\'ignore\', RuntimeWarning); '
             'print(holdfast.connect().session()')],
    "With several grants, `held` and `release()` raised LockError even if the choice was safe.": [
        Edit("python/whose_test.py", "for use in (lambda: lock.held, lambda: lock.token,",
             "assert lock.held and all(grant.permit_numbers for grant in grants)\n"
             "    for use in (lambda: lock.token,"),
        Edit("python/whose_test.py",
             "if each.way is Holder.task_through_another and len(holders) > 1:", "if False:")],

    # -- refusals that were lifted -----------------------------------------------------------------
    "--max-hold may be shorter than --at-least: a job of a minute can keep its lock for an hour.": [
        Edit("cluster/hold_limits_test.py",
             '(["--at-least", "2m", "--max-hold", "1m"], "shorter than")', "")],
    "HTTP takes the body [] for an empty object, which PHP and Lua write that way.": [
        Edit("cluster/http_input_test.py", '("renew", [], "an object"),', "")],

    # -- additions, where a test wants nothing but what it knows -----------------------------------
    "Results have more fields: `converts`, `findings`, `mayFail`, and `revision` in /v1/keys.": [
        Edit("cluster/http_api.py", 'made.setdefault("additionalProperties", False)', "pass"),
        Edit("cluster/http_sessions_test.py",
             'api.send("GET", "/v1/openapi.json").ok() == OPENAPI',
             'all(method.lower() in api.send("GET", "/v1/openapi.json").ok()["paths"][path]'
             " for method, path in ROUTES)"),
        Edit("cluster/lockctl_verbs_test.py", "set(waiter) == {", "set(waiter) >= {"),
        Edit("python/fields_test.py",
             "(cpp - python, python - cpp) == DIFFERENCES.get(name, (set(), set()))",
             "cpp - python == DIFFERENCES.get(name, [set()])[0]")],
    "session() has more arguments, behind the old ones.": [
        Edit("python/aio_test.py", "opened._inner == list(arguments.values())",
             "opened._inner[:len(arguments)] == list(arguments.values())")],

    # -- what is not promised ----------------------------------------------------------------------
    "Messages for people say more: who is in the way, and which nodes are missing.": [
        Edit("cluster/lockctl_run_test.py", r'done.stderr == "lockctl: not acquired: taken\n"',
             'done.stderr.startswith("lockctl: not acquired: taken")'),
        Edit("cluster/lockctl_verbs_test.py", r'done.stderr == "lockctl: not acquired: a/taken\n"',
             'done.stderr.startswith("lockctl: not acquired: a/taken")'),
        Edit("cluster/metrics_test.py",
             r' == "no leader is known: is a majority up and connected?\n"',
             '.count("no leader")')],
    "only_one keeps one lease for all calls. The lock is free after each call, as before.": [
        Edit("python/only_one_test.py",
             "holder.lease not in [lease.lease for lease in cell.leases()]",
             "not cell.describe(name).holders")],
    "The package's private modules have changed.": [
        Edit("python/install_test.py", "files(package) == files(source) > {",
             'files(package) > {f for f in files(source) if f[0] != "_"} | {')],
    "The help has new examples. Those of the release must still work.": [
        Edit("cluster/lockctl_scripts_test.py", '[LOCKCTL, *verb, "--help"]',
             '[ROOT / "build/bindings/cli/lockctl", *verb, "--help"]')],
    "--version names the commit of this build, which has a history. The release's copy has none.": [
        Edit("cluster/lockctl_usage_test.py", '[0-9a-f]{7,}\\)" if commit else "")',
             '[0-9a-f]{7,}\\)")')],
}
