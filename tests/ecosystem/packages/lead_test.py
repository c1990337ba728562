"""The scenarios that every form of lead() must pass. Each runs all forms at once."""

import functools
import itertools
import json
import os
import shutil
import sys
import time

import pytest

from cell import RESTORE_NOW, ROOT, Cell, own_address, wait_for
from gateway import Delay
from http_api import Api
from leaders import FORMS, HTTP_FORMS, PYTHON_FORMS, Candidate, Candidates, build
from secured import Ca, SecuredCell, variables

sys.path.insert(0, str(ROOT / "tests/ecosystem/releases"))
import released  # noqa: E402

SHORT_TTL = 5
# With this TTL, no renewal reveals a loss during a test, and no expiry replaces a resignation.
LONG_TTL = 600
PAUSE_S = 1
RETRYING = "the campaign failed, and will be retried"
OVERDUE = "but the work has not returned"
LEFT_TO_EXPIRE = "its lease is left to expire"
# A write that gets this response fails as unavailable at once.
SESSION_IS_GONE = 410, json.dumps({"error": {"code": "leaseNotFound", "message": "gone"}}).encode()
NUMBERS = itertools.count()


class Elections:
    """One election for each form."""

    def __init__(self, cell, program, stack):
        self.cell, self._program, self._stack = cell, program, stack
        self.prefix = f"lead{next(NUMBERS)}/"
        self.env = {"HOLDFAST_ENDPOINTS": cell.endpoints}

    @property
    def api(self):
        node = next(node for node in self.cell.nodes.values() if node.running)
        return Api(node.address, getattr(self.cell, "admin", None), is_checked=False)

    def start(self, ttl=LONG_TTL, forms=FORMS):
        programs = {form: self._program(form) for form in forms}
        started = Candidates(Candidate(form, command, self.prefix + form, ttl, self.env)
                             for form, command in programs.items())
        self._stack.callback(started.kill)
        started.expect("ready")
        return started

    def leaders(self, ttl=LONG_TTL, forms=FORMS):
        started = self.start(ttl, forms)
        started.expect("working")
        return started

    def standbys(self, ttl=LONG_TTL):
        started = self.start(ttl)
        self.wait_waiters(1)
        return started

    def wait_waiters(self, count):
        for form in FORMS:
            self.api.wait_waiters(self.prefix + form, count)

    def state(self, candidate):
        return self.api.get("lock", name=candidate.name).ok()

    def check_leading(self, candidates):
        candidates.expect_nothing()
        for each in candidates:
            state = self.state(each)
            assert [int(holder["token"]) for holder in state["holders"]] == [each.token], each.form
            assert (state["kind"], state["value"]) == ("election", each.form)

    def check_vacant(self):
        assert not self.api.get("locks", prefix=self.prefix).ok()["items"]

    def force_release(self, candidates):
        for each in candidates:
            self.cell.change("release-force", each.name, "--now", "--token", each.token,
                             "--reason", "test")


@pytest.fixture(scope="module", name="program")
def fixture_program(commands):
    return functools.cache(lambda form: build(form, commands))


@pytest.fixture(name="elections_in")
def fixture_elections_in(program, stack):
    def elections_in(cell):
        cell.wait_leader(timeout=60)
        return Elections(cell, program, stack)
    return elections_in


@pytest.fixture(name="elections")
def fixture_elections(elections_in, cell):
    return elections_in(cell)


@pytest.fixture(name="own_cell")
def fixture_own_cell(stack):
    return stack.enter_context(Cell(nodes=3))


def kill_all(cell):
    for i in cell.nodes:
        cell.kill(i)


# -- shutdown --------------------------------------------------------------------------------------

def test_a_standby_that_shuts_down_leaves_the_queue_and_never_works(elections):
    leaders, standbys = elections.leaders(), elections.standbys()
    standbys.terminate()
    standbys.expect_shutdown()
    standbys.expect_final_warning(None)
    elections.wait_waiters(0)
    elections.check_leading(leaders)


def test_cleanup_may_take_longer_than_the_ttl_and_standbys_keep_their_place(elections):
    leaders, standbys = elections.leaders(SHORT_TTL), elections.standbys()
    for each in standbys:
        elections.api.open().queue({"name": each.name, "kind": "election"})
    leaders.terminate()
    leaders.expect("told")
    time.sleep(SHORT_TTL + 1)
    elections.check_leading(leaders)
    standbys.expect_nothing()
    leaders.send("return")
    leaders.expect_shutdown()
    assert not [each.form for each in leaders if each.logged(OVERDUE)]
    standbys.expect("working")


