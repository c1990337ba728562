"""One table of endpoints and PEM files, which mean the same in all six clients."""

import base64
import collections
import contextlib
import itertools
import pathlib
import socket

import pytest

from cell import Cell, own_address, wait_for
from installed import run
from probes import FAILED, NATIVE, OK, PACKAGES, REFUSED
from secured import SecuredCell, by_openssl, holdfast

# The files are given by their contents. `expected` may be a dict by client, which has no entry for
# a client that may do as it likes.
Row = collections.namedtuple("Row", "expected endpoints cacert cert key", defaults=["", "", ""])


def apart(native, packages):
    return dict.fromkeys(NATIVE, native) | dict.fromkeys(PACKAGES, packages)


def with_files(expected, cacert="{ca}", cert="{cert}", key="{key}", endpoints="{tls}"):
    return Row(expected, endpoints, cacert, cert, key)


# The cell at {plain} has no TLS. The one at {tls} requires it, and gives locks only to alice.
ENDPOINTS = [
    *(Row(OK, text) for text in [
        "{plain}", "{plain}/", "http://{plain}", "http://{plain}/", "HTTP://{plain}",
        "{at_7420}", "{at_7420}/", "http://{at_80}", "{ipv6}", "http://{ipv6}/",
        "localhost:{local_port}", "http://LocalHost:{local_port}",
        " {plain} ", "{plain}\r\n", "{plain},", ",{plain}", "{dead},,{plain}", "{dead}, {plain}",
        "{dead} {plain}", "{dead}\t{plain}", "{dead}\n{plain}\n", "http://{dead} {at_7420}",
        "unix:{socket},{plain}", "{plain} unix:{socket}"]),
    *(Row(apart(OK, OK) | {"java": REFUSED}, text)
      for text in ["unix:{socket}", "unix://{socket}"]),
    Row(dict.fromkeys([*NATIVE, "go"], OK), "unix:{socket} with spaces"),
    *(Row(REFUSED, text) for text in [
        "ftp://{plain}", "tcp://{plain}", "http://", ":{local_port}", "{digits}", "{host} {digits}",
        "{host}:0", "{host}:65536", "{host}:port", "::ffff:{host}", "{dead};{plain}", '"{plain}"',
        "unix:", "{plain},{host}:port"]),
    Row(apart(REFUSED, FAILED), "http://{plain}/path/of/a/proxy"),
    *(with_files(OK, endpoints=text) for text in [
        "{tls}", "https://{tls}", "HTTPS://{tls}/", "https://{at_443}", "{dead} https://{tls}"]),
    # What asks for TLS never goes plain.
    Row(apart(REFUSED, FAILED), "https://{plain}"),
    with_files(FAILED, endpoints="https://{plain}"),
    with_files(FAILED, endpoints="{plain}"),
    *(with_files(REFUSED, endpoints=text) for text in [
        "http://{plain}", "HTTP://{plain}", "{tls},http://{plain}", "http://{plain} https://{tls}",
        "unix:{socket},http://{plain}"]),
    with_files(REFUSED, cert="", key="", endpoints="http://{plain}"),
    with_files(REFUSED, cacert="", endpoints="http://{plain}"),
    *(Row(REFUSED, text) for text in [
        "http://{plain},https://{tls}", "HTTPS://{tls} HTTP://{plain}", "{plain},https://{tls}"]),
    Row(apart(REFUSED, OK) | {"java": FAILED}, "unix:{socket},https://{dead}"),
]

# {id} is that of the cell at {plain}. {kin} has the same first half, and {foreign} the same second.
CELLS = [
    *(Row(OK, text) for text in [
        "{plain},cell:{id}", "cell:{id},{plain}", "{dead} cell:{id}\t{plain}", "{plain},cell:{ID}",
        "cell:{id},{plain},cell:{ID}", "{plain},cell:{kin}", "unix:{socket} cell:{id} {plain}"]),
    *(Row(apart(OK, OK) | {"java": REFUSED}, text)
      for text in ["unix:{socket},cell:{id}", "unix:{socket} cell:{id}"]),
    Row(FAILED, "{plain},cell:{foreign}"),
    Row(FAILED, "{plain},cell:1234567890123456"),
    *(Row(REFUSED, text) for text in [
        "cell:{id}", "cell:{id},cell:{id},", "{plain},cell:{id},cell:{foreign}",
        "{plain},cell:{id},cell:{kin}", "{plain},cell:", "{plain},cell:{id}0", "{plain},cell:{id}/",
        "{plain},cell:{id:.15}", "{plain},cell:{id:.15}g", "{plain},cell:0x{id:.14}",
        "{plain},cell:+{id:.15}", "{plain},cell: {id},cell:0", "{plain},CELL:{id}",
        "{plain},cell:{id}:7420", "{plain},http://cell:{id}", "{plain},cell:65536",
        "{plain},cell:0000000000000000", "unix:{socket} cell:x,{plain}"]),
]

