"""The package in sub-interpreters that share the GIL, as those of mod_wsgi and uWSGI do."""

import importlib.util
import sys

import pytest

pytestmark = pytest.mark.skipif(not importlib.util.find_spec("_testcapi"),
                                reason="needs Python's _testcapi to create a sub-interpreter")

USE = """
import holdfast, logging
logging.getLogger("holdfast.client").setLevel(logging.DEBUG)
cell = holdfast.connect(timeout=60)
cell.get("key")
try:
    cell.lock("")
except holdfast.InvalidArgument:
    print("works", flush=True)
"""

IMPORT_ON_THREAD = """
import threading
thread = threading.Thread(target=__import__, args=["holdfast"])
thread.start()
thread.join()
"""


def in_subinterpreter(program):
    return f"import _testcapi; _testcapi.run_in_subinterp({program!r})\n"


def finish(process):
    out, err = process.communicate(timeout=60)
    assert process.returncode == 0, err
    return out.split(), err


def test_a_first_import_works_or_names_the_remedies(python):
    out, err = finish(python(in_subinterpreter(USE) + USE))
    if sys.version_info >= (3, 12):
        assert (out, err) == (["works"] * 2, "")
    else:
        assert out == ["works"] and "ImportError" in err
        assert "WSGIApplicationGroup %{GLOBAL}" in err and "--single-interpreter" in err


def test_an_import_works_after_the_main_interpreters(python):
    assert finish(python(USE + in_subinterpreter(USE) + USE)) == (["works"] * 3, "")


def test_an_import_works_on_the_sub_interpreters_own_thread(python):
    assert finish(python(in_subinterpreter(IMPORT_ON_THREAD + USE))) == (["works"], "")
