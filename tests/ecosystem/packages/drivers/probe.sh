#!/bin/sh
# Tries settings, as probes.py describes. The first argument is lockctl.
lockctl=$1
shift
while [ $# -gt 0 ]; do
  said=$("$lockctl" --timeout "$2ms" ${3:+--endpoints "$3"} ${4:+--cacert "$4"} ${5:+--cert "$5"} \
    ${6:+--key "$6"} run "$1" -- true 2>&1)
  case $? in
    0) outcome=ok ;;
    2 | 78) outcome=refused ;;
    *) outcome=failed ;;
  esac
  printf '%s %s' "$outcome" "$said" | tr '\n' ' '
  echo
  shift 6
done
