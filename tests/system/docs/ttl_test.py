"""The commands of docs/ttl.md print what the page shows."""

import pages
from cell_fixtures import cell_fixture

cell = cell_fixture(nodes=1)


def test_the_examples_run_with_their_ttls(cell, tmp_path):
    pages.check_exactly(pages.steps_of("docs/ttl.md"), tmp_path,
                        pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints))
