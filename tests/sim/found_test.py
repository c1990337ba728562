"""./dev sim --find-mutants repairs the seed of a planted bug."""

import subprocess

from cell import binary


def test_a_missing_seed_is_reported_and_written_and_other_lines_stay(tmp_path):
    found = tmp_path / "mutants.found"
    found.write_text("# a comment\nlate_decision_counts 7\n", encoding="ascii")

    def simulate(flag):
        return subprocess.check_output([binary("tests/sim/holdfast_sim"), flag, "--found", found,
                                        "--mutant", "no_probe"], text=True)

    assert "Run ./dev sim --find-mutants" in simulate("--check-mutants")
    assert "1 changed" in simulate("--find-mutants")
    assert found.read_text("ascii").startswith("# a comment\nlate_decision_counts 7\nno_probe ")
    assert "--find-mutants" not in simulate("--check-mutants")
