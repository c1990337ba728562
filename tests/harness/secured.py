"""Certificates for tests, and cells that use them."""

import json
import os
import pathlib
import subprocess
import sys

from cell import binary, clocks, own_address, wait_for
from watched_cell import WatchedCell

sys.path.insert(0, str(binary("bindings/python/holdfast/__init__.py").parents[1]))
import holdfast  # noqa: E402

DAY = 24 * 3600


def lockctl(*args, env=None, under=(), **how):
    return subprocess.run([*under, str(binary("bindings/cli/lockctl")), *map(str, args)],
                          capture_output=True, text=True, timeout=60, check=False,
                          env={**os.environ, **(env or {})}, **how)


def clock_ahead(seconds):
    """The environment of a process whose wall clock is so far ahead."""
    return clocks(WALL_CLOCK_AHEAD=seconds)


def shifted(seconds):
    """What precedes a command that makes certificates at another time. OpenSSL asks time()."""
    return ["env", "ASAN_OPTIONS=verify_asan_link_order=0", "faketime", "-f", f"{seconds:+d}"]


class Ca:
    """A directory that `lockctl cert` has filled."""

    def __init__(self, directory):
        self.directory = directory
        self.file, _ = self.make("ca")

    def make(self, *args, under=()):
        """The files of a new certificate and of its key."""
        done = lockctl("-o", "json", "cert", *args, "--out", self.directory, under=under)
        assert done.returncode == 0, done.stderr
        made = json.loads(done.stdout)
        return made["file"], made["keyFile"]

    def node(self, *hosts):
        return holdfast.TLS(self.file, *self.make("node", *(hosts or [own_address()])))

    def client(self, name, *args):
        return holdfast.TLS(self.file, *self.make("client", name, *args))

    def short_lived(self, name, seconds):
        made = self.make("client", name, "--days", "1", under=shifted(seconds - DAY))
        return holdfast.TLS(self.file, *made)

    def signed_by_openssl(self, subject, *extensions):
        """A certificate as another tool makes it, with any subject."""
        cert, key = self.directory / "other.crt", self.directory / "other.key"
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ed25519", "-noenc", "-utf8", "-subj", subject,
             "-CA", self.file, "-CAkey", self.directory / "ca.key", "-out", cert, "-keyout", key,
             *(word for each in extensions for word in ("-addext", each))],
            capture_output=True, timeout=60, check=True)
        return holdfast.TLS(self.file, cert, key)


def files_of(tls):
    return {name: file for name in ("cacert", "cert", "key") if (file := getattr(tls, name))}


def flags(tls):
    """As lockctl and holdfastd take these files."""
    return [f"--{name}={file}" for name, file in files_of(tls).items()]


def variables(tls, prefix="HOLDFAST_"):
    return {prefix + name.upper(): str(file) for name, file in files_of(tls).items()}


class SecuredCell(WatchedCell):
    """All nodes have one certificate, and a unix socket. Its own lockctl comes as `admin`."""

    def __init__(self, ca, mode="required", nodes=3, files=None, **how):
        super().__init__(nodes=nodes, start=False, **how)
        self.more_args = {}  # by node
        self.files = files or ca.node()
        self.admin = ca.client("admin") if ca and mode != "off" else None
        self.env.update(variables(self.files, "HOLDFASTD_"), HOLDFASTD_TLS=mode)

    def __enter__(self):
        try:
            self.start()
            self.wait_leader()
        except BaseException:
            self.close()
            raise
        return self

    def socket(self, i):
        return f"unix:{self.directory}/{i}.sock"

    def start(self, *ids, args=()):
        for i in ids or self.nodes:
            node = self.nodes[i]
            port = [] if node.joins or node.listed else ["--listen", node.address]
            super().start(i, args=[*args, *self.more_args.get(i, []), *port,
                                   "--listen", self.socket(i)])

    def lockctl(self, *args, **how):
        return super().lockctl(*(flags(self.admin) if self.admin else []), *args, **how)

    def restart(self, i, mode):
        """As an operator does it: the next node waits until this one is ready again."""
        assert self.stop(i) == 0
        self.nodes[i].env["HOLDFASTD_TLS"] = mode
        self.nodes[i].clear_log()
        self.start(i)
        self.wait_logged(i, "serving HTTP")
        wait_for(lambda: self.ask(i, "/readyz")[0] == 200, f"node {i} is ready", interval=0.05)

    def follower(self):
        leader = self.wait_leader()
        return next(i for i, node in self.nodes.items() if i != leader and node.running)


def by_openssl(directory, stem, subject, *extensions, signer=None, key=("rsa:2048",), under=()):
    """STEM.crt and STEM.key as a company's CA makes them. Without a `signer` it is a root."""
    cert, own_key = directory / f"{stem}.crt", directory / f"{stem}.key"
    signing = ["-CA", signer[0], "-CAkey", signer[1]] if signer else []
    subprocess.run(
        [*under, "openssl", "req", "-x509", "-newkey", *key, "-noenc", "-subj", subject, *signing,
         "-out", cert, "-keyout", own_key,
         *(word for each in extensions for word in ("-addext", each))],
        capture_output=True, timeout=60, check=True)
    return cert, own_key


def put_in_place(place, *sources):
    draft = place.with_suffix(".new")
    draft.write_text("".join(pathlib.Path(source).read_text() for source in sources))
    draft.chmod(0o600)
    draft.replace(place)


def fingerprint(tls):
    return json.loads(lockctl("-o", "json", "cert", "show", tls.cert).stdout)["fingerprint"]
