"""The Java client in a container's shared class loader."""

import pytest

from installed import DRIVERS, JAVAC, beside, run


@pytest.fixture(scope="module", name="container")
def fixture_container(commands, tmp_path_factory):
    driver = commands("java")[0]
    application = tmp_path_factory.mktemp("application")
    run(*JAVAC, "-cp", driver[-2], "-d", ".", DRIVERS / "Deployed.java", cwd=application)
    return [*beside(driver, DRIVERS / "Container.java"), application]


@pytest.mark.parametrize("state", ["idle", "busy"])
def test_an_undeployed_applications_class_loader_is_collected(container, cell, tmp_path, state):
    run(*container, state, cwd=tmp_path, HOLDFAST_ENDPOINTS=cell.endpoints)
