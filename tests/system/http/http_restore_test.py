"""Requests for events in a restored cell, whose restore deleted keys without an event."""

from cell import Cell
from http_api import Api


def test_a_watch_from_before_a_restore_fails_but_the_history_can_be_read():
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        api, cursors = Api(cell.endpoints), []
        for value in "first", "second":
            session = api.open()
            put = session.post("txn", then=[["put", "workers/a", value, session.lease]]).ok()
            cursors += [int(put["revision"]), int(put["revision"]) + 1000]
            cell.restore(cell.save_backup())
        first = int(api.get("events", after=cursors[-1]).ok()["items"][0]["revision"])

        for after in cursors:
            for selected in {"prefix": "workers/"}, {"name": "other"}, {"stale": "true"}:
                response = api.get("events", after=after, waitMs=1, **selected)
                assert response.code == (410, "compacted")
                assert response.body["error"]["oldest"] == str(first)
        assert api.get("events", after=first - 1, waitMs=1).ok()["items"][0]["cause"] == "new cell"
        for query in {"after": 1}, {"after": 0, "waitMs": 1}:
            events = api.get("events", prefix="workers/", **query).ok()["items"]
            assert events[0]["value"] == "first"
