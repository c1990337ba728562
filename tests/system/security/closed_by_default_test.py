"""Nobody gets into a new cell, and no second cell appears, merely because a setting is missing."""

import http.client
import ssl

import pytest

from cell import Cell, binary
from network import Network
from secured import Ca, SecuredCell, holdfast, lockctl, variables

REFUSED = 78
NO_PERMISSION = 77


@pytest.fixture(name="ca")
def fixture_ca(tmp_path):
    return Ca(tmp_path)


def without_certificate(ca, node, *args):
    return lockctl("--endpoints", node.address, "--cacert", ca.file, *args)


def get_without_certificate(ca, node, path):
    context = ssl.create_default_context(cafile=ca.file)
    connection = http.client.HTTPSConnection(node.address, context=context, timeout=20)
    connection.request("GET", path)
    response = connection.getresponse()
    return response.status, response.read().decode()


def test_required_tls_without_rules_rejects_a_client_without_a_certificate(ca, tmp_path):
    with SecuredCell(ca) as cell:
        assert cell.lockctl("key", "put", "secret", "value").returncode == 0
        for node in cell.nodes.values():
            for args in (["key", "get", "secret"], ["snapshot", "save", tmp_path / "copy"],
                         ["run", "job", "--", "true"], ["member", "remove", "3"]):
                done = without_certificate(ca, node, *args)
                assert done.returncode == NO_PERMISSION and "lockctl cert client" in done.stderr
            for path in "/v1/keys", "/v1/status":
                status, text = get_without_certificate(ca, node, path)
                assert status == 403 and "lockctl cert client" in text
        relayed = lockctl("--endpoints", cell.socket(cell.follower()), "key", "get", "secret")
        assert relayed.stdout == "value\n"


def test_a_node_with_optional_tls_relays_no_such_client_to_the_leader(ca):
    secured = SecuredCell(ca, args=["--election", "3s"])
    secured.nodes[2].env["HOLDFASTD_TLS"] = "optional"
    with secured as cell:
        if cell.wait_leader() != 1:
            cell.change("leader", "transfer", 1)
        assert cell.lockctl("key", "put", "secret", "value").returncode == 0
        done = without_certificate(ca, cell.nodes[2], "key", "put", "secret", "other")
        assert done.returncode != 0 and "client certificate" in done.stderr
        status, text = get_without_certificate(ca, cell.nodes[2], "/v1/leases")
        assert status == 403, text


def test_a_rule_admits_such_a_client_until_the_rules_are_disabled(ca):
    with SecuredCell(ca, nodes=1) as cell:
        for args in (["set", "admin", "", "admin"], ["set", "*", "public/", "read"], ["enable"]):
            assert cell.lockctl("acl", *args).returncode == 0
        assert cell.lockctl("key", "put", "public/a", "value").returncode == 0
        with holdfast.connect(cell.endpoints, tls=holdfast.TLS(ca.file)) as connected:
            assert connected.get("public/a").value == b"value"
            assert cell.lockctl("acl", "disable").returncode == 0
            with pytest.raises(holdfast.Error, match="requires a client certificate"):
                connected.get("public/a")


def test_a_joining_node_tells_such_a_client_to_retry(ca):
    with SecuredCell(ca, nodes=1) as cell:
        for args in (["set", "admin", "", "admin"], ["set", "*", "public/", "read"], ["enable"]):
            assert cell.lockctl("acl", *args).returncode == 0
        cell.join(2)
        cell.wait_logged(2, "serving HTTP")
        status, text = get_without_certificate(ca, cell.nodes[2], "/v1/keys?prefix=public/")
        assert status == 503 and "access rules yet" in text


def start_alone(cell, *args):
    node = cell.nodes[1]
    node.spawn([*node.enter, binary("daemon/holdfastd"), "--data-dir", node.data_dir, "--listen",
                node.address, "--log-format", "json", *args], {})


@pytest.mark.needs("networks")
@pytest.mark.parametrize("given, missing", [
    ([], ["`join`", "`cluster`", "lockctl init", 'tls = "off"']),
    (["--tls", "off"], ["`join`", "`cluster`"]),
    (["--cluster", "1=lock1:7420"], ["lockctl init", 'tls = "off"']),
    (["--join", "lock2:7420"], ["lockctl init", 'tls = "off"'])])
def test_an_empty_node_on_a_network_names_the_settings_that_it_lacks(given, missing):
    with Network(1, "client") as network, Cell(nodes=1, start=False, network=network) as cell:
        start_alone(cell, *given)
        assert cell.wait_exit(1) == REFUSED
        reason = cell.nodes[1].log()[-1]["reason"]
        words = ["`join`", "`cluster`", "lockctl init", 'tls = "off"']
        assert [each for each in words if each in reason] == missing
        assert not cell.nodes[1].data_dir.exists()


@pytest.mark.needs("networks")
def test_a_node_that_never_got_its_cell_is_empty_too():
    with Network(1, 2, 3, "client") as network, Cell(start=False, network=network) as cell:
        cell.start(1)
        cell.wait_logged(1, "listening")
        assert cell.stop(1) == 0
        start_alone(cell, "--tls", "off")
        assert cell.wait_exit(1) == REFUSED


def test_an_empty_node_with_certificates_needs_the_setting(ca):
    with Cell(nodes=1, env=variables(ca.node(), "HOLDFASTD_")) as cell:
        assert cell.wait_exit(1) == REFUSED and cell.nodes[1].logged("was given certificates")
