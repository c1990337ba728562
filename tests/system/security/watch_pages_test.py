"""A watch gets each event that it may read exactly once, however its pages are cut (A9)."""

import pathlib

from secured import Ca, SecuredCell, holdfast


def test_small_pages_skip_hidden_events_in_memory_and_in_the_record(tmp_path: pathlib.Path) -> None:
    ca = Ca(tmp_path)
    keys = [f"keys/{kind}/{i}" for i in range(50) for kind in ("open", "hidden")]
    with SecuredCell(ca, nodes=1) as cell:
        with holdfast.connect(cell.endpoints, tls=cell.admin, timeout=30) as admin:
            admin.txn(then=[("put", key, b"x" * 4000) for key in keys])
            for args in (["set", "admin", "", "admin"], ["set", "reader", "keys/open/", "read"],
                         ["enable", "--force"]):
                assert cell.lockctl("--timeout", "20s", "acl", *args).returncode == 0
        reader = ca.client("reader")
        for source in "memory", "the record":
            if source == "the record":
                cell.wait_recorded()  # after a restart, recorded events are not in memory
                cell.restart(1, "required")
            with (holdfast.connect(cell.endpoints, tls=reader, timeout=30) as client,
                  client.watch("keys/", from_revision=1) as watch):
                assert [watch.next(30).name for _ in keys[::2]] == keys[::2], source
                assert watch.next(0.1) is None, source
