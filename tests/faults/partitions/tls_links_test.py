"""Links as real networks make them: cut into pieces, led through balancers, to nodes that moved."""

import contextlib
import socket

from cell import Cell, own_address, wait_for
from secured import SecuredCell, by_openssl, flags, holdfast, lockctl, put_in_place
from wiretap import Wiretap

DENIED = 77
PATIENT = ("--timeout", "40s")


def test_a_closed_cell_works_through_relays_that_hand_on_few_bytes(tmp_path):
    root = by_openssl(tmp_path, "root", "/CN=Root")
    issuing = by_openssl(tmp_path, "issuing", "/CN=Issuing", "basicConstraints=CA:TRUE",
                         signer=root)

    def issued(name, *extensions):
        cert, key = by_openssl(tmp_path, name, f"/CN={name}", *extensions, signer=issuing)
        put_in_place(cert, cert, issuing[0])
        return holdfast.TLS(root[0], cert, key)

    alice = issued("alice")
    cell = SecuredCell(None, files=issued("holdfast-node", f"subjectAltName=IP:{own_address()}"),
                       args=["--election", "3s"])
    with contextlib.ExitStack() as stack:
        taps = [stack.enter_context(Wiretap(node.address, pieces=(1, 3, 97, 5, 211, 2, 160)))
                for node in cell.nodes.values()]
        spare = [socket.create_server(("127.0.0.1", 0)) for _ in taps]  # at once, so all differ
        for node, tap, unused in zip(cell.nodes.values(), taps, spare):
            node.listed = tap.address
            # A node that also listens at a name doesn't think that it has moved. Else it would tell
            # the others the way around the relay.
            with unused:
                cell.more_args[node.id] = ["--listen", f"localhost:{unused.getsockname()[1]}"]
        stack.enter_context(cell)

        def as_alice(*args):
            return lockctl("--endpoints", taps[cell.follower() - 1].address, *flags(alice),
                           *PATIENT, *args)

        assert as_alice("acl", "set", "alice", "", "admin").returncode == 0
        wait_for(lambda: as_alice("acl", "enable").returncode == 0, "the rules are enabled", 40)
        done = as_alice("run", "ledger", "--", "true")
        assert done.returncode == 0, done.stderr
        for node in cell.nodes.values():
            assert not node.logged("answers at") and not node.logged("refused")
        assert all(tap.answers for tap in taps)


def first_record(listener):
    connection, _ = listener.accept()
    with connection:
        header = connection.recv(5, socket.MSG_WAITALL)
        return connection.recv(int.from_bytes(header[3:], "big"), socket.MSG_WAITALL)


def test_clients_and_nodes_name_the_host_that_they_dial(ca):
    for host, is_named in ("localhost", True), ("127.0.0.1", False):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(30)
            lockctl("--endpoints", f"{host}:{listener.getsockname()[1]}", "--cacert", ca.file,
                    "--timeout", "2s", "whoami")
            assert (host.encode() in first_record(listener)) == is_named
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(30)
        with contextlib.closing(SecuredCell(ca, "optional")) as cell:
            cell.nodes[2].listed = f"localhost:{listener.getsockname()[1]}"
            cell.start(1)
            assert b"localhost" in first_record(listener)


def test_a_fall_back_to_plain_is_logged_for_each_node(ca):
    cell = SecuredCell(ca, "off")
    cell.nodes[1].env["HOLDFASTD_TLS"] = "optional"
    with cell:
        def logged():
            return {line["address"] for line in cell.nodes[1].logged("dials a node without TLS")}
        wait_for(lambda: logged() == {cell.nodes[2].address, cell.nodes[3].address}, logged)


def test_a_node_that_takes_plain_clients_is_no_way_around_one_that_does_not(ca):
    cell = SecuredCell(ca)
    cell.nodes[1].env["HOLDFASTD_TLS"] = "optional"
    with cell:
        cell.change("leader", "transfer", 2)
        # The client can't dial the leader, so it must ask node 1 to pass its calls on.
        cell.stop(2)
        cell.nodes[2].listed = cell.nodes[2].address
        cell.nodes[2].address = f"{own_address()}:{cell.first_port + 8}"
        cell.start(2)
        cell.wait_logged(1, "node 2 answers at")
        cell.change("leader", "transfer", 2)
        through_1 = ("--endpoints", cell.nodes[1].address, *PATIENT)
        assert lockctl(*through_1, *flags(cell.admin), "key", "put", "a", "b").returncode == 0
        done = lockctl(*through_1, "key", "put", "a", "c")
        assert done.returncode == DENIED and "requires TLS" in done.stderr


def test_two_nodes_that_swapped_addresses_find_each_other():
    with Cell(nodes=3) as cell:
        cell.wait_leader()
        cell.wait_caught_up()
        two, three = cell.nodes[2], cell.nodes[3]
        for i in cell.nodes:
            cell.stop(i)
        two.listed, three.listed = two.address, three.address
        two.address, three.address = three.listed, two.listed
        cell.start(2, 3)
        cell.wait_logged(2, f"node 3 answers at {three.address}")
        cell.wait_leader()


def test_a_client_with_a_socket_and_tcp_nodes_keeps_its_name_when_the_leader_changes(ca):
    with SecuredCell(ca) as cell, contextlib.ExitStack() as stack:
        assert cell.lockctl("acl", "set", "admin", "", "admin").returncode == 0
        wait_for(lambda: cell.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
        cell.change("leader", "transfer", 1)
        mixed = [cell.socket(1), cell.nodes[2].address, cell.nodes[3].address]
        clients = [stack.enter_context(holdfast.connect(mixed, tls=tls, timeout=30))
                   for tls in (cell.admin, holdfast.TLS(ca.file), None)]
        sessions = [stack.enter_context(client.session(ttl=60)) for client in clients]
        names = [client.whoami().name for client in clients]
        assert names[0] == "admin" and names[1] == names[2] and names[1].startswith("unix:")
        cell.change("leader", "transfer", 2)
        for session in sessions:
            session.renew()
        assert [client.whoami().name for client in clients] == names
