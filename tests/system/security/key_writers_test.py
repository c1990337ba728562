"""The history names who wrote a key, and a lease shows its keys to those who may read them."""

import json

from secured import Ca, SecuredCell, holdfast, lockctl


def test_a_keys_event_names_its_writer_and_only_a_leases_end_names_the_owner(tmp_path):
    ca = Ca(tmp_path)
    with (SecuredCell(ca, nodes=1) as cell,
          holdfast.connect(cell.endpoints, tls=cell.admin, timeout=30) as admin,
          holdfast.connect(cell.endpoints, tls=ca.client("worker"), timeout=30) as worker):
        with worker.session(ttl=60) as session:
            grant = session.lock("shard").acquire()
            worker.put("w/a", "ready", lease=session, guard=grant)
            admin.put("w/a", "draining", lease=session.lease)
            admin.delete("w/a")
            worker.txn([grant.guard()], [("put", "w/kept", ""), ("put", "w/b", "", session)])
        lease, token = session.lease, str(grant.token)
        for source in "memory", "the record":
            printed = cell.change("-o", "json", "history", "w/").splitlines()
            assert [(each["type"], each["owner"]["name"], each["token"], each["lease"])
                    for each in map(json.loads, printed)] == [
                ("put", "worker", token, lease), ("put", "admin", "0", lease),
                ("delete", "admin", "0", lease), ("put", "worker", token, ""),
                ("put", "worker", token, lease), ("delete", "worker", "0", lease)], source
            deleted = cell.change("history", "w/a").splitlines()[-1]
            assert deleted.split()[-4:] == ["delete", "w/a", "-", "[admin]"]
            cell.wait_recorded()
            cell.restart(1, "required")


def test_the_lease_of_an_unauthenticated_client_shows_only_readable_keys(tmp_path):
    ca = Ca(tmp_path)
    with SecuredCell(ca, nodes=1) as cell:
        def anonymous(*args):
            done = lockctl("--endpoints", cell.endpoints, "--cacert", ca.file, "-o", "json", *args)
            assert done.returncode == 0, done.stderr
            return json.loads(done.stdout)

        for rule in ("admin", "", "admin"), ("*", "open/", "use"), ("*", "hidden/", "use"):
            cell.change("acl", "set", *rule)
        cell.change("acl", "enable")
        lease = anonymous("lease", "open", "--ttl", "10m")["lease"]
        for key in "open/a", "hidden/a":
            anonymous("key", "put", "--lease", lease, key, "")
        cell.change("acl", "rm", "*", "hidden/")
        shown = anonymous("lease", "show", lease)
        assert (shown["keys"], shown["keyCount"]) == (["open/a"], 1)
        assert "hidden/a" in cell.change("lease", "show", lease)
