"""The Go, Node and Java clients take exactly the actions that each trace expects."""

import pytest

from players import BUILDERS, HERE, Player
from replay import replay


@pytest.fixture(scope="module", name="player", params=BUILDERS)
def fixture_player(request, tmp_path_factory):
    with Player(BUILDERS[request.param](tmp_path_factory.mktemp(request.param))) as player:
        yield player


@pytest.mark.parametrize("path", sorted(HERE.glob("*/*.txt")), ids=lambda path: path.stem)
def test_the_client_follows_the_trace(player, path):
    trace = path.read_text(encoding="utf-8")
    assert replay(trace, player) == trace
