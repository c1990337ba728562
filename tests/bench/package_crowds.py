"""One process of the Go, Node or Java package keeps many holds over mTLS while leaders fail."""

import contextlib
import functools
import pathlib
import shutil
import socket
import sys
import threading
import time
from collections.abc import Iterator

from builds import wait_until_old
from holdfast_service import HoldfastService

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "ecosystem/packages"))
import installed  # noqa: E402
from driver import Driver  # noqa: E402

LANGUAGES = ("go", "node", "java")
AT_ONCE = 50  # of the calls that take the locks
WATCH_S = 15  # by then a lease of 10 s that wasn't renewed after the fault has ended


class CountingRelay(contextlib.AbstractContextManager):
    """Counts the connections to one node. A stopped node can't, and would count its peers too."""

    def __init__(self, node: str) -> None:
        host, port = node.split(":")
        self.node = host, int(port)
        self.count = 0
        self.listener = socket.create_server((host, 0), backlog=4096)
        self.address = f"{host}:{self.listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near, _ = self.listener.accept()
                self.count += 1
                threading.Thread(target=self._serve, args=(near,), daemon=True).start()

    def _serve(self, near: socket.socket) -> None:
        with contextlib.suppress(OSError), near, socket.create_connection(self.node) as far:
            back = threading.Thread(target=self._copy, args=(far, near), daemon=True)
            back.start()
            self._copy(near, far)
            back.join()

    @staticmethod
    def _copy(source: socket.socket, to: socket.socket) -> None:
        with contextlib.suppress(OSError):
            to.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65536):
                to.sendall(data)
        with contextlib.suppress(OSError):
            to.shutdown(socket.SHUT_RDWR)


@functools.cache
def driver_command(language: str, folder: pathlib.Path) -> list:
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    return installed.install(language, folder)[0]


def through_failovers(language: str, service: HoldfastService,
                      count: int) -> Iterator[tuple[str, int, int]]:
    """For each fault: its name, the holds lost, and the connections dialled, also in vain."""
    from secured import Ca, SecuredCell, variables  # needs the built Python package

    command = driver_command(language, service.directory.with_name(language))
    for fault in "kill -9", "SIGSTOP":
        service.stop()  # each fault gets a fresh cell with TLS in its place
        ca = Ca(service.directory / "ca")
        with contextlib.ExitStack() as stack:
            cell = stack.enter_context(SecuredCell(ca, directory=service.directory))
            relays = [stack.enter_context(CountingRelay(node.address))
                      for node in cell.nodes.values()]
            client = stack.enter_context(Driver(
                command, ",".join(relay.address for relay in relays), variables(cell.admin)))
            grants = []
            for first in range(0, count, AT_ONCE):
                calls = [client.lock(f"bench/{n}") for n in range(count)[first:first + AT_ONCE]]
                grants += [call for call in calls if call.token]
            wait_until_old(cell)
            if lost := sum(grant.lost.done() for grant in grants):
                leaders = sum(line["message"] == "leading"
                              for node in cell.nodes.values() for line in node.log())
                raise RuntimeError(f"{lost} holds were lost before the fault, with {leaders - 1} "
                                   "changes of leader: is the machine busy?")
            before = sum(relay.count for relay in relays)
            (cell.pause if fault == "SIGSTOP" else cell.kill)(cell.wait_leader())
            time.sleep(WATCH_S)
            dialled = sum(relay.count for relay in relays) - before
            yield fault, sum(not grant.held() for grant in grants), dialled
