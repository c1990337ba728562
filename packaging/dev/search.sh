# Part of ./dev: the searches for new faults, by the simulator, fuzzing and torture.
# shellcheck shell=bash disable=SC2154  # ./dev sets the variables that its parts share

fuzz="$root/build/fuzz"    # the fuzz targets under libFuzzer, ASan and UBSan, by clang

cmd_sim() {
  build_release tests/sim/holdfast_sim
  export HOLDFAST_JOBS=${HOLDFAST_JOBS:-$(count_jobs --per-cpu 1 450)}
  # A run takes much memory anew, and in small pages a fifth of its time goes into that.
  MIMALLOC_LARGE_OS_PAGES=1 exec "$release/tests/sim/holdfast_sim" --kept "$root/tests/sim/kept" \
    --found "$root/tests/sim/mutants.found" "$@"
}

build_fuzz() {
  install_packages build fuzz
  CXX="ccache clang++" configure "$fuzz" -Doptimization=1 -Ddebug=true -Dfuzz=true \
    -Db_sanitize=address,undefined -Db_lundef=false \
    "-Dcpp_args=-fsanitize=fuzzer-no-link -fno-sanitize-recover=all"
  build "$fuzz" "$@"
}

list_fuzz_targets() {
  local source
  for source in "$root"/tests/fuzz/corpus/*/; do basename "$source"; done
}

# Prints a time such as 90s, 5m or 1h in seconds.
seconds_of() {
  local number=${1%[smh]} unit=${1##*[0-9]}
  [[ $number =~ ^[1-9][0-9]*$ ]] || die "'$1' is not a time: write 60s, 5m or 1h"
  case $unit in
    m) echo $((number * 60)) ;;
    h) echo $((number * 3600)) ;;
    *) echo "$number" ;;
  esac
}

cmd_fuzz() {
  local name='' time=60s pick=''
  while [[ $# -gt 0 ]]; do
    case $1 in
      -t) [[ $# -ge 2 ]] || { usage >&2; exit 2; }; time=$2; shift ;;
      --pick) pick=1 ;;
      -*) usage >&2; exit 2 ;;
      *) name=$1 ;;
    esac
    shift
  done
  [[ -n $name ]] || { list_fuzz_targets; return; }
  local kept="$root/tests/fuzz/corpus/$name" found="$fuzz/corpus/$name"
  [[ -d $kept ]] || die "no fuzz target '$name'; ./dev fuzz lists them"
  time="$(seconds_of "$time")"
  build_fuzz "tests/fuzz/fuzz_$name"
  mkdir -p "$found" "$fuzz/crashes"
  local target="$fuzz/tests/fuzz/fuzz_$name" status=0
  "$target" -max_total_time="$time" -max_len=8192 -len_control=10 -timeout=20 -print_final_stats=1 \
    -artifact_prefix="$fuzz/crashes/$name-" "$found" "$kept" || status=$?
  if [[ $status -ne 0 ]]; then
    say "what ended it is in build/fuzz/crashes; to replay the newest:"
    local newest
    newest="$(find "$fuzz/crashes" -name "$name-*" -printf '%T@ %p\n' | sort -n | tail -n 1)"
    echo "build/fuzz/tests/fuzz/fuzz_$name ${newest#* "$root"/}" >&2
  elif [[ -n $pick ]]; then
    "$python" "$root/tests/fuzz/pick.py" "$target" "$kept" "$found"
  fi
  return "$status"
}

cmd_torture() {
  install_packages build run test test-rest
  build_release daemon/holdfastd bindings/cli/lockctl tests/harness/contender python_package
  HOLDFAST_BUILD="$release" exec "$root/tests/faults/torture" "$@"
}
