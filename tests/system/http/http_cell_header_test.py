"""Holdfast-Cell names the cell that a response comes from, and Holdfast-Leader its leader."""

import pytest

from cell import RESTORE_NOW, Cell
from cell_fixtures import cell_fixture
from http_api import JSON, ROUTES, Api, apis, open_socket, read_answer
from secured import SecuredCell

cell = cell_fixture(nodes=3, scope="module", args=["--election", "3s"])


def cell_in(answer):
    (named,) = answer.headers.get_all("Holdfast-Cell", [None])
    return named


@pytest.fixture(scope="module", name="own")
def fixture_own(cell):
    return apis(cell)[0].get("status").ok()["cell"]


@pytest.mark.parametrize("method, path", sorted(ROUTES))
def test_each_route_names_the_cell_on_the_leader_and_on_a_follower(cell, own, method, path):
    leader, follower, _ = apis(cell)
    for api, named in (leader, None), (follower, [leader.address]):
        session = api.open()
        answer = api.send(method, path.format(session=session.id), {} if method == "POST" else None)
        assert cell_in(answer) == own == session.id.partition("-")[0]
        assert answer.headers.get_all("Holdfast-Leader") == named


def test_errors_and_long_polls_name_the_cell(cell, own):
    api = apis(cell)[1]
    api.open().hold("a")
    revision = api.get("keys").ok()["revision"]
    answers = [api.get("events", name="b", after=revision, waitMs=100),
               api.send("HEAD", "/v1/no-such-route"),
               api.send("POST", "/v1/sessions", {}, {**JSON, "Origin": "http://example.test"}),
               api.send("POST", "/v1/lock", {}),
               api.open().acquire("a", wait=False),
               api.send("POST", "/v1/sessions/" + "f" * 16 + api.open().id[16:] + "/renew", {}),
               api.send("GET", "/v1/status", None, {"Host": "example.test"}),
               api.open().acquire("a", waitMs=100)]
    with open_socket(api.address) as connection:
        connection.sendall(b"GET /v1/status HTTP/1.1\r\nno colon\r\n\r\n")
        answers.append(read_answer(connection))
    assert [each.status for each in answers] == [200, 404, 403, 405, 409, 410, 421, 423, 400]
    assert {cell_in(each) for each in answers} == {own}
    assert [each.status for each in answers if "Holdfast-Leader" not in each.headers] == [
        403, 421, 400]


def test_a_node_that_requires_tls_names_its_cell_when_it_rejects_a_client(ca):
    """A client must be able to tell this rejection from one by its own cell."""
    with SecuredCell(ca, nodes=1) as secured:
        refused = Api(secured.endpoints).get("lock", name="a")
        assert refused.code == (403, "unauthenticated")
        assert cell_in(refused) == Api(secured.endpoints, secured.admin).get("status").ok()["cell"]


def test_a_node_names_no_cell_until_it_has_one_even_if_the_request_is_older():
    with Cell(nodes=3, start=False) as late:
        late.start(1)
        late.wait_logged(1, "listening")
        api = Api(late.nodes[1].address)
        assert cell_in(api.get("status", stale="true")) is None
        with open_socket(api.address) as connection:
            connection.sendall(b"GET /v1/events?stale=true&name=a&waitMs=60000 HTTP/1.1\r\n"
                               b"Host: localhost\r\n\r\n")
            assert cell_in(api.get("status", stale="true")) is None  # it has read the poll by now
            late.start()
            api.open().hold("a")
            polled = read_answer(connection)
        assert [event["type"] for event in polled.ok()["items"]] == ["grant"]
        assert cell_in(polled) == api.get("status").ok()["cell"]


def test_a_follower_does_not_forward_to_another_cell_at_the_address_of_its_leader():
    with Cell(nodes=3, args=["--election", "3s"]) as first, Cell(nodes=1, start=False) as other:
        leader, follower, _ = apis(first)
        token, own = follower.open().hold("a"), follower.get("status").ok()["cell"]
        first.kill(first.wait_leader())
        other.nodes[1].address = leader.address
        other.start()
        other.wait_leader()
        assert cell_in(leader.get("lock", name="a")) not in (own, None)
        answer = follower.get("lock", name="a")
        assert (cell_in(answer), [each["token"] for each in answer.ok()["holders"]]) == (
            own, [token])


def test_a_restored_node_names_its_new_cell(tmp_path):
    with Cell(nodes=1) as lone:
        (api,) = apis(lone)
        before = cell_in(api.get("keys"))
        lone.change("snapshot", "save", tmp_path / "cell.hf")
        lone.stop(1)
        lone.wipe(1)
        lone.change(*RESTORE_NOW, tmp_path / "cell.hf", "--cluster", lone.founders,
                    "--data-dir", lone.nodes[1].data_dir)
        lone.start()
        lone.wait_leader()
        assert before != cell_in(api.get("keys")) == api.get("status").ok()["cell"]
