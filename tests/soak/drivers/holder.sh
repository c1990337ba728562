#!/bin/sh
# The job of `lockctl run`: it prints its token, and then responds to each line while it is alive.
echo "$HOLDFAST_TOKEN"
while read -r _; do echo true; done
