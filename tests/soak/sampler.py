"""Samples the resources of the nodes, the clients and the test itself, in the background."""

import concurrent.futures
import contextlib
import http.client
import os
import pathlib
import threading

from stalls import longest_stall

METRICS = {"is_leader", "leader_changes_total", "revision", "history_events", "db_bytes", "clients",
           "leases", "locks", "waiters", "watchers", "connections", "tls_handshakes_total",
           "lease_expirations_total", "loop_stalls_total"}


def usage(pid):
    """Empty if the process has exited."""
    proc = pathlib.Path(f"/proc/{pid}")
    try:
        status = dict(line.split(":", 1) for line in (proc / "status").read_text().splitlines())
        ticks = (proc / "stat").read_text().rpartition(")")[2].split()[11:13]
        fds = len(os.listdir(proc / "fd"))
    except OSError:
        return {}
    if "RssAnon" not in status:  # a zombie
        return {}
    fields = {"anon_kib": "RssAnon", "file_kib": "RssFile", "peak_kib": "VmHWM",
              "threads": "Threads"}
    return {"pid": pid, **{name: int(status[key].split()[0]) for name, key in fields.items()},
            "fds": fds, "cpu_s": sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")}


def node_metrics(cell, i):
    """Empty if the node doesn't respond. The values of a metric's labels are added to its name."""
    try:
        families = cell.metrics(i).values()
    except (OSError, http.client.HTTPException):
        return {}
    return {"_".join([name, *sample.labels.values()]): int(sample.value)
            for family in families for sample in family.samples
            if (name := sample.name.removeprefix("holdfast_")) in METRICS}


def sample_all(cell, workload, report):
    for i, node in cell.nodes.items():
        if used := usage(node.process.pid):
            report.sample(f"holdfastd {i}", **used, **node_metrics(cell, i))
    for client in workload.clients:
        for process, pid in client.long_lived_pids().items():
            if used := usage(pid):
                report.sample(process, **used, heap=client.heap(), **workload.totals(client))


@contextlib.contextmanager
def sampling(cell, workload, report, interval_s):
    """The test's own samples also have the machine's longest stall since the previous one."""
    stopping = threading.Event()

    def run():
        while not stopping.is_set():
            done = threading.Event()
            stall = pool.submit(longest_stall, cell.directory, done)
            try:
                sample_all(cell, workload, report)
                stopping.wait(interval_s)
            finally:
                done.set()
            report.sample("test", **usage(os.getpid()), load=round(os.getloadavg()[0], 1),
                          stall_s=round(stall.result(), 3))

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        sampler = pool.submit(run)
        try:
            yield
        finally:
            stopping.set()
        sampler.result()
