"""The library never ends its host: not for want of threads or descriptors, nor for its name."""

import os
import subprocess

import pytest

from cell import binary, wait_for
from secured import Ca, SecuredCell, variables

HOST = binary("tests/system/python/host")


def run(daemons, *args, program=HOST, **env):
    done = subprocess.run([program, *args], capture_output=True, timeout=60, check=False,
                          env={**os.environ, "HOLDFAST_ENDPOINTS": daemons.endpoints, **env})
    assert done.returncode == 0, done
    return done.stdout.decode().splitlines()


@pytest.mark.parametrize("free", range(9))
def test_with_too_few_descriptors_a_call_names_the_limit_and_a_later_one_works(daemons, free):
    first, later = run(daemons, "few-descriptors", str(free))
    assert first.startswith("resourceExhausted") and "ulimit -n" in first
    assert later == "ok"


def test_global_objects_give_their_locks_back_at_exit_also_over_tls(tmp_path):
    with SecuredCell(Ca(tmp_path), nodes=1) as secured:
        for i in range(5):
            run(secured, "globals", f"job/{i}", **variables(secured.admin))
        wait_for(lambda: "job/" not in secured.lockctl("ls").stdout, "all locks are free")
        assert secured.lockctl("history").stdout.count("job/") >= 5


@pytest.mark.parametrize("scene", ["ends-late", "ends-last"])
def test_a_program_may_go_on_after_the_destructors_of_the_libraries(daemons, name, scene):
    assert run(daemons, scene, name) == ["ok", "granted"]


@pytest.mark.parametrize("scene", ["forks-late", "forks-last"])
def test_a_child_that_is_forked_after_those_destructors_holds_nothing(daemons, name, scene):
    assert run(daemons, scene, name) == ["7"]


@pytest.mark.parametrize("scene", ["exits-within", "exits-in-callback"])
def test_an_exit_in_a_call_or_in_its_callback_ends_the_program(daemons, name, scene):
    assert run(daemons, scene, name, MALLOC_PERTURB_="85") == []


def test_a_program_may_have_closed_its_standard_streams(daemons):
    assert run(daemons, "closed-streams") == []


@pytest.mark.parametrize("file, shown", [
    ("month-end-repfür".encode(), "month-end-repf"),
    ("月末の報告書を作る".encode(), "月末の報告"),
    ("a月末の報告書を作る".encode(), "a月末の報"),
    (b"caf\xe9-report", "caf-report"),
])
def test_a_program_is_shown_with_the_whole_characters_of_its_name(daemons, tmp_path, file, shown):
    program = os.fsencode(tmp_path) + b"/" + file
    os.symlink(HOST, program)
    assert run(daemons, "name", program=program) == [shown]


def test_without_threads_calls_name_the_limit_and_later_ones_work(python, name):
    program = f"""
import holdfast, os, resource
running = holdfast.connect()
session = running.session()
grant = session.lock({name!r}).acquire()
if os.getuid() == 0:
    os.setuid(65533)  # root has no limit
limits = resource.getrlimit(resource.RLIMIT_NPROC)
resource.setrlimit(resource.RLIMIT_NPROC, (0, limits[1]))
fresh = holdfast.connect()
calls = [fresh.session, lambda: running.session(on_lost=print), lambda: grant.lost]
for call in calls:
    try:
        call()
    except holdfast.ResourceExhausted as error:
        print("ulimit -u" in str(error))
print(running.why({name!r}).blockers[0].token == grant.token, len(running.history({name!r})))
resource.setrlimit(resource.RLIMIT_NPROC, limits)
print(all(call() for call in calls))
"""
    assert python(program).communicate(timeout=60) == ("True\nTrue\nTrue\nTrue 1\nTrue\n", "")
