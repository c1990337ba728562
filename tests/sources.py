"""Which tests `./dev test PATH` runs for a source: the nearest ones, so that it answers soon."""

import pathlib

ROOT = pathlib.Path(__file__).resolve().parents[1]
JOBS = " ".join(f"system/lockctl/lockctl_{name}_test.py"
                for name in ("run", "ending", "killed", "scans", "signals", "terminal", "tree"))
# Beginning of a path -> patterns below tests. For a file, the longest beginning counts.
TESTS = {
    "": "tidy",
    "./": "unit sim system tidy",
    "bindings/cli/": "system/lockctl",
    "bindings/cli/backup/": "system/daemon/backup*",
    "bindings/cli/console/": "ecosystem/browser/console_test.py",
    "bindings/cli/guard/": JOBS,
    "bindings/cli/init/": "system/lockctl/*init* ecosystem/packaging/production_test.py",
    "bindings/cli/run/": JOBS,
    "bindings/cli/run/leftover_fate.": "unit/bindings/cli",
    "bindings/cpp/": "unit/bindings/library system/cpp",
    "bindings/cpp/examples/": "system/python/examples_test.py",
    "bindings/cpp/src/core/": "unit/bindings/client",
    "bindings/go/": "traces ecosystem/packages",
    "bindings/java/": "traces ecosystem/packages",
    "bindings/node/": "traces ecosystem/packages",
    "bindings/python/": "system/python",
    "bindings/python/holdfast/_aio/": "system/python/aio* system/python/cell_lead_test.py",
    "bindings/python/holdfast/patroni.py": "ecosystem/python/patroni_test.py",
    "bindings/python/holdfast/tooz.py": "ecosystem/python/tooz_test.py",
    "daemon/": "system/daemon",
    "daemon/config/": "system/daemon/daemon_config_test.py",
    "daemon/driver/disk_health.": "unit/daemon/disk_health_test.cc",
    "daemon/gate/": "unit/daemon/gate_test.cc system/security/tls_test.py",
    "daemon/http/": "system/http",
    "daemon/http/changes.": "unit/daemon/http",
    "daemon/http/console/": "ecosystem/browser/console*_test.py",
    "daemon/http/parser.": "unit/daemon/http",
    "daemon/services/": "unit/daemon",
    "daemon/services/facts.": "faults/nodes/findings_test.py",
    "daemon/services/findings.": "unit/daemon/findings_test.cc",
    "daemon/services/peer_history.": "unit/daemon/findings_test.cc",
    "daemon/system/log": "unit/daemon/log_test.cc system/daemon/daemon_service_test.py",
    "daemon/watch/": "system/daemon/metrics_test.py",
    "debian/": "ecosystem/packaging",
    "dev": "ecosystem/packaging/dev_test.py",
    "docs/": "system/docs system/python/docs_test.py tidy/tidy.py",
    "docs/election.md": "system/docs ecosystem/packages/election_*page_test.py tidy/tidy.py",
    "docs/http.md": "system/http/http_sessions_test.py tidy/tidy.py",
    "docs/integrations.md": "ecosystem/python ecosystem/packages/spring* tidy/tidy.py",
    "docs/kubernetes.md": "ecosystem/packaging/kubernetes_test.py tidy/tidy.py",
    "docs/reference.md": "system/python/reference_test.py tidy/tidy.py",
    "docs/your-tests.md": "ecosystem/packages/your_tests_test.py system/python/pytest_plugin*",
    "lockcore/base/": "unit/lockcore/base",
    "lockcore/locks/": "unit/lockcore/locks",
    "lockcore/node/": "unit/lockcore/node",
    "lockcore/paxos/": "unit/lockcore/paxos",
    "lockcore/store/": "unit/lockcore/store",
    "man/": "tidy/manual*",
    "packaging/": "ecosystem/packaging",
    "packaging/cmake/": "system/python/install_test.py",
    "packaging/completions/": "system/lockctl/lockctl_completion_test.py",
    "packaging/dev/": "ecosystem/packaging/dev_test.py",
    "packaging/jobs.sh": "ecosystem/packaging/dev_test.py",
    "packaging/kubectl": "ecosystem/packaging/kubectl_*_test.py ecosystem/packaging/update_pods*",
    "packaging/portable/": "ecosystem/packaging/portable*",
    "packaging/prometheus/": "ecosystem/prometheus",
    "packaging/site/": "ecosystem/browser/site_test.py",
    "rpc/": "unit/rpc",
    "rpc/json/": "system/lockctl/json_test.py",
    "rpc/results/": "unit/bindings",
    "rpc/results/cell_status.": "unit/rpc/cell_status_test.cc",
    "rpc/results/redundancy.": "unit/rpc/cell_status_test.cc",
    "rpc/tls/": "unit/rpc system/security/tls*",
    "tests/conftest.py": "system/harness tidy/tally_test.py",
    "tests/data/": "*/**/old_data_test.*",
    "tests/harness/": "system/harness",
}


def tests_of(path: str) -> list[str]:
    """The paths of the tests of a file, or of all in a folder. Empty for a path among the tests."""
    path += "/" if (ROOT / path).is_dir() else ""
    around = max((begin for begin in TESTS if path.startswith(begin)), key=len)
    if not around and path.startswith("tests/") and (path == "tests/" or path.count("/") > 1):
        return []
    within = [begin for begin in TESTS if begin.startswith(path)]
    # A folder doesn't bring along the tests that take minutes, or need a browser.
    patterns = [pattern for begin in within for pattern in TESTS[begin].split()
                if not pattern.startswith(("ecosystem", "faults"))]
    if around or not within:
        patterns += TESTS[around].split()
    return sorted({str(found.relative_to(ROOT)) for pattern in patterns
                   for found in (ROOT / "tests").glob(pattern)})
