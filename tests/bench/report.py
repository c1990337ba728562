"""What the benchmark says: its verdicts, and its table as text, as Markdown or as JSON."""

import dataclasses
import json
import math
import os
import pathlib
import re
import statistics

PEER_TITLES = {"etcd": "etcd", "etcdLeader": "etcd, leader only", "zk": "ZooKeeper"}
AS_GOOD = 0.9  # two runs of one build differ by so much


def figure(value, unit):
    if value is None:
        return "-"
    if value == math.inf:
        return "not recovered"
    if unit == "each":
        return f"{value:.1f}"
    if unit == "s":
        return f"{value:.2f} s"
    if unit == "ms" and value < 10:
        return f"{value:.2f} ms"
    if unit in ("x", "MB", "%") and value < 10:
        return f"{value:.1f} {unit}"
    if unit == "1/s":
        return f"{value:,.0f}/s".replace(",", " ")
    return f"{value:.0f} {unit}".strip()


class Result:
    """A row's samples, and what they come to. `against` is the other build's title."""

    def __init__(self, row, against=None):
        self.row = row
        self.against = against
        self.samples = {service: [] for service in ("holdfast", "against", *PEER_TITLES)}
        self.lacking = set()  # the services that don't have this feature
        self.failed = {}  # by service: why it gave no sample
        self.latencies = []  # of Holdfast's runs of `lockctl bench`

    def median(self, service):
        samples = self.samples[service]
        return statistics.median(samples) if samples else None

    def latency_us(self, key):
        return statistics.median(run[key] for run in self.latencies) if self.latencies else None

    def ratio(self, other):
        """How many times better than the other service; None if either wasn't measured."""
        ours, theirs = self.median("holdfast"), self.median(other)
        if not ours or not theirs:
            return None
        return ours / theirs if self.row.is_rate else theirs / ours

    def target(self, other):
        """The least ratio that passes, or 0."""
        if other != "against":
            return {"etcd": self.row.times_etcd, "etcdLeader": 0, "zk": self.row.times_zk}[other]
        if self.row.unit == "x" or not self.against:
            return 0  # a quotient grows when its divisor gets better, so only its limit counts
        if self.row.is_noisy:
            return 0
        return (self.against == self.row.before and self.row.times_before) or AS_GOOD

    def checks(self):
        """By what the row is judged, and whether it has passed."""
        titles = {"against": self.against, **PEER_TITLES}
        checks = {title: self.ratio(other) >= self.target(other) for other, title in titles.items()
                  if self.target(other) and self.ratio(other) is not None}
        if self.row.at_most and self.samples["holdfast"]:
            checks["limit"] = self.median("holdfast") <= self.row.at_most
        return checks

    def verdict(self):
        """True or False, or None if nothing was there to judge by."""
        if self.failed:
            return False
        return all(self.checks().values()) if self.checks() else None

    def verdict_text(self):
        if self.failed:
            return "FAILED"
        missed = [name for name, passed in self.checks().items() if not passed]
        return "MISS " + ", ".join(missed) if missed else "PASS" if self.checks() else ""

    def figure(self, service):
        if service in self.lacking:
            return "lacks it"
        if service in self.failed and not self.samples[service]:
            return "failed"
        return figure(self.median(service), self.row.unit)


def grid(lines, output, left=2):
    """The first line is the header. The first `left` columns and the last are text."""
    is_text = [i < left or i == len(lines[0]) - 1 for i in range(len(lines[0]))]
    if output == "markdown":
        rule = ["---" if text else "---:" for text in is_text]
        return ["| " + " | ".join(line) + " |" for line in (lines[0], rule, *lines[1:])]
    widths = [max(map(len, column)) for column in zip(*lines)]
    return ["  ".join(cell.ljust(width) if text else cell.rjust(width)
                      for cell, width, text in zip(line, widths, is_text)).rstrip()
            for line in lines]


def table(results, titles, output):
    """`titles`: of the services that were measured, by name."""
    others = [name for name in titles if name != "holdfast"]
    header = ["row", "what", "Holdfast", "p50", "p99"]
    for other in others:
        header += [titles[other], "ratio", "aim"]
    lines = [header + ["limit", "verdict"]]
    for result in results:
        row = result.row
        line = [row.name, row.what, result.figure("holdfast"),
                *(f"{result.latency_us(key) / 1000:.2f} ms" if result.latencies else ""
                  for key in ("p50Us", "p99Us"))]
        for other in others:
            ratio, target = result.ratio(other), result.target(other)
            line += [result.figure(other), f"{ratio:.2f}x" if ratio else "",
                     f"{target:.3g}x" if target and ratio else ""]
        limit = figure(row.at_most, row.unit) if row.at_most else ""
        lines.append(line + [limit, result.verdict_text()])
    return grid(lines, output)


def legend(titles):
    lines = ["A ratio says how many times better Holdfast is."] if len(titles) > 1 else []
    if "against" in titles:
        lines.append(f"An aim of {AS_GOOD}x means as good as it was, with a tenth for noise.")
    return lines


def floor_text(floors):
    """Commits wait for the disk above all, and a disk's speed may change during a run."""
    if not floors:
        return []
    writes = [floor.write_us for floor in floors]
    round_trip = statistics.median(floor.round_trip_us for floor in floors)
    pair = statistics.median(floor.pair_us for floor in floors)
    return [f"A synced write takes {statistics.median(writes):.0f} us ({min(writes):.0f} to "
            f"{max(writes):.0f}), and a round trip on loopback {round_trip:.0f} us.",
            f"The floor for one client is two writes and four round trips: {pair:.0f} us a pair, "
            f"or {figure(1e6 / pair, '1/s')}."]


def hardware():
    def field(file, name):
        found = re.search(rf"^{name}\s*[:=]\s*\"?([^\"\n]*)",
                          pathlib.Path(file).read_text(encoding="utf-8"), re.MULTILINE)
        return found[1] if found else os.uname().machine

    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    return (f"{len(os.sched_getaffinity(0))} cores of {field('/proc/cpuinfo', 'model name')}, "
            f"{memory_gib:.0f} GiB, {field('/etc/os-release', 'PRETTY_NAME')}, "
            f"Linux {os.uname().release.partition('-')[0]}")


def as_json(results, floors, versions):
    rows = []
    for result in results:
        row = result.row
        said = {"row": row.name, "what": row.what, "unit": row.unit}
        for service, samples in result.samples.items():
            said[service] = result.median(service)
            said[service + "Samples"] = samples
        for other in ("against", *PEER_TITLES):
            said[other + "Ratio"] = result.ratio(other)
            said[other + "Target"] = result.target(other) or None
        if result.latencies:
            said |= {key: result.latency_us(key) for key in result.latencies[0]}
        rows.append({**said, "limit": row.at_most or None, "pass": result.verdict(),
                     "lacking": sorted(result.lacking), "failed": result.failed})
    return json.dumps({"hardware": hardware(), "versions": versions, "rows": rows,
                       "floors": [dataclasses.asdict(floor) for floor in floors]}, indent=2)
