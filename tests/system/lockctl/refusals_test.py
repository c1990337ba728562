"""Input that is too large is refused with the number of its limit, and crashes no program."""

import json
import os
import subprocess

import pytest

from cell import binary
from cell_fixtures import cell_fixture

cell = cell_fixture(nodes=1, scope="module")


def puts(count, size):
    return [["put", f"key/{i}", "x" * size] for i in range(count)]


def post(cell, path, body):
    return json.loads(subprocess.check_output(
        ["curl", "-s", "--noproxy", "*", "--json", "@-", f"{cell.nodes[1].address}/v1/{path}"],
        input=json.dumps(body), text=True, timeout=30))


@pytest.mark.parametrize("count, size, limit", [(129, 1, 128), (9, 60_000, 524_288)])
def test_a_large_transaction_is_refused_with_its_limit(cell, shell, count, size, limit):
    done = shell.run("txn", "-", input=json.dumps({"then": puts(count, size)}))
    assert done.returncode == 73 and done.stderr.count(f" {limit}") == 1, done.stderr
    session = post(cell, "sessions", {"ttlMs": 60_000})["session"]
    refused = post(cell, f"sessions/{session}/txn", {"seq": 1, "then": puts(count, size)})
    assert refused["error"]["message"].count(f" {limit}") == 1, refused


def test_a_refusal_from_the_log_has_its_limit(shell):
    for i in range(256):
        assert shell.code("drain", f"rack/{i}/", "--reason", "repair") == 0
    done = shell.run("drain", "last/", "--reason", "repair")
    assert done.returncode == 73 and "the limit policies is 256" in done.stderr


@pytest.mark.parametrize("reader", ["holdfastd", "lockctl", "cacert"])
@pytest.mark.parametrize("kind", ["huge", "endless", "deep"])
def test_a_file_that_cannot_be_settings_is_refused(cell, tmp_path, reader, kind):
    file = tmp_path / "holdfast/client.toml"
    file.parent.mkdir()
    if kind == "endless":
        file.symlink_to("/dev/zero")
    else:
        file.write_text(f'endpoints = ["{cell.nodes[1].address}"]\n' + "a." * 400_000 + "a = 1\n")
    if kind == "huge":
        os.truncate(file, 8 << 30)
    lockctl = binary("bindings/cli/lockctl")
    command = {"holdfastd": [binary("daemon/holdfastd"), "--check-config", "--config", file],
               "lockctl": [lockctl, "status"],
               "cacert": [lockctl, "--endpoints", cell.nodes[1].address, "--cacert", file,
                          "status"]}[reader]
    env = {name: value for name, value in os.environ.items() if name != "HOLDFAST_ENDPOINTS"}
    done = subprocess.run(command, env={**env, "XDG_CONFIG_HOME": str(tmp_path)},
                          capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == 78 and str(file) in done.stderr, done.stderr
    assert kind != "huge" or "1048576 bytes" in done.stderr
