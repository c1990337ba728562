#!/bin/sh
# Prints the commit that this tree is built from. Fails for a tree without git, also if that tree
# lies inside another project's repository. A copy of the tree is told by HOLDFAST_COMMIT.
cd "$(dirname "$0")/.." || exit
[ -z "${HOLDFAST_COMMIT-}" ] || exec echo "$HOLDFAST_COMMIT"
[ -e .git ] && exec git rev-parse --short=7 HEAD
