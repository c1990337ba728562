"""Runs the sessions that a page shows, and compares what they print with what the page says."""

import os
import re
import signal
import subprocess
import sys

from cell import ROOT, binary

MARK = "-- the next command --"
SESSION = re.compile(r"^```console\n(.*?)^```$", re.MULTILINE | re.DOTALL)
STEP = re.compile(r"^\$ (.*\n(?:>.*\n)*)((?:(?!\$ ).*\n)*)", re.MULTILINE)
# What differs from run to run: users and their processes, times, tokens, ids.
VARYING = re.compile(r"\S+@\S+|\S+:\d+ [a-z_][\w-]*(?=\s\s|$)|\S*\d\S*( m?s\b[,:;]?)?")


def environment(**more):
    """What `eval "$(./dev env)"` gives, but for the build under test."""
    build = binary("daemon/holdfastd").parents[1]
    if " " in str(ROOT):
        more = {"LIBRARY_PATH": f"{build}/bindings/cpp",
                "CPLUS_INCLUDE_PATH": f"{ROOT}/bindings/cpp/include", **more}
    return {**os.environ, "TZ": "UTC",
            "PATH": f"{build}/bindings/cli:{build}/daemon:{os.environ['PATH']}",
            "PYTHONPATH": f"{build}/bindings/python",
            "PKG_CONFIG_PATH": f"{build}/bindings/cpp",
            "CMAKE_PREFIX_PATH": f"{build}/packaging/cmake",
            "LD_LIBRARY_PATH": f"{build}/bindings/cpp", **more}


def steps_of(page):
    """(command, output) for each line with a prompt."""
    sessions = SESSION.findall((ROOT / page).read_text(encoding="utf-8"))
    return [(re.sub(r"\n> ?", "\n", command), output)
            for session in sessions for command, output in STEP.findall(session)]


def blocks_of(page, language):
    """The code blocks in one language."""
    return re.findall(rf"^```{language}\n(.*?)^```$", (ROOT / page).read_text(encoding="utf-8"),
                      re.MULTILINE | re.DOTALL)


def shape(output):
    return [VARYING.sub("#", line).split() for line in output.strip().splitlines()]


def check_steps(steps, folder, env, compared=shape):
    """Runs them in one shell, and ends what they leave behind."""
    script = "".join(f"{command}echo '{MARK}'\n" for command, _ in steps)
    script = script.replace("/usr/bin/python3", sys.executable)  # the build may be conda's
    with open(folder / "printed", "w+", encoding="utf-8") as printed:
        shell = subprocess.Popen(["bash", "-c", script], cwd=folder, env=env, stdout=printed,
                                 stdin=subprocess.DEVNULL, start_new_session=True)
        try:
            os.waitid(os.P_PID, shell.pid, os.WEXITED | os.WNOWAIT)
        finally:
            os.killpg(shell.pid, signal.SIGKILL)
            shell.wait()
        printed.seek(0)
        *outputs, _ = printed.read().split(MARK + "\n")
    print(*outputs, sep="")
    for (command, shown), output in zip(steps, outputs, strict=True):
        assert compared(output) == compared(shown), command


def check_exactly(steps, folder, env):
    """For a page whose output never varies: numbers count, and so does the standard error."""
    assert steps
    check_steps([("exec 2>&1\n", ""), *steps], folder, env, compared=str)