# The ID as people paste it from `lockctl status` or from the console.
PASTED = [
    *(Row(outcome, text.replace("ITEM", form + cell))
      for outcome, cell in [(OK, "{ID}"), (FAILED, "{foreign}")]
      for form in ["cell ", "cell=", "Cell \t", "cell = "]
      for text in ["{plain},ITEM", "ITEM {plain}"]),
    Row(OK, "cell {id} cell {id} cell={id},{plain},cell:{id}"),
    *(Row(apart(outcome, outcome) | {"java": REFUSED}, text) for outcome, text in [
        (OK, "unix:{socket} cell {id}"), (OK, "unix:{socket} cell={id}"),
        (FAILED, "unix:{socket} cell {foreign}")]),
    *(Row(REFUSED, text) for text in [
        "cell {id}", "cell={id}", "{plain} cell {id} cell {foreign}",
        "{plain},cell={id},cell:{foreign}", "{plain},cell=", "{plain},cell={id:.15}",
        "{plain},cell={id}0", "{plain},cell=7420", "{plain},cell 0000000000000000"]),
    # An ID that was cut short or separated from its word must not leave the cell unpinned.
    *(Row(REFUSED, text) for text in [
        "{plain},cell {id:.8}", "Cell {id:.8} {plain}", "{plain} CELL", "cell", "{plain},cell,{id}",
        "{plain},cell {id}0", "{plain},cell = {id:.8}", "{plain},cell {id},cell",
        "unix:{socket} cell {id:.8}", "unix:{socket} Cell {id:.8},{plain}", "unix:{socket},cell",
        "unix:{socket} CELL={id:.8}"]),
]

# {ca} is an intermediate one below {root}.
FILES = [
    *(with_files(OK, *(form.replace("PEM", name) for name in ("ca", "cert", "key"))) for form in [
        "\ufeff{PEM}", "{PEM:crlf}", "\ufeff{PEM:crlf}", "{PEM:stripped}", "{PEM:blanks}",
        "\n\n{PEM}\n\n", "Bag Attributes\n    friendlyName: Zoë\n{PEM}# the end\n"]),
    *(with_files(OK, cert=both, key=both) for both in [
        "{cert}{key}", "{key}{cert}", "{cert}{ca}{key}", "\ufeff{cert}\ufeff{key}",
        "\ufeff{key}\ufeff{cert}"]),
    *(with_files(OK, cacert=text) for text in [
        "{root}", "{root}{ca}", "{other}{ca}", "\ufeff{other}\ufeff{ca}", "{other_key}{ca}"]),
    with_files(OK, key="{sec1}"),
    with_files(OK, key="{parameters}{sec1}"),
    with_files(OK, cert="{rsa}", key="{pkcs1}"),
    with_files(OK, cert="{ed25519}", key="{ed25519_key}"),
    *(with_files(REFUSED, key=text) for text in ["{encrypted}", "{other_key}", "{cert}", "\n"]),
    *(with_files(REFUSED, cacert=text) for text in ["{key}", "\n"]),
    with_files(REFUSED, cert="{key}"),
    with_files(FAILED, cacert="{other}"),
    with_files(FAILED, cert="", key=""),
]
NUMBERS = itertools.count()


class Pem(str):
    def __format__(self, form):
        return {"": self[:], "crlf": self.replace("\n", "\r\n"), "stripped": self.strip(),
                "blanks": self.replace("\n", " \n")}[form]


@pytest.fixture(scope="module", name="folder")
def fixture_folder(tmp_path_factory):
    return tmp_path_factory.mktemp("settings")


