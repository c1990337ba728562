"""Forked children: however they end, they harm neither their parent nor themselves."""

import os
import socket
import subprocess
import sys
import urllib.request

import pytest

from cell import binary, own_address, wait_for

PACKAGE = binary("bindings/python/holdfast/__init__.py").parents[1]


def output_of(process):
    out, err = process.communicate(timeout=60)
    assert (process.returncode, err) == (0, ""), (out, err)
    return out


@pytest.mark.parametrize("ending", ["exit", "return", "_exit"])
def test_a_child_in_cpp_has_nothing_of_its_parent_and_ends_in_peace(daemons, name, ending):
    host = binary("tests/system/python/host")
    done = subprocess.run([host, "fork", name, ending], capture_output=True,
                          env={**os.environ, "HOLDFAST_ENDPOINTS": daemons.endpoints}, text=True,
                          timeout=60, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "7 held\n", "")


@pytest.mark.parametrize("ending, status, gives_back", [
    ("sys.exit(7)", 7, True),
    ("return", 0, True),
    ("raise KeyError", 1, True),
    ("ctypes.CDLL(None).exit(7)", 7, False),
    ("os._exit(7)", 7, False),
])
def test_a_child_that_connects_anew_ends_in_peace(python, cell, tmp_path, name, ending, status,
                                                  gives_back):
    """Its files have the numbers that its parent's descriptors had."""
    program = f"""
import ctypes, holdfast, os, sys, threading
sys.excepthook = lambda kind, *_: kind is KeyError or print(kind)

def main():
    global own
    with holdfast.connect() as cell, cell.session(ttl=60, on_lost=print) as session:
        with session.lock({name!r}) as grant, cell.watch({name!r} + "/quiet") as watch:
            threading.Thread(target=watch.next, daemon=True).start()
            child = os.fork()
            if child == 0:
                for i in range(16):
                    os.write(os.open(f"{tmp_path}/{{i}}", os.O_WRONLY | os.O_CREAT), b"data")
                own = holdfast.connect().session(ttl=600).lock({name!r} + "/child").acquire()
                {ending}
            print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
            print(grant.held, cell.verify({name!r}, grant.token))
main()
"""
    assert output_of(python(program)) == f"{status}\nTrue True\n"
    assert [file.read_bytes() for file in tmp_path.iterdir()] == [b"data"] * 16
    wait_for(lambda: bool(cell.describe(name + "/child").holders) != gives_back, "the child's lock")


def test_a_child_does_not_hide_its_parents_death_from_the_cell(python, other, name):
    program = f"""
import holdfast, os, sys
session = holdfast.connect().session(ttl=600, drop_on_disconnect=True)
session.lock({name!r}).acquire()
session.renew()
if os.fork() == 0:
    print("forked", flush=True)
sys.stdin.readline()
"""
    parent = python(program, stdin=subprocess.PIPE)
    assert parent.stdout.readline() == "forked\n"
    parent.kill()
    assert other.lock(name).acquire(timeout=60)


def test_a_child_keeps_the_programs_own_socket_that_has_a_former_number_of_ours(python):
    program = """
import holdfast, os, socket
with holdfast.connect() as cell:
    cell.status()
sockets = [socket.socket() for _ in range(20)]
if os.fork() == 0:
    print(len([each.getsockname() for each in sockets]), flush=True)
    os._exit(0)
os.wait()
"""
    assert output_of(python(program)) == "20\n"


def test_a_child_may_free_what_other_threads_of_its_parent_had(python):
    program = """
import holdfast, os, threading
local, connected = threading.local(), threading.Event()
def work():
    local.cell = holdfast.connect()
    local.cell.locks()
    connected.set()
    threading.Event().wait()
threading.Thread(target=work, daemon=True).start()
connected.wait()
if os.fork() == 0:
    os._exit(7)
print(os.waitstatus_to_exitcode(os.wait()[1]))
"""
    assert output_of(python(program)) == "7\n"


def test_children_can_connect_whatever_the_parents_threads_are_doing(python, name):
    program = f"""
import holdfast, os, sys, threading
def churn():
    while not over:
        with holdfast.connect() as cell, cell.session() as session, session.lock({name!r}):
            pass
over = False
thread = threading.Thread(target=churn)
thread.start()
for _ in range(15):
    if os.fork() == 0:
        holdfast.connect().describe({name!r})
        sys.exit(7)
    assert os.waitstatus_to_exitcode(os.wait()[1]) == 7
over = True
thread.join()
"""
    assert output_of(python(program)) == ""


