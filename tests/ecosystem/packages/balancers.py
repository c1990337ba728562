"""nginx and haproxy in front of a cell, with the settings that the manual shows."""

import contextlib
import itertools
import re
import shutil
import socket
import subprocess

from cell import ROOT, wait_for

_ports = itertools.count(7200)
PAGES = {"http": "docs/http.md", "tcp": "docs/clients.md"}
STREAM_MODULE = ROOT / "build/tools/usr/lib/nginx/modules/ngx_stream_module.so"


def documented(kind, cell, address, mode="http"):
    text = (ROOT / PAGES[mode]).read_text(encoding="utf-8")
    settings = re.search(f"```{kind}\n(.*?)```", text, re.DOTALL)[1]
    for i, node in cell.nodes.items():
        settings = settings.replace(f"lock{i}:7420 check port 7430", f"lock{i}:7420 check port "
                                    + cell.http_address(i).rpartition(":")[2])
        settings = settings.replace(f"lock{i}:7420", node.address)
    return settings.replace("*:7420", address).replace("listen 7420", f"listen {address}")


def unpacked(program):
    found = shutil.which(program, path=f"{ROOT}/build/tools/usr/sbin:/usr/sbin")
    assert found, f"there is no {program}: ./dev test --rest unpacks it"
    return found


@contextlib.contextmanager
def balancer(kind, cell, directory, mode="http", more_settings=""):
    """Gives its address. `kind` is haproxy, nginx, or plain_nginx with nginx's own defaults,
    which drop the Upgrade header. Only haproxy takes `more_settings`."""
    host, port = cell.network.address("balancer"), next(_ports)
    file = directory / f"{kind}.conf"
    if kind == "haproxy":
        file.write_text(more_settings + documented(kind, cell, f"{host}:{port}", mode))
        command = [unpacked("haproxy"), "-db", "-f", file]
    elif mode == "tcp":
        file.write_text(f"load_module {STREAM_MODULE}; daemon off; master_process off; "
                        f"pid {file}.pid; events {{}} "
                        + documented(kind, cell, f"{host}:{port}", mode))
        command = [unpacked("nginx"), "-e", f"{file}.log", "-c", file]
    else:
        servers = "".join(f"server {node.address};" for node in cell.nodes.values())
        settings = documented(kind, cell, f"{host}:{port}") if kind == "nginx" else (
            f"upstream cell {{ {servers} }} "
            f"server {{ listen {host}:{port}; location / {{ proxy_pass http://cell; }} }}")
        paths = "".join(f"{use}_temp_path {directory}/{kind}-{use};"
                        for use in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        file.write_text(f"daemon off; master_process off; pid {file}.pid; "
                        "worker_rlimit_nofile 16000; events { worker_connections 8000; } "
                        f"http {{ access_log off; {paths} {settings} }}")
        command = [unpacked("nginx"), "-e", f"{file}.log", "-c", file]

    def listens():
        with contextlib.suppress(OSError), socket.create_connection((host, port), 1):
            return True
    with subprocess.Popen([*cell.network.enter("balancer"), *command]) as process:
        try:
            wait_for(listens, f"{kind} listens")
            yield f"{host}:{port}"
        finally:
            process.kill()