@pytest.fixture(scope="module", name="pems")
def fixture_pems(folder):
    p256, leaf = ("ec", "-pkeyopt", "ec_paramgen_curve:P-256"), "basicConstraints=CA:false"
    made = {name: by_openssl(folder, name, f"/CN={name}", key=p256) for name in ("root", "other")}
    ca = made["ca"] = by_openssl(folder, "ca", "/CN=cell", signer=made["root"], key=p256)
    made["node"] = by_openssl(folder, "node", "/CN=holdfast-node", leaf,
                              f"subjectAltName=IP:{own_address()}", signer=ca, key=p256)
    for name, key in ("cert", p256), ("rsa", ["rsa:2048"]), ("ed25519", ["ed25519"]):
        made[name] = by_openssl(folder, name, "/CN=alice", leaf, signer=ca, key=key)
    texts = {name + end: file.read_text()
             for name, files in made.items() for end, file in zip(("", "_key"), files)}
    for name, words in {"key": "pkey -in cert.key", "sec1": "pkey -traditional -in cert.key",
                        "pkcs1": "pkey -traditional -in rsa.key",
                        "encrypted": "pkey -aes128 -passout pass:secret -in cert.key",
                        "parameters": "ecparam -name prime256v1"}.items():
        texts[name] = run("openssl", *words.split(), cwd=folder)
    return {name: Pem(text) for name, text in texts.items()}


@pytest.fixture(scope="module", name="file_of")
def fixture_file_of(folder, pems):
    def file_of(contents):
        file = folder / f"{next(NUMBERS)}.pem"
        file.touch(0o600)
        file.write_bytes(contents.format(**pems).encode())
        return str(file)
    return file_of


def free_port(host, port=0):
    """None if this machine lets the test have none."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with contextlib.suppress(OSError), socket.create_server((host, port), family=family) as server:
        return server.getsockname()[1]
    return None


@pytest.fixture(scope="module", name="places")
def fixture_places(file_of):
    """What the rows' endpoints name. A place at which no node can listen here is None."""
    host = own_address()
    files = holdfast.TLS(*map(file_of, ["{ca}", "{node}{ca}", "{node_key}"]))
    places = {f"at_{port}": free_port(host, port) and host for port in (80, 443, 7420)}
    # A port without its host is an IPv4 address to a resolver. This one is the test's own.
    places["digits"] = int.from_bytes(socket.inet_aton(host), "big")
    tls = SecuredCell(None, nodes=1, files=files,
                      args=[f"--listen={host}:443"] if places["at_443"] else [])
    tls.admin = holdfast.TLS(*map(file_of, ["{ca}", "{cert}", "{key}"]))
    with tls, Cell(nodes=1, start=False) as plain:
        path = plain.directory / "s"
        local_port, ipv6_port = free_port("127.0.0.1"), free_port("::1")
        places.update(host=host, dead=f"{host}:7299", plain=plain.endpoints, tls=tls.endpoints,
                      socket=path, local_port=local_port, ipv6=ipv6_port and f"[::1]:{ipv6_port}")
        listened = [plain.endpoints, f"unix:{path}", f"127.0.0.1:{local_port}", places["ipv6"],
                    *(f"{host}:{port}" for port in (80, 7420) if places[f"at_{port}"])]
        plain.start(args=[f"--listen={each}" for each in listened if each])
        plain.wait_leader()
        own = plain.status()["cell"]
        places.update(id=own, ID=own.upper(), kin=own[:8] + "a" * 8, foreign="a" * 8 + own[8:])
        pathlib.Path(f"{path} with spaces").symlink_to(path)
        tls.change("acl", "set", "alice", "", "admin")
        wait_for(lambda: tls.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
        yield places


@pytest.mark.parametrize("table", [ENDPOINTS, CELLS, PASTED, FILES],
                         ids=["endpoints", "cells", "pasted", "files"])
def test_each_row_has_its_outcome(client, probe, places, file_of, table):
    trials = {}
    for expected, endpoints, *files in table:
        own = expected.get(client) if isinstance(expected, dict) else expected
        if own and all(place or f"{{{name}}}" not in endpoints for name, place in places.items()):
            trials[Row(own, endpoints, *files)] = Row(
                own, endpoints.format(**places), *(text and file_of(text) for text in files))
    lines, _ = probe(trials.values())
    wrong = [f"{row}: {line[:200]}" for row, line in zip(trials, lines)
             if line.split()[0] != row.expected]
    assert not wrong, "\n".join(wrong)


def test_the_variables_are_read_in_the_same_way(probe, places, file_of):
    endpoints = "unix:{socket}.gone HTTPS://{tls}/,\t{dead}\r\n".format(**places)
    both = file_of("\ufeff{cert}{key}")
    (line,), _ = probe([Row(OK, "")], HOLDFAST_ENDPOINTS=endpoints, HOLDFAST_CERT=both,
                       HOLDFAST_KEY=both, HOLDFAST_CACERT=file_of("{ca}"))
    assert line.split()[0] == OK, line


def test_a_pasted_id_in_the_variable_pins_the_cell(probe, places):
    for expected, item in (OK, "cell {id}"), (FAILED, "cell {foreign}"), (FAILED, "cell={foreign}"):
        endpoints = ("{plain}," + item).format(**places)
        (line,), _ = probe([Row(expected, "")], HOLDFAST_ENDPOINTS=endpoints)
        assert line.split()[0] == expected, (item, line)


def test_the_bare_word_cell_is_rejected_with_advice(probe, places):
    endpoints = "{plain},cell {id:.8}".format(**places)
    lines, _ = probe([Row(REFUSED, endpoints), Row(REFUSED, "")], HOLDFAST_ENDPOINTS=endpoints)
    for line in lines:
        assert line.split()[0] == REFUSED and "cell:ID" in line and "cell:7420" in line, line


@pytest.mark.needs("mounts")
def test_a_host_named_cell_needs_a_port_or_a_scheme(probe, places, tmp_path):
    port = places["plain"].split(":")[1]
    (tmp_path / "hosts").write_text(f"{places['host']} cell cell1\n")
    under = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"',
             tmp_path / "hosts"]
    texts = [f"cell:{port}", f"http://cell:{port}", *(["cell1"] if places["at_7420"] else []),
             *(["http://cell"] if places["at_80"] else [])]
    lines, _ = probe([Row(OK, text) for text in texts], under=under)
    assert [line.split()[0] for line in lines] == [OK] * len(texts), lines


