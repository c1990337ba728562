"""The Java client in a container that undeploys applications."""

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


@pytest.mark.parametrize("method", ["lead", "register"])
@pytest.mark.parametrize("role", ["leader", "standby"])
def test_a_candidate_that_cannot_load_the_classes_to_leave_stops_renewing(
        commands, cell, tmp_path, method, role):
    driver = commands("java")[0]
    run(*JAVAC, "-cp", driver[-2], "-d", ".", DRIVERS / "Bundling.java", cwd=tmp_path)
    run(*beside(driver, DRIVERS / "StoppingContainer.java"), tmp_path, method, role, cwd=tmp_path,
        HOLDFAST_ENDPOINTS=cell.endpoints)
