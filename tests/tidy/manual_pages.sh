#!/bin/sh
# Checks manual pages with mandoc, down to its remarks on style. The pages refer to each other, and
# it would find only installed ones: that alone is passed over.
command -v mandoc >/dev/null || { echo "needs mandoc, which isn't installed"; exit 77; }
found=$(mandoc -T lint "$@" 2>/dev/null | grep -v 'referenced manual not found')
if [ -n "$found" ]; then
  echo "$found"
  exit 1
fi