@pytest.mark.needs("mounts")
def test_a_bare_id_is_a_host_name_and_gets_one_warning(probe, places, tmp_path):
    bare, port = "3ec47da2b179e6e1", places["plain"].split(":")[1]
    (tmp_path / "hosts").write_text(f"{places['host']} {bare}\n")
    under = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"',
             tmp_path / "hosts"]
    for endpoints, warnings in (f"{places['plain']},{bare}", 1), (f"{bare}:{port}", 0):
        (line,), stderr = probe([Row(OK, endpoints)], under=under)
        assert line.split()[0] == OK, line
        assert (line + stderr).count(f"write cell:{bare}") == warnings, (line, stderr)


def test_http_with_a_ca_from_the_environment_is_rejected_with_advice(probe, places, file_of):
    endpoints = "http://" + places["plain"]
    lines, _ = probe([Row(REFUSED, endpoints), Row(REFUSED, "")], HOLDFAST_ENDPOINTS=endpoints,
                     HOLDFAST_CACERT=file_of("{ca}"))
    for line in lines:
        assert line.split()[0] == REFUSED, line
        assert places["plain"] in line and "write https://" in line, line


def test_the_rejection_of_http_shows_no_password(probe, places, file_of):
    (line,), stderr = probe([Row(REFUSED, "http://me:hunter2@" + places["plain"], file_of("{ca}"))])
    assert line.split()[0] == REFUSED and "hunter2" not in line + stderr, (line, stderr)


def test_no_error_shows_a_key_that_was_given_in_place_of_its_file(probe, places, pems, file_of):
    texts = []
    for pem in pems["key"], pems["sec1"], pems["pkcs1"], pems["ed25519_key"]:
        body = pem.splitlines()[1:-1]
        texts += [pem, pem.replace("\n", " "), pem.replace("\n", "\\n"), "".join(body),
                  '"' + "\\n".join(body) + '"',
                  *(base64.b64encode((before + pem).encode()).decode() for before in ("", "#\n"))]
    good = Row(REFUSED, places["tls"], *map(file_of, ["{ca}", "{cert}", "{key}"]))
    trials = list(itertools.product(["cacert", "cert", "key"], texts))
    lines, stderr = probe([good._replace(**{setting: text}) for setting, text in trials])
    for (setting, text), line in zip(trials, lines):
        # A path's slashes may come back changed.
        assert text[40:62].replace("/", "") not in (line + stderr).replace("/", ""), setting
