"""The soak's output, written as it runs: events.jsonl and samples.jsonl."""

import collections
import json
import shutil
import statistics
import time

QUARTERS = 4


class Report:
    def __init__(self, directory):
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        self.directory = directory
        self._begun = time.monotonic()

    def _append(self, file_name, fields):
        row = {"s": round(time.monotonic() - self._begun, 1),
               "utc": time.strftime("%T", time.gmtime()), **fields}
        with open(self.directory / file_name, "a", encoding="utf-8") as file:
            file.write(json.dumps(row) + "\n")
        return row

    def event(self, kind, **fields):
        return self._append("events.jsonl", {"event": kind, **fields})

    def sample(self, process, **fields):
        self._append("samples.jsonl", {"process": process, **fields})

    def samples(self):
        """By process, in the order of time."""
        found = collections.defaultdict(list)
        with open(self.directory / "samples.jsonl", encoding="utf-8") as file:
            for row in map(json.loads, file):
                found[row["process"]].append(row)
        return found

    def summary(self):
        """A line for each process, with the medians of each quarter of its samples."""
        def medians(rows, field):
            quarters = collections.defaultdict(list)
            for i, row in enumerate(rows):
                quarters[i * QUARTERS // len(rows)].append(row[field])
            return " ".join(str(statistics.median_low(each)) for each in quarters.values())
        return [f"{process}: anonymous KiB {medians(rows, 'anon_kib')}, "
                f"descriptors {medians(rows, 'fds')}, threads {medians(rows, 'threads')}"
                for process, rows in sorted(self.samples().items())]
