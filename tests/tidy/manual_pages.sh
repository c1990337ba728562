#!/bin/sh
# Checks manual pages with mandoc, down to its remarks on style. The pages refer to each other, and
# it would find only installed ones: that alone is passed over.
command -v mandoc >/dev/null || { echo "needs mandoc, which isn't installed"; exit 77; }
said=$(mandoc -T lint "$@" 2>/dev/null)
status=$?
# The statuses 1 to 4 are the levels of its remarks.
if [ "$status" -gt 4 ] || { [ "$status" -ne 0 ] && [ -z "$said" ]; }; then
  echo "mandoc aborted with status $status: $said"
  exit 1
fi
found=$(echo "$said" | grep -v 'referenced manual not found')
if [ -n "$found" ]; then
  echo "$found"
  exit 1
fi
