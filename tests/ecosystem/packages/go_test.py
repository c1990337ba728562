"""What only the Go package has: a program's own tls.Config, contexts, and error types."""

import shutil

import installed
import pages

IMPORTS = 'package readme\nimport ("context"; "log"; "holdfast")\n'


def test_a_config_that_offers_http2_works_behind_a_proxy_that_speaks_it(commands, cell):
    folder = commands("go")[0][0].parent
    shutil.copy(installed.DRIVERS / "offers_http2.go", folder)
    installed.run("go", "run", "offers_http2.go", cell.nodes[1].address, cwd=folder)


def test_the_cases_that_are_written_in_go_pass_under_the_race_detector(commands, cell):
    folder = commands("go")[0][0].parent
    files = [shutil.copy(installed.DRIVERS / f"go_{name}_test.go", folder)
             for name in ("client", "keys", "proxy")]
    said = installed.run("go", "test", "-v", "-race", "-vet=off", "-parallel=4", *files, cwd=folder,
                         NODE=cell.nodes[1].address, CGO_ENABLED="1")
    assert "--- PASS: TestKeys" in said, said


def test_an_observer_or_a_campaign_gives_up_only_if_other_cells_keep_responding(tmp_path):
    package = installed.copy_package("go", tmp_path)
    shutil.copy(installed.DRIVERS / "go_other_cells_test.go", package)
    assert "--- PASS: Test" in installed.run("go", "test", "-v", "-vet=off", cwd=package)


def test_the_example_functions_print_their_documented_output(cell, tmp_path):
    said = installed.run("go", "test", "-v", "-vet=off", "-count=1", "-run=^Example",
                         cwd=installed.copy_package("go", tmp_path),
                         HOLDFAST_ENDPOINTS=cell.endpoints)
    assert "--- PASS: Example" in said, said


def test_go_test_needs_no_cell_unless_the_examples_are_selected(tmp_path):
    said = installed.run("go", "test", "-v", "-vet=off", cwd=installed.copy_package("go", tmp_path))
    assert "PASS" in said and "Example" not in said, said


def test_the_election_and_keys_examples_of_the_readme_compile(commands):
    folder = commands("go")[0][0].parent
    _, lead, observe, keys = pages.blocks_of("bindings/go/README.md", "go")
    campaign = ("func scheduleNextJob(context.Context, uint64) {}\n"
                "func lead(ctx context.Context, c *holdfast.Client) error {\n"
                + lead + "return err\n}\n")
    (folder / "readme.go").write_text(IMPORTS + campaign + observe + keys, encoding="utf-8")
    installed.run("go", "build", "readme.go", cwd=folder)
