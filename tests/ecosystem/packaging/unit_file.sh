#!/bin/sh
# Checks the systemd unit with systemd-analyze: it has no mistake, and is rated 1.5 or better.
# usage: unit_file.sh UNIT BINARY
#
# verify wants the program that ExecStart names to exist, so a copy of the unit names BINARY; by its
# absolute path, as systemd demands.
set -eu
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
sed "s|^ExecStart=[^ ]*|ExecStart=\"$(realpath "$2")\"|" "$1" >"$directory/holdfastd.service"
# An error may leave the exit status at 0; what it printed about our unit does not lie.
SYSTEMD_LOG_LEVEL=warning systemd-analyze verify --man=no "$directory/holdfastd.service" \
  >"$directory/output" 2>&1 && status=0 || status=$?
cat "$directory/output"
if grep -q "holdfastd.service" "$directory/output"; then exit 1; fi

# The threshold is in tenths.
systemd-analyze security --offline=yes --threshold=15 "$directory/holdfastd.service" \
  >"$directory/rating" 2>&1 || { cat "$directory/rating"; exit 1; }
tail -n 1 "$directory/rating"
# These would better the rating, and hide what the daemon needs: the users on its socket (A2), the
# boot id, its certificates, and the name service.
if grep -E '^(PrivateUsers|DynamicUser|ProcSubset|RootDirectory|InaccessiblePaths)=' "$1"; then
  exit 1
fi
exit "$status"
