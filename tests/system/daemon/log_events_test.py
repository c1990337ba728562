"""The names of events in the log, as the manual and the sources have them."""

import re

from cell import ROOT


def test_the_manual_lists_the_events_that_the_sources_name():
    page = (ROOT / "man/holdfastd.8").read_text(encoding="utf-8")
    section = page.split(".Ss Events in the log")[1].split(".El")[0]
    sources = "".join(path.read_text(encoding="utf-8") for folder in ("daemon", "lockcore/paxos")
                      for path in (ROOT / folder).rglob("*.cc"))
    # As a field of a line, as the reason for an end, or as the last argument of a notice.
    named = re.findall(r'(?:\{"event", |event = |\bwarn\([^;]*,\s+)"(\w+)"[;})]',
                       re.sub(r'"[^"\n]*; [^"\n]*"', '""', sources))
    assert set(re.findall(r"^\.It Li (\w+)", section, re.MULTILINE)) == set(named)
