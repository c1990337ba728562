"""An error message is one printable line, whatever text of another user it quotes."""

import json
import sys
import unicodedata

import pytest

from cell_fixtures import cell_fixture
from http_api import apis
from secured import holdfast

cell = cell_fixture(nodes=1, scope="module")

TEXT = "é\n\r\t\x1b[2J\x7f\x9b\u2028\u202e\U000e0041\\日本"
SHOWN = r"é\n\r\t\x1b[2J\x7f\u009b\u2028\u202e\U000e0041\日本"


def exceed_quota(cell, prefix, reason):
    """Returns the message of Python's error, which is that of the C++ library."""
    done = cell.lockctl("quota", "set", "--prefix", prefix, "--locks", "1", "--reason", reason)
    assert done.returncode == 0, done.stderr
    apis(cell)[0].open(ttlMs=600_000).hold(prefix + "first")
    with holdfast.connect(cell.endpoints) as client, pytest.raises(holdfast.Error) as raised:
        client.lock(prefix + "second").acquire()
    assert raised.value.code == "resourceExhausted"
    return str(raised.value)


def test_the_reason_of_a_quota_is_escaped_by_every_client(cell, shell):
    assert SHOWN in exceed_quota(cell, "quota/", TEXT)
    assert SHOWN in apis(cell)[0].open().acquire("quota/second").message
    typed = ["run", "quota/second", "--", "true"]
    assert SHOWN in shell.run(*typed).stderr
    assert SHOWN in json.loads(shell.run("-o", "json", *typed).stderr)["error"]["message"]
    assert TEXT in [quota["reason"] for quota in shell.objects("quota", "ls")]


def test_the_reason_of_a_drain_is_exact_only_in_its_field(cell, shell):
    assert shell.code("drain", "drained/", "--reason", TEXT) == 0
    refused = apis(cell)[0].open().acquire("drained/lock", wait=False)
    assert SHOWN in refused.message and refused.body["error"]["reason"] == TEXT
    said = shell.run("run", "-n", "drained/lock", "--", "true").stderr
    assert "drained" in said and said.removesuffix("\n").isprintable()


def test_the_name_of_a_lock_is_exact_only_in_its_field(shell):
    name = "cycle\u2028\u202eend"
    inner = shell.command("-o", "json", "run", name, "--", "true")
    error = json.loads(shell.run("run", name, "--", *inner).stderr)["error"]
    assert error["code"] == "deadlock" and r"cycle\u2028\u202eend" in error["message"]
    assert error["lock"] == name


def test_exactly_the_control_and_invisible_characters_are_escaped(cell):
    def category(code):
        return unicodedata.category(chr(code))

    odd = {code for code in range(1, sys.maxunicode) if category(code) in ("Cc", "Cf", "Zl", "Zp")}
    neighbors = {code + step for code in odd for step in (-1, 1)} - odd - {0}
    plain = "".join(chr(code) for code in sorted(neighbors) if category(code) != "Cn")
    assert exceed_quota(cell, "odd/", "".join(map(chr, odd))).isprintable()
    assert plain in exceed_quota(cell, "plain/", plain)
