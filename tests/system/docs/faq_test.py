"""The commands of docs/faq.md print what the page shows."""

import pages
from cell_fixtures import cell_fixture

cell = cell_fixture(nodes=1)


def test_the_commands_of_the_answers(cell, tmp_path):
    steps = pages.steps_of("docs/faq.md")
    assert steps
    pages.check_steps(steps, tmp_path, pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints))