@pytest.mark.parametrize("command", ["return", "cancel", "fail"])
def test_a_shutdown_resigns_and_reports_only_a_real_failure(elections, command):
    leaders = elections.leaders()
    leaders.terminate()
    leaders.expect("told")
    leaders.send(command)
    if command == "fail":
        leaders.expect("failed planted failure")
        leaders.expect_final_warning("planted failure")
    else:
        leaders.expect_shutdown()
        leaders.expect_final_warning(None)
    elections.check_vacant()


def test_a_shutdown_waits_until_the_cell_confirms_the_resignation(elections_in, own_cell):
    leaders = elections_in(own_cell).leaders()
    leaders.terminate()
    leaders.expect("told")
    kill_all(own_cell)
    leaders.send("cancel")
    time.sleep(1)
    leaders.expect_nothing()
    own_cell.start()
    leaders.expect_shutdown()


def test_a_loss_does_not_hide_a_shutdown(elections):
    leaders = elections.leaders(SHORT_TTL)
    elections.force_release(leaders)
    leaders.expect("told")
    leaders.terminate()
    leaders.send("return")
    leaders.expect_shutdown()
    elections.check_vacant()
    leaders.expect_final_warning(None)


def test_a_shutdown_after_a_lost_term_starts_no_work(elections):
    leaders = elections.leaders()
    elections.force_release(leaders)
    for each in leaders:  # in case this process is slower than the pause
        elections.api.open().hold({"name": each.name, "kind": "election"})
    leaders.send("fail")
    leaders.wait_logged("planted failure")
    leaders.terminate()
    leaders.expect_shutdown()
    elections.wait_waiters(0)


# -- the outcome of the work -----------------------------------------------------------------------

@pytest.mark.parametrize("command, outcome", [
    ("return", "returned"), ("resign", "returned"), ("fail", "failed planted failure")])
def test_work_that_finishes_resigns_and_reports_its_outcome(elections, command, outcome):
    leaders = elections.leaders()
    elections.check_leading(leaders)
    leaders.send(command)
    leaders.expect(outcome)
    leaders.expect_final_warning("planted failure" if command == "fail" else "the work returned")
    elections.check_vacant()


def test_a_failure_is_logged_with_its_stack_and_cannot_forge_a_line(elections):
    leaders = elections.leaders()
    leaders.send("forge")
    leaders.expect("failed")
    leaders.expect_final_warning("the work failed")
    for each in leaders:
        assert each.logged(r"FORGED\r") and each.logged(r"\x1b[2J"), each.form
        assert not each.logged("\x1b"), each.form
        assert not [line for line in each.log if line.startswith("FORGED")], each.form
    leaders.of(*PYTHON_FORMS).wait_logged("in fail_if_asked")
    leaders.of("node").wait_logged("at work (")
    leaders.of("java").wait_logged("at Leading.work(")


def test_a_cancellation_that_lead_did_not_cause_is_reported(elections):
    leaders = elections.leaders(forms=["asyncio", "asyncio-without-stop", "go", "node", "java"])
    leaders.send("cancel")
    leaders.of(*PYTHON_FORMS).expect("cancelled")
    leaders.of("go", "node", "java").expect("failed")
    leaders.expect_final_warning("the work failed")
    elections.check_vacant()


@pytest.mark.parametrize("is_lost", [False, True], ids=["held", "lost"])
def test_a_panic_always_resigns_and_propagates(elections, is_lost):
    leaders = elections.leaders(forms=[form for form in FORMS if form != "node"])
    if is_lost:
        elections.force_release(leaders)
    leaders.send("panic")
    leaders.expect("panicked")
    leaders.of(*PYTHON_FORMS).expect_final_warning("SystemExit(3)")
    leaders.of("go", "java").expect_final_warning("planted panic")
    leaders.of("go").wait_logged("main.work(")
    elections.check_vacant()


def test_work_that_fails_in_an_outage_runs_again_except_at_shutdown(elections, gateway, stack):
    elections.env["HOLDFAST_ENDPOINTS"] = gateway.address
    leaders = elections.leaders(forms=HTTP_FORMS)
    for forms, route in (["go", "node"], "key"), (["java"], "sessions"):
        gateway.intercept(route, delay := Delay())
        stack.callback(delay.open)
        leaders.of(*forms).send("stall")
        leaders.of(*forms).expect("working")
    gateway.intercept("txn", lambda *_: SESSION_IS_GONE)
    leaders.send("put")
    leaders.expect("working")
    leaders.wait_logged("the work failed in an outage", 2)
    leaders.terminate()
    leaders.expect("told")
    leaders.send("put")
    leaders.expect("failed wrapped")
    elections.check_vacant()


