"""Sockets, the service manager, signals, and bytes that make no sense."""

import contextlib
import json
import os
import random
import re
import signal
import socket
import subprocess
import time
import urllib.request

import pytest

from cell import Cell, binary, wait_for, without_repeats

IO_ERROR = 74


def connects(path):
    with socket.socket(socket.AF_UNIX) as client:
        try:
            client.connect(str(path))
            return True
        except OSError:
            return False


def alone(directory, *args, env=None):
    """A cell of one that listens as given."""
    return Cell(nodes=1, args=args, env=env, directory=directory)


# -- sockets ---------------------------------------------------------------------------------------


# On a machine of its own, as it were: root, and then somebody else.
NO_ARGUMENTS = """
set -e
mount -t tmpfs none /run
mount -t tmpfs none /var/lib
mkdir -p /run/build /run/home /run/user
chown -R nobody /run/home /run/user
cd "$1"
cp --parents daemon/holdfastd bindings/cli/lockctl bindings/cpp/libholdfast.so.1 /run/build
cd /run/build
unset HOLDFAST_ENDPOINTS XDG_RUNTIME_DIR XDG_STATE_HOME
export HOME=/run/home
check() {
  ip link set lo up
  $2 daemon/holdfastd 2>/dev/null &
  $2 bindings/cli/lockctl --timeout 20s run x -- echo "$1: up"
  ip link set lo down
  $2 bindings/cli/lockctl --timeout 20s run x -- echo "$1: by its socket"
  ip link set lo up
  rm "$3"
  $2 bindings/cli/lockctl --timeout 20s run x -- echo "$1: by TCP"
  kill $!
  wait $!
}
check root "" /run/holdfast/holdfast.sock
ls /var/lib/holdfast
as_user="setpriv --reuid=nobody --regid=nogroup --clear-groups"
check home "$as_user" /run/home/.local/state/holdfast/holdfast.sock
export XDG_RUNTIME_DIR=/run/user
check user "$as_user" /run/user/holdfast/holdfast.sock
"""


@pytest.mark.needs("namespaces", "other users")
def test_daemon_and_clients_find_each_other_without_arguments():
    done = subprocess.run(["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child",
                           "sh", "-c", NO_ARGUMENTS, "sh", binary(".")],
                          capture_output=True, text=True, timeout=100, check=False)
    assert done.returncode == 0, done
    told = done.stdout.splitlines()
    assert [line for line in told if ":" in line] == [
        f"{who}: {how}" for who in ("root", "home", "user")
        for how in ("up", "by its socket", "by TCP")]
    assert "state.db" in told


def test_a_dead_socket_is_replaced_and_a_live_one_is_not(tmp_path):
    path = tmp_path / "sockets" / "holdfast.sock"
    with alone(tmp_path / "a", "--listen", f"unix:{path}") as first:
        first.wait_leader()
        assert connects(path)
        assert path.parent.stat().st_mode & 0o777 == 0o700
        with alone(tmp_path / "b", "--listen", f"unix:{path}") as second:
            assert second.wait_exit(1) == IO_ERROR
            assert second.nodes[1].logged(str(path))
        assert connects(path)
        first.kill(1)
        assert path.exists() and not connects(path)
        first.start()
        first.wait_logged(1, "listening")
        wait_for(lambda: connects(path), "the dead socket was replaced")
        assert first.stop(1) == 0
        assert not path.exists()


def test_a_file_in_the_sockets_place_is_not_touched(tmp_path):
    path = tmp_path / "holdfast.sock"
    path.write_text("precious")
    with alone(tmp_path / "a", "--listen", f"unix:{path}") as cell:
        assert cell.wait_exit(1) == IO_ERROR
    assert path.read_text() == "precious"


def test_an_address_in_use_is_named():
    with Cell(nodes=1) as first:
        first.wait_leader()
        with Cell(nodes=1, args=["--listen", first.nodes[1].address]) as second:
            assert second.wait_exit(1) == IO_ERROR
            assert second.nodes[1].logged(first.nodes[1].address)


def test_a_second_daemon_in_the_same_directory_is_an_error():
    with Cell(nodes=1) as first:
        first.wait_leader()
        second = subprocess.run(
            [str(binary("daemon/holdfastd")), "--data-dir", str(first.nodes[1].data_dir),
             "--listen", "unix:" + str(first.directory / "other.sock")],
            capture_output=True, text=True, timeout=30, check=False)
        assert second.returncode == IO_ERROR and str(first.nodes[1].data_dir) in second.stderr
        assert f"is in use by process {first.nodes[1].process.pid};" in second.stderr
        assert first.nodes[1].running


