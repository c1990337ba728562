#!/usr/bin/python3
"""Replaces the expected actions of traces with those that one client takes."""

import argparse
import pathlib
import tempfile

from players import BUILDERS, Player
from replay import replay


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("language", choices=BUILDERS)
    parser.add_argument("traces", nargs="+", type=pathlib.Path)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        with Player(BUILDERS[args.language](pathlib.Path(directory))) as player:
            for path in args.traces:
                path.write_text(replay(path.read_text(encoding="utf-8"), player), encoding="utf-8")


if __name__ == "__main__":
    main()