@pytest.mark.parametrize("command", ["wait", "expire"])
def test_a_timeout_that_is_not_a_requests_is_a_failure(elections, command):
    leaders = elections.leaders(forms=HTTP_FORMS)
    for each in leaders:
        elections.api.open().hold(each.name + "/held")
    leaders.send(command)
    leaders.expect("failed")
    leaders.expect_final_warning("the work failed")


# -- losses ----------------------------------------------------------------------------------------

def test_a_loss_tells_the_work_waits_for_it_and_campaigns_again(elections):
    leaders = elections.leaders(SHORT_TTL)
    leaders.of("java").send("block")  # a callback of Grant.lost() that never returns
    leaders.of("java").expect("blocking")
    for command in "cancel", "return", "fail":
        assert not [each.form for each in leaders if each.logged("the work failed")]
        elections.force_release(leaders)
        leaders.expect("told")
        time.sleep(1.5 * PAUSE_S)
        elections.check_vacant()
        leaders.send(command)
        leaders.expect("working")
    leaders.wait_logged("planted failure")


def test_work_that_outlives_a_loss_by_a_ttl_is_reported_once(elections):
    def counts():
        return {len(each.logged(OVERDUE)) for each in leaders}

    leaders = elections.leaders(SHORT_TTL)
    elections.force_release(leaders)  # this work returns in time
    leaders.expect("told")
    leaders.send("return")
    leaders.expect("working")
    began = time.monotonic()
    elections.force_release(leaders)
    wait_for(lambda: counts() != {0}, "the first warning", 60)
    assert time.monotonic() - began >= SHORT_TTL
    leaders.wait_logged(f"the leadership ended {SHORT_TTL} s ago, {OVERDUE}")
    time.sleep(SHORT_TTL + 1)
    assert counts() == {1} and all(each.name in each.logged(OVERDUE)[0] for each in leaders)
    leaders.expect("told")
    leaders.send("return")
    leaders.expect("working")


def test_a_logger_that_hangs_does_not_keep_java_from_campaigning_after_overdue_work(elections):
    elections.env["LOGGER_HANGS"] = "1"
    leaders = elections.leaders(SHORT_TTL, forms=["java"])
    elections.force_release(leaders)
    leaders.expect("told")
    time.sleep(SHORT_TTL + 1)
    leaders.send("return")
    leaders.expect("working")


def test_a_loss_that_only_the_resignation_reveals_campaigns_again_after_a_pause(elections):
    leaders = elections.leaders()
    for command in "return", "fail":
        elections.force_release(leaders)
        began = time.monotonic()
        leaders.send(command)
        wait_for(lambda: any(each.events.qsize() for each in leaders), "a new term")
        assert time.monotonic() - began >= 0.99 * PAUSE_S
        leaders.expect("working")
    leaders.wait_logged("planted failure")


def test_closing_the_client_tells_the_work_waits_for_it_and_is_reported(elections):
    leaders, standbys = elections.leaders(), elections.standbys()
    standbys.send("close")
    standbys.expect("closed")
    leaders.send("close")
    leaders.expect("told")
    time.sleep(1.5 * PAUSE_S)
    leaders.expect_nothing()
    leaders.send("cancel")
    leaders.expect("closed")
    Candidates(leaders + standbys).expect_final_warning(None)
    assert not [each.form for each in leaders + standbys if each.logged(RETRYING)]


def test_closing_the_client_reports_a_failure_of_the_work(elections):
    leaders = elections.leaders(forms=HTTP_FORMS)
    leaders.send("close")
    leaders.expect("told")
    elections.check_leading(leaders)
    leaders.send("fail")
    leaders.expect("failed planted failure")
    elections.check_vacant()


def test_work_that_closes_its_own_client_leaves_its_lease_to_expire(elections):
    leaders = elections.leaders(forms=HTTP_FORMS)
    leaders.send("close-inside")
    leaders.expect("closed")
    leaders.wait_logged(LEFT_TO_EXPIRE)
    elections.check_leading(leaders)


# -- rejected campaigns ----------------------------------------------------------------------------

def test_a_name_that_is_held_as_a_lock_is_reported(elections):
    for form in FORMS:
        elections.api.open().hold(elections.prefix + form)
    rejected = elections.start()
    rejected.expect("invalidArgument")
    rejected.expect_final_warning("lock")


def test_an_invalid_name_is_logged_and_escaped(elections):
    elections.prefix = "a\nFORGED\x1b\u202e" + "x" * 5000
    rejected = elections.start()
    rejected.expect("invalidArgument")
    rejected.wait_logged("lead is over")
    for each in rejected:
        (warning,) = each.logged("won't campaign again")
        assert r"FORGED\x1b\u202e" in warning.replace(r"\u001b", r"\x1b"), each.form
        assert all(line.isprintable() and not line.startswith("FORGED") for line in each.log)


