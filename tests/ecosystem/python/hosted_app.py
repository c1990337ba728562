"""The application that hosts_test.py runs in each host. It locks at import and in each job."""

import io
import logging
import multiprocessing
import os
import pathlib
import sys
import time

import holdfast

HERE = pathlib.Path(__file__).resolve().parent


class SlowFile(io.FileIO):
    """Its first write is slow, so a host that forks after the import does so during that write."""

    def write(self, data):
        if os.fstat(self.fileno()).st_size == 0:
            time.sleep(0.3)
        return super().write(data)


handler = logging.StreamHandler(io.TextIOWrapper(io.BufferedWriter(SlowFile(HERE / "log", "a"))))
handler.setFormatter(logging.Formatter("%(process)d %(name)s: %(message)s"))
for name in "app", "holdfast.client":
    logging.getLogger(name).addHandler(handler)
    logging.getLogger(name).setLevel(logging.DEBUG)

cell = holdfast.connect(timeout=60)
lock = cell.lock(HERE.name)
with lock:
    pass


def work(job):
    with lock:
        logging.getLogger("app").info("began %s", job)
    logging.getLogger("app").info("finished %s", job)


def application(environ, start_response):
    work(environ["QUERY_STRING"])
    start_response("200 OK", [("Content-Length", "0")])
    return []


if "celery" in sys.modules:
    app = sys.modules["celery"].Celery(broker="filesystem://")
    app.conf.broker_transport_options = {"polling_interval": 0.05}
    app.task(work, name="work")

if __name__ == "__main__":
    with multiprocessing.get_context("fork").Pool(1, maxtasksperchild=2) as pool:
        # Not sys.stdin: a new worker closes it, and would wait for the lock that this loop holds.
        for line in open(0, encoding="ascii"):
            pool.apply(work, [line.strip()])
