"""docs/tutorial.md, typed line by line."""

import pages
from cell import own_address


def test_the_tutorial_prints_what_it_shows(tmp_path):
    steps = [(command.replace("127.0.0.1", own_address()), output)
             for command, output in pages.steps_of("docs/tutorial.md")]
    pages.check_steps(steps, tmp_path, pages.environment())
