"""Elections in Node's own idioms: async iterators, signals, and the event loop."""

import json

import pytest

from cell_fixtures import cell_fixture
from gateway import Gateway
from node_test import HOOK, fixture_run  # noqa: F401

cell = cell_fixture(nodes=1, scope="module")

# polled() resolves to the ID of the next long poll, once the poll has been sent.
POLLED = HOOK + """const cancelled = [];
    const polled = () => new Promise((resolve) => {
      hook = ({ id, method, path }, send) => {
        if (/events/.test(path)) resolve(id);
        if (method === "CANCEL") cancelled.push(id);
        send();
      };
    });"""


def test_an_observer_yields_each_term_and_vacancy(run):
    run("""const client = connect(CELL), observer = client.observe("terms");
        assert.deepEqual(await observer.next(), { value: null, done: false });
        for (const value of ["", "\\uFEFFü"]) {
          const next = observer.next(), grant = await client.campaign("terms", value);
          const { value: leader } = await next;
          assert.deepEqual([leader.value, leader.valueBytes, leader.token, leader.owner.pid],
                           [value, Buffer.from(value), grant.token, process.pid]);
          assert.deepEqual(await client.leader("terms"), leader);
          await assert.rejects(client.campaign("terms", "", { timeoutMs: 1 }), { code: "timeout" });
          await grant.release();
          assert.equal((await observer.next()).value, null);
        }""")


def test_wrong_arguments_are_rejected_by_name(run):
    run("""const client = connect(CELL);
        const rejects = (call, message) =>
          assert.rejects(call, { code: "invalidArgument", message });
        for (const value of [undefined, 7, { ttlMs: 500 }, "\\uD800"]) {
          await rejects(client.campaign("wrong", value), /value/);
        }
        for (const wrong of [{ shared: true }, { names: ["b"] }, { capacity: 2 }, { permits: 2 }]) {
          await rejects(client.campaign("wrong", "a", wrong), RegExp(Object.keys(wrong)[0]));
        }
        await rejects(client.leader("wrong", { timeoutMs: 1 }), /timeoutMs/);
        await rejects(client.observe("wrong", { timeoutMs: 1 }).next(), /timeoutMs/);
        await rejects(client.observe(7).next(), /name/);
        await client.campaign("wrong", "a", { shared: false, names: [] });""")


@pytest.mark.parametrize("stop, outcome", [
    ("observer.return()", "done"), ("controller.abort({ code: 'mine' })", "mine"),
    ("client.close()", "closed")])
def test_stopping_an_observer_cancels_the_poll_of_a_pending_next(run, stop, outcome):
    run(POLLED + """const client = connect(CELL), controller = new AbortController();
        const observer = client.observe("stopped", { signal: controller.signal });
        await observer.next();
        const polling = polled();
        const next = observer.next().then(({ done }) => done && "done", ({ code }) => code);
        const id = await polling;
        await %s;
        assert.equal(await next, "%s");
        assert(cancelled.includes(id));
        assert.equal((await observer.next()).done, true);""" % (stop, outcome))


def test_an_observer_keeps_the_process_alive_only_while_it_is_awaited(run):
    """The process must exit although one observer is left open, and another left by `break`."""
    run(POLLED + """const client = connect(CELL);
        await client.observe("alive").next();
        for await (const leader of client.observe("alive")) {
          if (leader) break;
          polled().then(() => setTimeout(() => client.campaign("alive", "a"), 200).unref());
        }""")


def test_an_observer_of_an_empty_cell_finds_a_leader_whose_grant_was_compacted(run, api, stack):
    """A poll with after=0 gets what is left of the history, and never the error `compacted`."""
    gateway, session = stack.enter_context(Gateway(api.address)), api.open()
    revisions = iter(["0"])

    def rule(step, forward):
        if step.startswith("keys") and (revision := next(revisions, None)):
            return 200, json.dumps({"revision": revision, "items": [], "more": False}).encode()
        if "&after=0&" not in step:
            return forward()
        session.hold({"name": "gap", "kind": "election"}, value="unseen")
        page = {"upto": api.get("keys").body["revision"], "items": [], "more": False}
        return 200, json.dumps(page).encode()
    gateway.rule = rule
    run("""const observer = connect(process.env.GATEWAY).observe("gap");
        assert.equal((await observer.next()).value, null);
        assert.equal((await observer.next()).value?.value, "unseen");""", GATEWAY=gateway.address)


def test_lead_keeps_the_process_alive_only_until_it_settles(run):
    run("""const { lead } = require("holdfast"), { once } = require("node:events");
        const stop = new AbortController();
        await lead(connect(CELL), "lead/alive", "", { signal: stop.signal }, (grant, signal) => {
          setTimeout(() => stop.abort(), 3000).unref();
          return once(signal, "abort");
        });""")


def test_lead_retains_no_term_through_a_long_lived_signal(run):
    run("""require("node:v8").setFlagsFromString("--expose-gc");
        const { lead } = require("holdfast"), client = connect(CELL), terms = [];
        const { signal } = new AbortController();
        for (let n = 0; n < 20; n++) {
          await lead(client, "lead/many", "", { signal }, (_, own) => terms.push(new WeakRef(own)));
        }
        require("node:vm").runInNewContext("gc")();
        assert(terms.length === 20 && terms.filter((term) => term.deref()).length < 10);
        assert(require("node:events").getEventListeners(signal, "abort").length === 0);""")


def test_lead_takes_a_wrapped_client_and_reports_any_thrown_value(run):
    run("""const { lead } = require("holdfast"), client = connect(CELL);
        const wrapper = { campaign: (...given) => client.campaign(...given) };
        await assert.rejects(lead(wrapper, "lead/wrapped", "", () => { throw undefined; }),
                             (thrown) => thrown === undefined);
        assert.equal(await client.leader("lead/wrapped"), null);""")


def test_lead_checks_its_arguments_and_its_signal_without_a_cell(run):
    run("""const { lead } = require("holdfast"), work = assert.fail, signal = AbortSignal.abort();
        for (const rest of [[], [{}], [signal, work], [work, { signal }], [{ timeoutMs: 1 }, work],
                            [{ shared: true }, work], [{ ttlMs: 1 }, work]]) {
          await assert.rejects(lead(connect(), "a", "", ...rest), { code: "invalidArgument" });
        }
        await lead(connect(), "a", "", { signal }, work);""")
