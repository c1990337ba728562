"""With TLS, a node that has just restarted lets the other follower win the election (P7)."""

from cell import wait_for
from secured import Ca, SecuredCell


def knows_a_leader(node):
    return any(line["message"] == "role" and line["leader"] != "0"
               for line in node.log(since_start=True))


def test_the_older_follower_replaces_a_killed_leader(tmp_path):
    # With this timeout, the older follower is at least 0.48 s ahead, enough for a busy machine.
    with SecuredCell(Ca(tmp_path / "ca"), args=["--election", "4s"]) as cell:
        for _ in range(6):  # without the rule, each follower is equally likely to win
            leader = cell.wait_leader()
            restarted, older = cell.nodes.keys() - {leader}
            cell.kill(restarted)
            cell.start(restarted)
            wait_for(lambda: knows_a_leader(cell.nodes[restarted]), "the node follows again")
            cell.wait_caught_up()
            cell.kill(leader)
            assert cell.wait_leader() == older
            cell.start(leader)
            wait_for(lambda: knows_a_leader(cell.nodes[leader]), "the former leader follows")