@pytest.mark.needs("other users")  # to be a user without other processes
@pytest.mark.parametrize("threads", [1, 3, 6])
def test_too_few_threads_are_an_error_that_names_the_limit(threads):
    user = 1_000_000 + os.getpid()
    with Cell(nodes=1, start=False) as cell:
        cell.nodes[1].enter = ["prlimit", f"--nproc={threads}", "setpriv", f"--reuid={user}",
                               "--inh-caps=+dac_override", "--ambient-caps=+dac_override"]
        cell.start()
        assert cell.wait_exit(1) == IO_ERROR
        assert cell.nodes[1].logged("raise ulimit -u")


@pytest.mark.needs("other users")  # to be a user without other processes
def test_a_daemon_that_passed_its_check_of_threads_needs_no_more():
    user = 1_000_000 + os.getpid()
    with Cell(nodes=1, start=False) as cell:
        cell.nodes[1].enter = ["prlimit", "--nproc=10", "setpriv", f"--reuid={user}",
                               "--inh-caps=+dac_override", "--ambient-caps=+dac_override"]
        cell.start()
        cell.wait_leader()
        assert cell.lockctl("key", "put", "k", "v").returncode == 0
        cell.wait_recorded()
        assert cell.lockctl("sql", "SELECT 1").returncode == 0
        assert cell.stop(1) == 0


def test_the_start_time_is_right_whatever_the_program_is_called(tmp_path):
    with Cell(nodes=1, start=False) as cell:
        address = f"{cell.network.address(1)}:{cell.first_port}"
        (tmp_path / "hf) x").symlink_to(binary("daemon/holdfastd"))
        cell.nodes[1].program = tmp_path / "hf) x"
        before = time.time()
        cell.start(args=["--http", address])
        cell.wait_leader()
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://{address}/metrics", timeout=30) as page:
            started = re.search(rb"^process_start_time_seconds (\S+)", page.read(), re.MULTILINE)
        assert before - 5 < float(started[1]) < time.time() + 5


# -- the service manager ---------------------------------------------------------------------------


