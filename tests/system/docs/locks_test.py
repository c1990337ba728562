"""docs/locks.md: its examples, its table of modes, and its columns of `lockctl sql`."""

import re

import pages
from cell import ROOT
from cell_fixtures import cell_fixture

PAGE = "docs/locks.md"
TEXT = (ROOT / PAGE).read_text(encoding="utf-8")
cell = cell_fixture(nodes=1)


def test_the_page_prints_what_it_shows(cell, tmp_path):
    # The page's host is called "vm".
    steps = [(command.replace(" host,", " 'vm' AS host,"), output)
             for command, output in pages.steps_of(PAGE)]
    pages.check_steps(steps, tmp_path, pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints))


def test_the_table_of_modes_says_which_modes_the_cell_grants_together(cell):
    rows = re.findall(r"^\| `([\w-]+)` \| ((?:(?:yes|no) \| ?)+)$", TEXT, re.MULTILINE)
    modes = [mode for mode, _ in rows]
    assert len(modes) == 6 and "| | " + " | ".join(f"`{mode}`" for mode in modes) in TEXT
    for held, shown in rows:
        assert cell.lockctl("acquire", "--ttl", "1h", "--mode", held, held).returncode == 0
        statuses = [cell.lockctl("try", "--mode", mode, held).returncode for mode in modes]
        assert [{0: "yes", 1: "no"}[status] for status in statuses] == re.findall(r"\w+", shown)


def test_every_listed_table_view_and_column_can_be_queried(cell):
    tables = dict(re.findall(r"^#### `(\w+)`\n(.*?)(?=^#|\Z)", TEXT, re.MULTILINE | re.DOTALL))
    views = re.findall(r"`(shown_\w+)`", TEXT)
    assert (len(tables), len(views)) == (9, 6)
    for name in [*tables, *views]:
        cells = re.findall(r"^\| (`[^|]*)", tables[name.removeprefix("shown_")], re.MULTILINE)
        columns = re.findall(r"\w+", " ".join(cells))
        done = cell.lockctl("sql", f"SELECT {', '.join(columns)} FROM {name}")
        assert done.returncode == 0, done.stderr
    assert cell.lockctl("sql", "SELECT no_such_column FROM leases").returncode != 0


def test_every_type_of_event_is_listed():
    source = (ROOT / "lockcore/base/state_rows.cc").read_text(encoding="utf-8")
    types = re.findall(r'case EventType::\w+: return "(.*)"', source)
    (row,) = re.findall(r"^\| `type` \|(.*)", TEXT, re.MULTILINE)
    assert types and sorted(re.findall(r"`(.*?)`", row)) == sorted(types)