def test_a_revoked_right_stops_the_work_and_is_reported_under_mtls(elections_in, stack, tmp_path):
    ca = Ca(tmp_path)
    cell = stack.enter_context(SecuredCell(ca))
    elections = elections_in(cell)
    elections.env.update(variables(ca.client("app")))
    cell.change("acl", "set", "admin", "", "admin")
    cell.change("acl", "set", "app", elections.prefix, "use")
    wait_for(lambda: cell.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
    leaders, standbys = elections.leaders(10), elections.standbys()
    cell.change("acl", "set", "app", elections.prefix, "read")
    standbys.expect("permissionDenied")
    leaders.expect("told")
    leaders.send("cancel")
    leaders.expect("permissionDenied")


# -- faults of the cell ----------------------------------------------------------------------------

@pytest.mark.parametrize("nodes", ["current", "one upgraded"])
def test_a_failover_of_the_cell_does_not_interrupt_the_work(elections_in, stack, nodes):
    cell = stack.enter_context(Cell(nodes=3, start=False))
    if nodes != "current":
        if not os.environ.get("HOLDFAST_LONG"):
            pytest.skip("only with ./dev test --long")
        for i in 2, 3:
            cell.nodes[i].program = released.build_of(released.PREVIOUS) / "daemon/holdfastd"
    cell.start()
    if cell.wait_leader(timeout=60) == 1 and nodes != "current":  # that node must survive
        cell.wait_caught_up()
        cell.change("leader", "transfer", 2)
    elections, ttl = elections_in(cell), 10
    leaders, standbys = elections.leaders(ttl), elections.standbys(ttl)
    cell.kill(cell.wait_leader())
    time.sleep(ttl + 1)
    elections.check_leading(leaders)
    standbys.expect_nothing()
    leaders.send("return")
    leaders.expect("returned")
    standbys.expect("working")


def test_a_long_outage_is_logged_and_survived(elections_in, own_cell):
    """One outage serves several scenarios, because an attempt takes 30 s in Go, Node and Java."""
    misconfigured = elections_in(own_cell)
    misconfigured.env["HOLDFAST_ENDPOINTS"] = f"{own_address()}:{own_cell.first_port}"  # no node's
    unconnected = misconfigured.start()
    elections = elections_in(own_cell)
    leaders, standbys = elections.leaders(SHORT_TTL), elections.standbys(SHORT_TTL)
    kill_all(own_cell)
    leaders.expect("told")
    leaders.send("cancel")
    for candidates in unconnected, leaders, standbys:
        candidates.wait_logged(RETRYING)
        candidates.of(*PYTHON_FORMS).wait_logged(RETRYING, 2)
        candidates.expect_nothing()
    unconnected.terminate()
    unconnected.expect_shutdown()

    own_cell.start()
    pending = leaders + standbys
    while pending:  # the two candidates of an election lead in either order
        elected = Candidates(wait_for(lambda: [each for each in pending if each.events.qsize()],
                                      lambda: f"{[each.form for each in pending]} lead", 90))
        elected.expect("working")
        elected.send("return")
        elected.expect("returned")
        pending = [each for each in pending if each not in elected]


def test_an_unconfirmed_resignation_returns_unless_the_work_failed(elections_in, own_cell):
    timing_out = elections_in(own_cell).leaders()
    failing = elections_in(own_cell).leaders(15)
    expiring = elections_in(own_cell).leaders(SHORT_TTL)  # before the resignation times out
    kill_all(own_cell)
    returning = Candidates(expiring + timing_out)
    returning.send("return")
    failing.send("fail")
    returning.expect("returned")
    returning.wait_logged("the resignation is unconfirmed")
    failing.wait_logged("planted failure")
    own_cell.start()
    failing.expect("working")


def test_python_follows_a_restored_cell_and_the_others_fail(elections_in, own_cell, tmp_path):
    own_cell.change("snapshot", "save", tmp_path / "cell.hf")
    own_cell.change(*RESTORE_NOW, tmp_path / "cell.hf", "--data-dir", tmp_path / "new",
                    "--cluster", own_cell.founders)
    leaders = elections_in(own_cell).leaders(SHORT_TTL)
    kill_all(own_cell)
    for node in own_cell.nodes.values():
        own_cell.wipe(node.id)
        shutil.copytree(tmp_path / f"new/{node.id}", node.data_dir)
    own_cell.start()
    leaders.expect("told")
    leaders.send("cancel")
    leaders.of(*PYTHON_FORMS).expect("working")
    bound = leaders.of("go", "node", "java")
    bound.of("go").expect("failed holdfast: the cell is unavailable")
    bound.of("node", "java").expect("unavailable")
    bound.expect_final_warning("the cell was restored")
    assert not any(each.logged("unwanted") for each in bound)