# -- workers ---------------------------------------------------------------------------------------

WORKERS = """
import concurrent.futures, multiprocessing, os, sys, threading, time
import holdfast

name, kind, method = os.environ.setdefault("ARGUMENTS", " ".join(sys.argv[1:])).split()
early = holdfast.connect()  # a fork server, or its worker, makes this one before the work

def work():
    global session
    cell = early if method == "forkserver" else holdfast.connect()
    session = cell.session(ttl=600)
    grant = session.lock(name).acquire()
    if kind == "raises":
        sys.stderr = None
        raise KeyError
    if kind == "thread":
        def outlast():
            threading.main_thread().join()
            print(cell.verify(name, grant.token), flush=True)
        threading.Thread(target=outlast).start()

if __name__ == "__main__":
    context = multiprocessing.get_context(method)
    if kind == "preloaded":  # as the newest Pythons do with __main__
        os.chdir(os.path.dirname(__file__))
        context.set_forkserver_preload(["workers"])
        from workers import work
    with early.session().lock(name + "/parent") as own:
        if kind == "pool":
            with concurrent.futures.ProcessPoolExecutor(1, context) as pool:
                pool.submit(work).result()
        else:
            worker = context.Process(target=work)
            worker.start()
            worker.join()
        while early.describe(name).holders:
            time.sleep(0.01)
        print([event.type for event in early.history(name)], early.verify(own.lock, own.token))
"""


@pytest.mark.parametrize("kind, method", [
    ("returns", "fork"), ("returns", "forkserver"), ("returns", "spawn"), ("raises", "fork"),
    ("pool", "fork"), ("thread", "fork"), ("preloaded", "forkserver"),
])
def test_a_worker_of_multiprocessing_gives_its_locks_back_at_its_end(python, tmp_path, name, kind,
                                                                     method):
    script = tmp_path / "workers.py"
    script.write_text(WORKERS, encoding="utf-8")
    command = [sys.executable, "-B", str(script), name, kind, method]
    out = output_of(python(f"import os; os.execv({sys.executable!r}, {command!r})"))
    assert out == ("True\n" if kind == "thread" else "") + "['grant', 'release'] True\n"


APPLICATION = """
import os
import holdfast

name = os.environ["LOCK"]
loaded = holdfast.connect().session(ttl=600)
loaded.lock(name + "/loaded").acquire()

def application(environment, respond):
    global session
    session = holdfast.connect().session(ttl=600)
    session.lock(name + "/worker").acquire()
    respond("200 OK", [])
    return [f"{os.getpid()} {loaded.alive}".encode()]
"""


@pytest.mark.parametrize("options", [[], ["--preload"], ["--preload", "--worker-class=gevent"]],
                         ids=["plain", "preload", "gevent"])
def test_a_worker_of_gunicorn_gives_its_locks_back_and_leaves_the_masters(daemons, cell, tmp_path,
                                                                          name, options):
    (tmp_path / "site_under_test.py").write_text(APPLICATION, encoding="utf-8")
    env = {**os.environ, "PYTHONPATH": f"{PACKAGE}:{tmp_path}", "LOCK": name,
           "HOLDFAST_ENDPOINTS": daemons.endpoints}
    with socket.create_server((own_address(), 0)) as listener:
        url = "http://%s:%d/" % listener.getsockname()
        master = subprocess.Popen(
            [sys.executable, "-B", "-m", "gunicorn", f"--bind=fd://{listener.fileno()}",
             *options, "site_under_test"], env=env, pass_fds=[listener.fileno()],
            stderr=subprocess.PIPE, text=True)
    try:
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(url, timeout=60) as response:
            worker, is_own = response.read().decode().split()
        assert is_own == str(not options)
        (loader,) = cell.describe(name + "/loaded").holders
        assert loader.owner.pid == (master.pid if options else int(worker))
    finally:
        master.terminate()
        log = master.communicate(timeout=90)[1]
    assert master.returncode == 0 and "due to signal" not in log and "Traceback" not in log, log
    wait_for(lambda: not cell.locks(name), "all is given back")
    ends = [event for lock in ("/loaded", "/worker") for event in cell.history(name + lock)[1:]]
    assert [event.type for event in ends] == ["release", "release"]
    if options:  # the master's lock has outlasted the worker
        assert ends[0].revision > ends[1].revision
