"""JSON that programs write means what it says, and lockctl reads back whatever it prints."""

import base64
import json
import random

import pytest

from cell_fixtures import cell_fixture

USAGE = 2
# Escapes, controls, invisible characters, the edges of UTF-8's lengths, and surrogate pairs.
LETTERS = ('aZ0 "\\<>&\x7f\x80\x9f\xa0é\u07ff\u0800\u200b\u2028\u202e'
           '日\ufeff\uffff😀\U000e0041\U0010ffff')

cell = cell_fixture(nodes=1, scope="module")


def txn(shell, text):
    done = shell.run("-q", "-o", "json", "txn", input=text)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def random_value(dice):
    text = "".join(dice.choices(LETTERS + "".join(map(chr, range(32))), k=dice.randrange(40)))
    raw = b"\xff" + dice.randbytes(dice.randrange(200))
    return dice.choice([text, text, {"base64": base64.b64encode(raw).decode()}])


@pytest.mark.parametrize("seed", range(4))
def test_whatever_is_printed_can_be_read_back(shell, seed):
    dice = random.Random(seed)
    printable = [letter for letter in LETTERS if not "\x7f" <= letter <= "\x9f"]
    keys = {f"{seed}/{i}" + "".join(dice.choices(printable, k=8)): random_value(dice)
            for i in range(30)}
    txn(shell, json.dumps({"then": [["put", *pair] for pair in keys.items()]},
                          ensure_ascii=seed % 2 == 0))
    lines = shell.run("-o", "json", "key", "ls", f"{seed}/").stdout.splitlines()
    assert {(pair := json.loads(line))["key"]: pair["value"] for line in lines} == keys
    compares = []
    for line in lines:  # in lockctl's own spelling
        key, rest = line.removeprefix('{"key":').split(',"value":', 1)
        value, rest = rest.rsplit(',"createRevision":', 1)
        compares += [f'["value",{key},"==",{value}]', f'["create",{key},"==",{rest.split(",")[0]}]']
    assert txn(shell, '{"compare":[' + ",".join(compares) + "]}")["succeeded"]


def test_numbers_have_64_bits(shell):
    for number in 2**53 + 1, 2**64 - 1, str(2**64 - 1), 1e3:
        assert txn(shell, json.dumps({"compare": [["version", "none", "<", number]]}))["succeeded"]


def test_a_byte_order_mark_is_skipped(shell):
    assert txn(shell, '\ufeff{"then":[["get","none"]],"orelse":null}')["results"] == [None]


def test_a_line_end_in_a_string_is_taken_with_a_warning(shell):
    done = shell.run("txn", input='{"then":\n[["put","pasted","a\\"\nb"]]}')
    assert done.returncode == 0 and "warning" in done.stderr
    assert shell.object("key", "get", "pasted")["value"] == 'a"\nb'


@pytest.mark.parametrize("text, says", [
    ('{"then":\n  [}', "line 2, column 4"),
    ('{"then":[["put","k","\\ud83d"]]}', "surrogate"),
    ('{"then":[["get","k"]]} {}', "end of input"),
    ('{"then":[],"then":[["get","k"]]}', "twice"),
    ('{"then":[["put","k","v",""]]}', "then[0][3]"),
    (f'{{"compare":[["version","k","<",{2**64}]]}}', "whole number"),
    ('{"compare":[["version","k","<",9007199254740993.0]]}', "whole number"),
    pytest.param("[" * 100_000, "16 levels", id="deep"),
    pytest.param(" " * 5_000_000, "bytes", id="large"),
])
def test_an_error_names_its_place(shell, text, says):
    done = shell.run("txn", input=text)
    assert done.returncode == USAGE and says in done.stderr
