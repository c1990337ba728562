"""pytest_holdfast keeps a user's tests away from the real cell, and mocks fit the classes."""

import asyncio
import inspect
import re
import subprocess
import sys
from unittest import mock

import pytest

import holdfast
import pages
from holdfast import aio

PAGE = "docs/your-tests.md"
(SETTING,) = pages.blocks_of(PAGE, "ini")
SHOP = """import holdfast, holdfast.aio
cell = holdfast.connect(timeout=60)
other = holdfast.aio.connect()
(closed := holdfast.connect()).close()
"""
TESTS = """import holdfast, shop
kept = []

def test_first(holdfast_cell):
    kept.append(holdfast.connect())
    shop.cell.put("balance", "0")
    holdfast_cell.kill(1)

def test_second(holdfast_cell):
    shop.cell.put("balance", "0")
    holdfast_cell.pause(1)

def test_third(holdfast_cell3):
    assert len(holdfast.connect(timeout=60).status().nodes) == 3

def test_without_a_fixture():
    assert shop.cell.get("balance").value == b"0"
"""


@pytest.fixture(name="run")
def fixture_run(local, tmp_path):
    """Runs pytest on these files, on a machine whose client.toml names the cell `local`."""
    (tmp_path / "holdfast").mkdir()
    (tmp_path / "holdfast/client.toml").write_text(f'endpoints = ["{local.endpoints}"]')

    def run(files, *options, status=0, **env):
        for name, text in files.items():
            (tmp_path / name).write_text(text)
        env = pages.environment(XDG_CONFIG_HOME=str(tmp_path), **env)
        done = subprocess.run([sys.executable, "-B", "-m", "pytest", "-q", *options], cwd=tmp_path,
                              env=env, capture_output=True, text=True, timeout=200, check=False)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr
    return run


def test_the_pages_example_passes(run):
    (example,) = pages.blocks_of(PAGE, "python")
    said = run({"pytest.ini": SETTING, "test_it.py": example}, HOLDFAST_CACERT="the real cell's")
    assert "1 passed" in said


def test_the_pages_example_of_a_busy_lock_passes(run):
    (example,) = pages.blocks_of(PAGE, "py")
    assert "1 passed" in run({"pytest.ini": SETTING, "test_it.py": example})


def test_with_the_setting_even_a_conftest_misses_the_real_cell(run, local, tmp_path):
    with holdfast.connect(local.endpoints, timeout=60) as real:
        real.put("balance", "1000")
        said = run({"pytest.ini": SETTING, "conftest.py": "import shop", "shop.py": SHOP,
                    "test_shop.py": TESTS}, TMPDIR=str(tmp_path))
        assert real.get("balance").value == b"1000"
    assert "4 passed" in said and "shop.py" not in said
    assert not list(tmp_path.glob("holdfast-cell-*"))


@pytest.mark.parametrize("fixture", ["holdfast_cell", "holdfast_cell3"])
def test_without_it_the_fixture_fails_and_names_each_early_cell(run, local, fixture):
    with holdfast.connect(local.endpoints, timeout=60) as real:
        real.put("balance", "1000")
        said = run({"shop.py": SHOP, "test_shop.py": f"""import shop
def test_it({fixture}): shop.cell.put("balance", "0")
def test_without_a_fixture(): pass
"""}, status=pytest.ExitCode.TESTS_FAILED)
        assert real.get("balance").value == b"1000"
    assert set(re.findall(r"/shop\.py:(\d)", said)) == {"2", "3"}
    assert "holdfast_cell_at_start = true" in said and "1 passed, 1 error" in said


@pytest.mark.parametrize("setting, fixture", [("[pytest]", "holdfast_cell"), (SETTING, "")],
                         ids=["fixture", "setting"])
def test_no_test_runs_after_an_import_has_passed_endpoints_to_connect(run, local, setting, fixture):
    said = run({"pytest.ini": setting, "test_it.py": f"""import holdfast
cell = holdfast.connect({local.endpoints!r})
def test_it({fixture}): cell.put("changed", "")
"""}, status=pytest.ExitCode.TESTS_FAILED)
    assert "test_it.py:2: this holdfast.Cell" in said and "without endpoints" in said
    with holdfast.connect(local.endpoints, timeout=60) as real:
        assert real.get("changed") is None


def test_with_the_setting_the_fixture_fails_if_an_earlier_one_passed_endpoints(run):
    said = run({"pytest.ini": SETTING, "test_it.py": """import holdfast, pytest
@pytest.fixture(scope="session")
def cell(): return holdfast.connect("unix:real")
def test_it(cell, holdfast_cell): pass
"""}, status=pytest.ExitCode.TESTS_FAILED)
    assert "test_it.py:3: this holdfast.Cell" in said


def test_the_fixture_accepts_unreachable_objects_and_connections_of_earlier_fixtures(run):
    assert "2 passed" in run({"test_it.py": """import gc, holdfast
gc.disable()
cycle = [holdfast.connect()]
cycle.append(cycle)
cycle = []
def test_first(holdfast_cell): cycle.append(holdfast.connect())
def test_second(holdfast_cell): pass
"""})


@pytest.mark.parametrize("conftest, options, named", [
    ("import os; os.environ['HOLDFAST_ENDPOINTS'] = 'unix:real'", [], "unix:real"),
    ("", ["-p", "shop"], "shop.py:2")])
def test_the_setting_runs_no_test_that_may_reach_another_cell(run, conftest, options, named):
    said = run({"pytest.ini": SETTING, "conftest.py": conftest, "shop.py": SHOP,
                "test_shop.py": TESTS}, *options, status=pytest.ExitCode.USAGE_ERROR)
    assert named in said and "passed" not in said


