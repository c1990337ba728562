#!/bin/sh
# The command of `lockctl elect`, behind the commands of driver.py that an election needs. It reads
# them only while it leads.
while read -r id verb _; do
  case $verb in
    campaign) echo "$id ok $HOLDFAST_TOKEN" ;;
    held) echo "$id ok true" ;;
    release) exit ;;
  esac
done
