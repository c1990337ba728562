"""Certificates for tests, and cells that use them."""

import json
import os
import subprocess
import sys

from cell import binary, own_address, wait_for
from watched_cell import WatchedCell

sys.path.insert(0, str(binary("bindings/python/holdfast/__init__.py").parents[1]))
import holdfast  # noqa: E402

DAY = 24 * 3600


def lockctl(*args, env=None, **how):
    return subprocess.run([str(binary("bindings/cli/lockctl")), *map(str, args)],
                          capture_output=True, text=True, timeout=60, check=False,
                          env={**os.environ, **(env or {})}, **how)


def clock_ahead(seconds):
    """The environment of a process whose wall clock is so far ahead."""
    return {"LD_PRELOAD": str(binary("tests/cluster/libskewed_clock.so")),
            "WALL_CLOCK_AHEAD": str(seconds)}


class Ca:
    """A directory that `lockctl cert` has filled."""

    def __init__(self, directory):
        self.directory = directory
        self.file, _ = self.make("ca")

    def make(self, *args):
        """The files of a new certificate and of its key."""
        done = lockctl("-o", "json", "cert", *args, "--out", self.directory)
        assert done.returncode == 0, done.stderr
        made = json.loads(done.stdout)
        return made["file"], made["keyFile"]

    def node(self, *hosts):
        return holdfast.TLS(self.file, *self.make("node", *(hosts or [own_address()])))

    def client(self, name, *args):
        return holdfast.TLS(self.file, *self.make("client", name, *args))

    def signed_by_openssl(self, subject, *extensions):
        """A certificate as another tool makes it, with any subject."""
        cert, key = self.directory / "other.crt", self.directory / "other.key"
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ed25519", "-noenc", "-utf8", "-subj", subject,
             "-CA", self.file, "-CAkey", self.directory / "ca.key", "-out", cert, "-keyout", key,
             *(word for each in extensions for word in ("-addext", each))],
            capture_output=True, timeout=60, check=True)
        return holdfast.TLS(self.file, cert, key)


def flags(tls):
    """As lockctl and holdfastd take these files."""
    return [f"--{name}={file}" for name, file in vars(tls).items() if file]


def variables(tls, prefix="HOLDFAST_"):
    return {prefix + name.upper(): str(file) for name, file in vars(tls).items() if file}


class SecuredCell(WatchedCell):
    """All nodes have one certificate, and a unix socket. Its own lockctl comes as `admin`."""

    def __init__(self, ca, mode="required", nodes=3, files=None, **how):
        super().__init__(nodes=nodes, start=False, **how)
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
            port = [] if self.nodes[i].joins else ["--listen", self.nodes[i].address]
            super().start(i, args=[*args, *port, "--listen", self.socket(i)])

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