@pytest.mark.parametrize("abstract", [False, True])
def test_the_service_manager_is_told(tmp_path, abstract):
    """Type=notify: the unit counts as started at READY=1, so it must come, and not too early."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        name = f"@holdfast-test-{os.getpid()}" if abstract else str(tmp_path / "notify")
        manager.bind("\0" + name[1:] if abstract else name)
        manager.settimeout(10)
        listen = tmp_path / "s.sock"
        with alone(tmp_path / "a", "--listen", f"unix:{listen}",
                   env={"NOTIFY_SOCKET": name}) as cell:
            while b"READY=1" not in manager.recv(4096).split(b"\n"):
                pass
            assert connects(listen)
            cell.nodes[1].process.terminate()
            while b"STOPPING=1" not in manager.recv(4096).split(b"\n"):
                pass
            assert cell.wait_exit(1) == 0


def test_a_service_manager_that_was_too_busy_to_listen_is_told_later(tmp_path):
    """Its queue is full. Without READY=1 it would end a node that serves."""
    name = str(tmp_path / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(name)
        manager.settimeout(20)
        with contextlib.suppress(BlockingIOError):
            while True:
                with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as another:
                    another.sendto(b"STATUS=of another service", socket.MSG_DONTWAIT, name)
        with Cell(nodes=1, env={"NOTIFY_SOCKET": name}) as cell:
            cell.wait_leader()
            cell.wait_recorded()
            said = list(iter(lambda: manager.recv(4096), b"READY=1"))
            assert said[-1].startswith(b"STATUS=serving")


def test_it_is_ready_only_once_its_cell_serves_and_says_whom_it_waits_for(tmp_path):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager, Cell(start=False) as cell:
        manager.bind(str(tmp_path / "notify"))
        manager.settimeout(30)
        cell.nodes[1].env = {"NOTIFY_SOCKET": str(tmp_path / "notify")}
        cell.start(1, 2)
        said = ""
        while cell.nodes[3].address not in said or cell.nodes[2].address in said:
            said = manager.recv(4096).decode()
            assert said.startswith("STATUS=") and "waiting" in said
        cell.start(3)
        while manager.recv(4096) != b"READY=1":
            pass
        assert cell.nodes[1].logged("member of a founded cell")


# -- signals ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_ends_it_with_zero(number):
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        cell.nodes[1].process.send_signal(number)
        assert cell.wait_exit(1) == 0


def test_it_ends_also_while_it_waits_for_the_others():
    with Cell(nodes=3, start=False) as cell:
        cell.start(1)
        cell.wait_logged(1, "founding the cell: waiting")
        assert cell.stop(1) == 0


def test_a_stopped_leader_is_replaced_at_once():
    """Its links close, so nobody has to wait for the election timeout (P7)."""
    with Cell(nodes=3, args=["--election", "5s", "--heartbeat", "50ms"]) as cell:
        leader = cell.wait_leader(timeout=30)
        began = time.monotonic()
        assert cell.stop(leader) == 0
        cell.wait_leader(other_than=leader, timeout=30)
        assert time.monotonic() - began < 4.5


def test_hang_up_during_a_start_does_not_end_it(tmp_path):
    """The daemon waits for its configuration, which comes through a pipe."""
    file = tmp_path / "holdfastd.toml"
    os.mkfifo(file)
    with Cell(nodes=1, args=["--config", str(file)]) as cell:
        with open(file, "w", encoding="ascii") as configuration:
            cell.nodes[1].process.send_signal(signal.SIGHUP)
            configuration.write("id = 1\n")
        cell.wait_leader()


def test_it_serves_and_ends_with_closed_standard_streams():
    with Cell(nodes=1, start=False) as cell:
        cell.nodes[1].enter = ["sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh"]
        cell.start()
        assert cell.lockctl("--timeout", "20s", "run", "x", "--", "true").returncode == 0
        assert cell.stop(1) == 0


def test_hang_up_rereads_the_log_level(tmp_path):
    file = tmp_path / "holdfastd.toml"
    file.write_text('log-level = "info"\n')
    with Cell(nodes=1, args=["--config", str(file)]) as cell:
        cell.wait_leader()
        file.write_text('log-level = "nonsense"\n')
        cell.nodes[1].process.send_signal(signal.SIGHUP)
        cell.wait_logged(1, "nonsense")
        file.write_text('log-level = "error"\n')
        cell.nodes[1].process.send_signal(signal.SIGHUP)
        cell.wait_logged(1, "the log level is now in effect")
        assert cell.stop(1) == 0
        assert not cell.nodes[1].logged("stopping")


# -- the log ---------------------------------------------------------------------------------------


def test_each_line_of_the_json_log_is_an_object_whatever_is_in_it():
    """Machines read it: a quote in a name must not end their day, nor a line break a line."""
    name = 'a "quoted" \\ name\nwith a line break and \x1b[31mcolour'
    with Cell(nodes=1, args=["--name", name]) as cell:
        cell.wait_leader()
        lines = [json.loads(line, object_pairs_hook=without_repeats)
                 for line in cell.nodes[1].log_path.read_text().splitlines()]
        assert all({"time", "level", "message"} <= set(line) for line in lines)
        assert [line["name"] for line in lines if "name" in line] == [name]


def test_text_log_is_one_line_per_happening():
    with Cell(nodes=1, start=False, env={"HOLDFASTD_NAME": "a\nb c"}) as cell:
        cell.log_format = "text"
        cell.start()
        cell.wait_logged(1, "leading")
        text = cell.nodes[1].log_path.read_text()
        assert 'name="a\\nb c"' in text
        assert all(" info  " in line or " warning " in line for line in text.splitlines())


# -- nonsense --------------------------------------------------------------------------------------


def send(address, data):
    """Sends the bytes and an end, and waits until the daemon hangs up."""
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), timeout=30) as client:
        with contextlib.suppress(ConnectionError):  # it has seen enough
            client.sendall(data)
            with contextlib.suppress(OSError):  # ENOTCONN, if its reset has come already
                client.shutdown(socket.SHUT_WR)
            while client.recv(65536):
                pass


def nonsense():
    dice = random.Random(20241124)
    yield b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"
    yield b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + dice.randbytes(300)  # TLS
    yield b"\x00" * 100_000
    yield b"\xff" * 4096
    yield b"\xff\xff\xff\x7f" + b"\x00" * 64        # two thousand million segments
    yield b"\x00\x00\x00\x00\xff\xff\xff\x1f"       # one segment of 4 GiB
    yield b"\x00\x00\x00\x00\x02\x00\x00\x00" + b"\xff" * 16  # a message that is no message
    for size in (1, 7, 8, 100, 5000, 70_000):
        yield dice.randbytes(size)


def test_nonsense_ends_only_its_own_connection(cell):
    cell.wait_leader()
    for node in cell.nodes.values():
        host, port = node.address.rsplit(":", 1)
        with socket.create_connection((host, int(port)), timeout=30) as other:
            for data in nonsense():
                send(node.address, data)
            other.setblocking(False)
            with pytest.raises(BlockingIOError):  # still open
                other.recv(1)
    assert all(node.running for node in cell.nodes.values())
    cell.wait_leader()
    assert cell.lockctl("run", "x", "--", "true").returncode == 0
