"""Types: the package and a program that uses it are clean under mypy --strict, the stubs true."""

import graphlib
import os
import re
import shutil
import subprocess

from cell import ROOT
from python_fixtures import PACKAGE

PROGRAM = '''
from concurrent.futures import Future

import holdfast
from holdfast import aio


def on_lost(reason: holdfast.Error) -> None:
    print(reason.code, reason.lock, reason.token)


def work() -> int:
    cell: holdfast.Cell = holdfast.connect(["host:7421"], timeout=5.0)
    with cell.session(ttl=10.0, on_jeopardy=print, on_lost=on_lost) as session:
        lock = session.lock("billing/ledger", mode="shared", timeout=5, reentrant=True)
        with lock as grant:
            token: int = grant.token
            lost: Future[holdfast.Error] = grant.lost
            assert not lost.done() and grant.remaining < grant.deadline
        if tried := lock.try_acquire():
            tried.release()
        waited = lock.acquire(timeout=1.5)
        if not waited:
            return 0
        names: list[str] = [holder.owner.program for holder in lock.info().holders]
        print(names, cell.status().leader, [hold.lock for lease in cell.leases()
                                            for hold in lease.holds])
        deadline: float = lock.deadline
        return token + waited.token + lock.token + int(deadline)


async def work_in_a_task() -> bytes:
    async with aio.connect() as cell, cell.session(on_lost=on_lost) as session:
        async with session.lock("billing/ledger") as grant, cell.watch("billing/") as watch:
            await cell.put("billing/state", b"open", lease=session, guard=grant)
            await grant.release()
            async for event in watch:
                print(event.revision)
        found = await cell.get("billing/state", stale=True)
        return found.value if found else b""
'''

# pybind11's classes have a metaclass of its own, and those that Python can't make an __init__ that
# only refuses. What the stubs name by the way isn't there when a program runs.
FINE = re.compile(r"""holdfast\._holdfast\.(
    \w+[ ]is[ ]inconsistent,[ ]metaclass[ ]differs |
    \w+\.__init__[ ]is[ ]inconsistent,[ ]stub[ ]does[ ]not[ ]have[ ]\*args[ ]argument[ ]"args" |
    (\w+Row | FailureArgs | Wish)[ ]is[ ]not[ ]present[ ]at[ ]runtime)""", re.VERBOSE)


def run(*args, cwd, package=PACKAGE):
    env = {**os.environ, "PYTHONPATH": str(package), "MYPYPATH": str(package)}
    return subprocess.run(["/usr/bin/python3", "-B", "-m", *args], cwd=cwd, env=env,
                          capture_output=True, text=True, timeout=120, check=False)


def mypy(*args, cwd):
    done = run("mypy", *args, cwd=cwd)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_package_is_clean_under_mypy_strict_until_an_error_is_planted(tmp_path):
    mypy("--strict", "-p", "holdfast", cwd=tmp_path)
    # In the same directory, so that mypy's cache makes the second run cheap.
    copy = shutil.copytree(PACKAGE / "holdfast", tmp_path / "planted/holdfast")
    with open(copy / "testing.py", "a", encoding="utf-8") as file:
        file.write("def planted(): pass\n")
    done = run("mypy", "--strict", "-p", "holdfast", cwd=tmp_path, package=copy.parent)
    assert done.returncode == 1 and re.search(r"testing\.py.*no-untyped-def", done.stdout), done


def test_a_program_that_uses_it_is_clean_under_mypy_strict(tmp_path):
    (tmp_path / "program.py").write_text(PROGRAM, encoding="utf-8")
    mypy("--strict", "program.py", cwd=tmp_path)


def test_the_kubectl_plugin_is_clean_under_mypy_strict_for_its_oldest_python(tmp_path):
    done = run("mypy", "--strict", "--python-version=3.9", "-p", "kubectl_holdfast", cwd=tmp_path,
               package=ROOT / "packaging")
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_modules_import_each_other_in_no_circle_even_for_types():
    imports = {".".join(path.relative_to(PACKAGE).with_suffix("").parts):
               re.findall(r"from (holdfast\._\S+) import", path.read_text(encoding="utf-8"))
               for path in PACKAGE.glob("holdfast/_*/*.py")}
    order = list(graphlib.TopologicalSorter(imports).static_order())
    assert order.index("holdfast._locks.whose") < order.index("holdfast._locks.cell")


def test_the_stubs_tell_what_the_extension_module_has(tmp_path):
    done = run("mypy.stubtest", "--concise", "holdfast._holdfast", cwd=tmp_path)
    told = done.stdout.splitlines()
    assert "holdfast._holdfast.Cell is inconsistent, metaclass differs" in told, done  # it did run
    assert [line for line in told if not FINE.fullmatch(line)] == []
