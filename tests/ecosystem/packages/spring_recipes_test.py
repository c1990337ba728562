"""The recipes of docs/integrations.md for Spring Integration and ShedLock, as they are printed."""

import functools
import re
import time

import pytest

import pages
from cell import ROOT, wait_for
from cell_fixtures import cell_fixture
from driver import Driver
from installed import DRIVERS, JAVAC, run
from proxy import Proxy

cell = cell_fixture(nodes=1, scope="module")
PAGE = "docs/integrations.md"
REGISTRY, PROVIDER = pages.blocks_of(PAGE, "java")
(TOKEN,) = re.findall(r"`(client\.getLock.*token\(\))`", (ROOT / PAGE).read_text(encoding="utf-8"))
OUTAGE_S = 13


@pytest.fixture(scope="module", name="build")
def fixture_build(commands, tmp_path_factory):
    @functools.cache
    def build(provider):
        *java, classes, _ = commands("java")[0]
        source = ((DRIVERS / "SpringRecipes.java.in").read_text(encoding="utf-8")
                  .replace("@PROVIDER@", re.sub(r"import net\.javacrumbs.*", "", provider))
                  .replace("@REGISTRY@", REGISTRY).replace("@TOKEN@", TOKEN))
        folder = tmp_path_factory.mktemp("recipes")
        (folder / "HoldfastLockProvider.java").write_text(source, encoding="utf-8")
        run(*JAVAC, "-cp", classes, "-d", ".", "HoldfastLockProvider.java", cwd=folder)
        return [*java, f"{classes}:{folder}", "SpringRecipes"]
    return build


@pytest.fixture(name="service")
def fixture_service(build, cell, stack):
    def service(endpoints=cell.endpoints, provider=PROVIDER):
        return stack.enter_context(Driver(build(provider), endpoints))
    return service


def is_skipped(service, job):
    reply = service.lock(job).reply()
    assert reply.kind in ("ok", "busy"), reply
    return reply.kind == "busy"


def test_a_registrys_lock_is_exclusive_per_key_and_reentrant_through_any_lookup(service, shell):
    first, second = service(), service()
    token = first.call("enter", name="a").token
    assert token == shell.holders("spring/a")[0]["token"] == first.call("enter", name="a").token
    second.call("enter", name="b").ok()
    for _ in range(2):
        assert second.call("enter", name="a").reply().kind == "busy"
        first.call("leave", name="a").ok()
    assert int(second.call("enter", name="a").token) > int(token)


def test_a_running_job_is_skipped_even_on_its_own_thread(service):
    first, second = service(), service()
    first.hold("running")
    assert is_skipped(first, "running") and is_skipped(second, "running")
    first.call("unlock", name="running").ok()
    assert not is_skipped(second, "running")


def test_a_finished_job_is_skipped_during_lock_at_least_for(service):
    scheduler = service()
    scheduler.hold("short", least="PT10M")
    scheduler.call("unlock", name="short").ok()
    assert is_skipped(scheduler, "short")


def test_a_hung_job_loses_its_lock_and_its_late_unlock_is_harmless(service):
    first, second = service(), service()
    first.hold("hung", most="PT0.1S")
    wait_for(lambda: not is_skipped(second, "hung"), "the next run", 60)
    first.call("unlock", name="hung").ok()
    assert is_skipped(first, "hung")


def test_an_outage_admits_a_second_run_only_with_the_default_ttl(service, cell):
    other = service()
    with Proxy(cell.endpoints) as network:
        service(network.address).hold("printed")
        service(network.address, re.sub(r"\.withTtl.*", "", PROVIDER)).hold("default")
        network.cut()
        time.sleep(OUTAGE_S)
        # A busy machine can postpone the expiry.
        wait_for(lambda: not is_skipped(other, "default"), "a second run", 60)
        assert is_skipped(other, "printed")


def test_closing_the_client_releases_a_running_jobs_lock_but_exiting_does_not(service):
    closed, exited, other = service(), service(), service()
    exited.hold("exited")
    exited.process.terminate()
    exited.process.wait(60)
    closed.hold("closed")
    closed.call("close").ok()
    assert is_skipped(other, "exited") and not is_skipped(other, "closed")


def test_durations_beyond_the_stated_limits_are_errors(service):
    scheduler = service()
    assert "minHoldMs" in scheduler.lock("long", most="P8D", least="P7DT1S").reply().text
    assert "365 days" in scheduler.lock("long", most="P365DT1S").reply().text
    scheduler.hold("long", most="P365D", least="P7D")