@pytest.mark.parametrize("module", ["holdfast", "holdfast.aio"])
@pytest.mark.parametrize("change", ["setenv('HOLDFAST_ENDPOINTS', {real!r})",
                                    "delenv('HOLDFAST_ENDPOINTS')"])
def test_with_the_setting_a_test_cant_connect_to_the_real_cell(run, local, module, change):
    said = run({"pytest.ini": SETTING, "test_it.py": f"""import {module}
def test_it(monkeypatch):
    monkeypatch.{change.format(real=local.endpoints)}
    {module}.connect()
"""}, status=pytest.ExitCode.TESTS_FAILED)
    assert "names no cell of these tests" in said


def other_cells(said):
    return re.findall(r"^holdfast\.connect\(\) was given '(.*)'\. No test started", said, re.M)


def test_the_summary_names_each_other_cell_once_and_none_that_a_test_started(run):
    said = run({"pytest.ini": SETTING, "test_it.py": """import os, holdfast.aio, pytest
from holdfast.testing import LocalCell

@pytest.mark.parametrize("module", [holdfast, holdfast.aio])
def test_others(module):
    module.connect("unix:real")

def test_mixed(holdfast_cell):
    holdfast.connect([holdfast_cell.endpoints, "unix:more"]).close()

def test_started(holdfast_cell3, monkeypatch):
    first, second, _ = holdfast_cell3.endpoints.split(",")
    holdfast.connect(os.environ["HOLDFAST_ENDPOINTS"])
    holdfast.connect([first, "cell:3ec47da2b179e6e1"])
    holdfast.connect(f"http://{second}/ {first} cell 3ec47da2b179e6e1")
    with LocalCell(1) as own:
        monkeypatch.setenv("HOLDFAST_ENDPOINTS", own.endpoints)
        holdfast.connect()
    holdfast.connect(own.endpoints)
"""})
    assert [each.split(",")[-1] for each in other_cells(said)] == ["unix:more", "unix:real"]
    assert "4 passed" in said


def test_without_the_setting_explicit_endpoints_cause_no_warning(run):
    said = run({"test_it.py": "import holdfast\n"
                              "def test_it(holdfast_cell): holdfast.connect('unix:real')"})
    assert "1 passed" in said and "unix:real" not in said


def test_the_real_cells_certificates_stay_out_if_a_program_has_them_as_defaults(run):
    (example,) = pages.blocks_of(PAGE, "python")
    conftest = "import os; os.environ.setdefault('HOLDFAST_CACERT', 'real.crt')"
    assert "1 passed" in run({"pytest.ini": SETTING, "conftest.py": conftest, "a_test.py": example})


@pytest.mark.parametrize("setting, unset", [("[pytest]", None), (SETTING, "")])
def test_unset_tls_variables_become_empty_only_with_the_setting(run, setting, unset):
    assert "2 passed" in run({"pytest.ini": setting, "test_it.py": f"""import os, pytest
@pytest.mark.parametrize("fixture", ["holdfast_cell", "holdfast_cell3"])
def test_it(request, fixture):
    request.getfixturevalue(fixture)
    assert os.getenv("HOLDFAST_CACERT") == ""
    assert os.getenv("HOLDFAST_CERT") == os.getenv("HOLDFAST_KEY") == {unset!r}
"""}, HOLDFAST_CACERT="the real cell's")


@pytest.mark.parametrize("setting", ["[pytest]", SETTING])
def test_a_tests_own_endpoints_end_with_it(run, setting):
    assert "2 passed" in run({"pytest.ini": setting, "test_it.py": """import os
before = os.environ.get("HOLDFAST_ENDPOINTS")
def test_first(monkeypatch, holdfast_cell):
    monkeypatch.setenv("HOLDFAST_ENDPOINTS", "unix:none")
def test_second():
    assert os.environ.get("HOLDFAST_ENDPOINTS") == before
"""})


@pytest.mark.parametrize("package", [holdfast, aio])
@pytest.mark.parametrize("method", ["acquire", "try_acquire", "release"])
@pytest.mark.parametrize("autospec", [None, True])
def test_a_method_of_the_class_can_be_patched(package, method, autospec):
    before = vars(package.Lock)[method]
    with mock.patch.object(package.Lock, method, autospec=autospec) as double:
        result = getattr(object.__new__(package.Lock), method)()
        if package is aio:
            asyncio.run(result)
    assert double.call_count == 1 and vars(package.Lock)[method] is before


def test_other_tests_do_not_load_holdfast(run):
    assert "1 passed" in run(
        {"test_it.py": "import sys\ndef test_it(): assert 'holdfast' not in sys.modules"})


@pytest.mark.parametrize("package", [holdfast, aio])
@pytest.mark.parametrize("kind", ["Lock", "Grant", "Election", "Session", "Cell"])
def test_each_method_of_a_mock_takes_the_real_arguments(package, kind):
    real = getattr(package, kind)
    double = mock.create_autospec(real, instance=True)
    for name, method in inspect.getmembers(real, callable):
        if not name.startswith("_"):
            _, *parameters = inspect.signature(method).parameters.values()
            result = getattr(double, name)(**{each.name: 0 for each in parameters})
            if inspect.iscoroutinefunction(method):
                asyncio.run(result)


def test_a_mock_of_a_lock_checks_its_calls():
    lock = mock.create_autospec(holdfast.Lock)(*[None] * 5)
    with lock:
        lock.acquire(timeout=1)
    lock.acquire.assert_called_once_with(timeout=1)
    with pytest.raises(TypeError):
        lock.acquire(patience=1)
