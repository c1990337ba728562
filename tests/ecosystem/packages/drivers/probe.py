"""Tries settings, as probes.py describes."""

import sys

import holdfast

for i in range(1, len(sys.argv), 6):
    name, ms, endpoints, *files = sys.argv[i:i + 6]
    outcome, tls = "refused", holdfast.TLS(*files)
    try:
        with holdfast.connect(endpoints or None, timeout=int(ms) / 1000, tls=tls) as cell:
            outcome = "failed"
            with cell.lock(name):
                print("ok")
    except holdfast.Error as error:
        print(outcome, repr(error), tls)
