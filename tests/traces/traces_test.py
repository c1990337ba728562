"""The Go, Node and Java clients take exactly the actions that each trace expects."""

import os

import pytest

from players import BUILDERS, HERE, Player, why_not
from replay import replay


def cases():
    """A language without a toolchain is one skipped case, unless all players are required."""
    for language in BUILDERS:
        if not os.environ.get("TRACES_REQUIRE_ALL_PLAYERS") and (reason := why_not(language)):
            yield pytest.param(language, None, id=language, marks=pytest.mark.skip(reason=reason))
            continue
        for path in sorted(HERE.glob("*/*.txt")):
            if language == "java" and " socket=" in path.read_text(encoding="utf-8"):
                continue  # Java doesn't use unix sockets
            yield pytest.param(language, path, id=f"{language}-{path.stem}")


@pytest.fixture(scope="module", name="player")
def fixture_player(request, tmp_path_factory):
    with Player(BUILDERS[request.param](tmp_path_factory.mktemp(request.param))) as player:
        yield player


@pytest.mark.parametrize("player, path", list(cases()), indirect=["player"], scope="module")
def test_the_client_follows_the_trace(player, path):
    trace = path.read_text(encoding="utf-8")
    assert replay(trace, player) == trace
