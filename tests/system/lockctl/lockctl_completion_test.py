"""The completions as they are installed, with a real TAB in each shell."""

import os
import shutil
import subprocess
import sys

import pytest

from cell import ROOT, binary
from terminal import Terminal

PROMPT = "ready> "
PACKAGED = ROOT / "packaging" / "completions"

# typed, the line after a TAB
LINES = [
    ("lockctl acq", "lockctl acquire"),
    ("lockctl snapshot save back", "lockctl snapshot save backup-of-monday"),
    ("lockctl -o json txn back", "lockctl -o json txn backup-of-monday"),
    ("lockctl torture --history back", "lockctl torture --history backup-of-monday"),
    ("lockctl snapshot restore x --data-dir ba", "lockctl snapshot restore x --data-dir bay"),
    ("lockctl ls -o js", "lockctl ls -o json"),
    ("lockctl run x --end-leftovers=no", "lockctl run x --end-leftovers=none"),
    ("lockctl run x -- only-of-its-k", "lockctl run x -- only-of-its-kind"),
    ("lockctl run x -- only-of-its-kind back",
     "lockctl run x -- only-of-its-kind backup-of-monday"),
]


@pytest.fixture
def env(tmp_path, monkeypatch):
    """A home with a file, a directory and a command to complete; it is the working directory."""
    (tmp_path / "backup-of-monday").touch()
    (tmp_path / "bay").mkdir()
    (tmp_path / "bay" / "only-of-its-kind").symlink_to(shutil.which("true"))
    monkeypatch.chdir(tmp_path)
    kept = {name: value for name, value in os.environ.items() if not name.startswith("XDG_")}
    return {**kept, "HOME": str(tmp_path), "TERM": "dumb", "PS1": PROMPT, "HISTFILE": "",
            "PATH": f"{binary('bindings/cli/lockctl').parent}:{tmp_path}/bay:{os.environ['PATH']}"}


def install(source, directory, name):
    os.makedirs(directory)
    shutil.copy(PACKAGED / source, f"{directory}/{name}")


def check_tabs(env, command, setup):
    with Terminal(env, *command) as terminal:
        terminal.expect(PROMPT)
        terminal.type(setup + "\n")
        for typed, completed in LINES:
            terminal.expect(PROMPT)
            # Ctrl-A and Ctrl-E put the completed line between quotes, for echo.
            terminal.type(f"{typed}\t\x01echo '\x05' | sed s/^/LINE=/\n")
            assert terminal.expect(r"LINE=(lockctl.*)\r\n")[1].rstrip("/ ") == completed


@pytest.mark.parametrize("setup", [f"source {sys.prefix}/share/bash-completion/bash_completion",
                                   "source <(lockctl completion bash)"],
                         ids=["installed", "by hand"])
def test_bash(env, setup):
    install("lockctl.bash", ".local/share/bash-completion/completions", "lockctl.bash")
    check_tabs(env, ["bash", "--norc", "--noprofile", "-i"], setup)


@pytest.mark.parametrize("how", ["installed", "saved", "by hand"])
def test_zsh_from_the_first_tab_on(env, how):
    install("lockctl.zsh", "functions", "_lockctl")
    if how == "saved":
        with open("functions/_lockctl", "w", encoding="utf-8") as file:
            subprocess.run(["lockctl", "completion", "zsh"], env=env, stdout=file, check=True)
    setup = ("source <(lockctl completion zsh)" if how == "by hand" else
             "fpath=(~/functions $fpath); autoload -Uz compinit; compinit -u -D")
    check_tabs(env, ["zsh", "-f", "-i"], "bindkey -e; " + setup)


def test_fish(env):
    install("lockctl.fish", "completions", "lockctl.fish")
    script = "set fish_complete_path ~/completions; for line in $argv; complete -C $line; echo; end"
    done = subprocess.run(["fish", "--no-config", "-c", script, *(typed for typed, _ in LINES)],
                          env=env, capture_output=True, text=True, check=True, timeout=60)
    offers = done.stdout.removesuffix("\n\n").split("\n\n")
    assert [offer.split("\t")[0].rstrip("/") for offer in offers] == [
        completed.split()[-1] for _, completed in LINES]
    assert done.stderr == ""
