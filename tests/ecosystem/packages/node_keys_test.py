"""Keys in Node's own idioms: untyped arguments, shared memory, iterators and the event loop."""

import pytest

from cell_fixtures import cell_fixture
from node_test import HOOK, fixture_run  # noqa: F401

cell = cell_fixture(nodes=1, scope="module")

# `paths` lists the requests, until a test replaces the hook.
PRELUDE = HOOK + """const { keys, publish, register } = require("holdfast");
    const sleep = require("node:timers/promises").setTimeout, { once } = require("node:events");
    const warnings = [], logger = (line) => warnings.push(line);
    const client = connect({ endpoints: CELL, logger }), store = keys(client);
    const names = (all) => all.map(({ key }) => key);
    const paths = [];
    hook = ({ path }, send) => {
      if (path) paths.push(path);
      send();
    };"""
# A proxy whose link carries 250 bytes per millisecond in each direction, for all its connections.
SLOW_LINK = """const net = require("node:net"), [host, port] = CELL.split(":");
    const link = () => {
      let queue = Promise.resolve();
      return async (from, to) => {
        for await (const piece of from) {
          for (let at = 0; at < piece.length; at += 5000) {
            const part = piece.subarray(at, at + 5000);
            await (queue = queue.then(() => sleep(part.length / 250)));
            to.write(part);
          }
        }
        to.end();
      };
    };
    const [up, down] = [link(), link()];
    const proxy = net.createServer((near) => {
      const far = net.connect(port, host);
      Promise.all([up(near, far), down(far, near)]).catch(() => [near.destroy(), far.destroy()]);
    }).listen(0, host);
    await once(proxy, "listening");
    const slow = keys(connect({ endpoints: `${host}:${proxy.address().port}`, logger }));"""


@pytest.fixture(name="check")
def fixture_check(run):
    return lambda body: run(PRELUDE + body)


def test_an_argument_that_would_drop_or_change_a_part_is_rejected_before_any_request(check):
    check("""const put = { wrong: "1" };
        const rejects = (call, message) =>
          assert.rejects(call, { code: "invalidArgument", message });
        for (const revision of [undefined, null, 0, 7, "7", -1n, 2n ** 64n]) {
          await rejects(store.commit({ if: { wrong: revision }, put }), /revision of "wrong"/);
        }
        for (const record of [new Map([["a", 1n]]), [["a", 1n]], Object.create({ a: 1n }), null]) {
          await rejects(store.commit({ if: record, put }), /"if" must be a plain object/);
          await rejects(store.commit({ put: record }), /"put" must be a plain object/);
          await rejects(store.commit(record), /transaction must be a plain object/);
        }
        await rejects(store.commit({ If: { a: 1n }, put }), /no field "If"/);
        await rejects(store.commit({ delete: "wrong" }), /array/);
        for (const bad of [undefined, 7, {}, new Uint16Array(1), "\\uD800"]) {
          await rejects(store.put("wrong", bad), /value of "wrong"/);
          for (const call of ["get", "list", "put", "delete"]) {
            await rejects(store[call](bad, ...(call === "put" ? ["1"] : [])), /valid Unicode/);
          }
          await rejects(store.observe(bad).next(), /prefix/);
        }
        for (const options of [5000, AbortSignal.abort(), { ttlMs: 5000 }, { signal: {} }]) {
          await rejects(store.put("wrong", "1", options), /option/);
        }
        assert.deepEqual(paths, []);""")


def test_a_programs_own_client_or_grant_is_rejected(check):
    check("""const grant = await client.lock("own"), error = { code: "invalidArgument" };
        for (const own of [{ ...client }, { ...grant }, undefined]) {
          assert.throws(() => keys(own), error);
          await assert.rejects(publish(own, "own", ""), error);
        }
        await assert.rejects(publish(client, "own", ""), error);""")


def test_records_may_come_from_another_realm_and_have_any_key(check):
    check("""const txn = require("node:vm").runInNewContext(`({
          if: { ["__proto__"]: 0n },
          put: { ["__proto__"]: new Uint8Array([1]), constructor: "", 7: "" } })`);
        assert.deepEqual([...(await store.commit(txn)).keys()], ["7", "__proto__", "constructor"]);
        await assert.rejects(store.commit(txn), { code: "conflict" });
        const revision = await store.put("__proto__", "text");
        assert.deepEqual(await store.list("__proto__"),
          [{ key: "__proto__", value: "text", valueBytes: Buffer.from("text"), revision }]);""")


def test_a_write_copies_its_arguments_when_it_is_called(check):
    check("""for (const writer of [store, keys(await client.lock("copied"))]) {
          await store.put("copied/kept", "");
          const bytes = new Uint8Array([0, 255, 1, 0]).subarray(1, 3);
          const txn = { if: {}, put: { "copied/a": bytes }, delete: [] };
          const writes = [writer.put("copied/b", bytes), writer.commit(txn)];
          bytes.fill(9);
          txn.if["copied/kept"] = 0n;
          txn.put["copied/late"] = "";
          txn.delete.push("copied/kept");
          await Promise.all(writes);
          const all = await store.list("copied/");
          assert.deepEqual(all.map(({ valueBytes }) => [...valueBytes]), [[255, 1], [255, 1], []]);
        }""")


def test_the_largest_transaction_fits_and_a_larger_one_fails_with_its_limit(check):
    check("""const guarded = keys(await client.lock("l"));
        const puts = (count, bytes) => ({ put: Object.fromEntries(Array.from({ length: count },
          (_, n) => [`limit/${String(n).padStart(4, "0")}`, "\\x01".repeat(bytes)])) });
        const rejects = (call, message) =>
          assert.rejects(call, { code: "resourceExhausted", message });
        await rejects(store.put("limit/a", "é".repeat(32769)), /65538 bytes.* 65536 /);
        await rejects(store.put("limit/a", new Uint8Array(4 << 20)), / 65536 /);
        await rejects(store.commit(puts(5000, 0)), / 128\\)/);
        await rejects(guarded.commit(puts(128, 0)), /129 .* 128\\)/);
        await rejects(store.commit(puts(100, 65536)), / 524288\\)/);
        await rejects(guarded.commit(puts(8, 65526)), /524289 .* 524288\\)/);
        await assert.rejects(store.get("k".repeat(9000)), { message: / 512 / });
        assert.deepEqual(await store.list("limit/"), []);
        assert.equal((await store.commit(puts(128, 4086))).size, 128);
        await store.put("limit/a", new Uint8Array(65536));""")


def test_a_reader_cannot_change_the_observers_copy(check):
    check("""await store.commit({ put: { "own/a": "\\uFEFFa", "own/b": new Uint8Array([255]) } });
        const observer = store.observe("own/"), { value: first } = await observer.next();
        for (const each of first.splice(0)) {
          each.valueBytes.fill(0);
          for (const field of Object.keys(each)) Reflect.set(each, field, "changed");
        }
        await store.put("own/c", new Uint8Array([254]));
        const { value: second } = await observer.next();
        assert.deepEqual(second, await store.list("own/"));
        assert.deepEqual(second.map(({ valueBytes }) => valueBytes.toString("hex")),
                         ["efbbbf61", "ff", "fe"]);""")


def test_an_observer_keeps_the_cells_order_which_is_not_that_of_utf_16(check):
    check("""const sorted = ["a", "a/b", "ab", "\\uD7FF", "\\uFFFD", "\\u{10000}", "\\u{10001}"]
          .map((name) => `order/${name}`);
        await store.put("elsewhere", ""); // an empty cell's observer would list again
        const observer = store.observe("order/");
        await observer.next();
        const put = Object.fromEntries([5, 4, 0, 6, 2, 3, 1].map((n) => [sorted[n], ""]));
        await store.commit({ put });
        assert.deepEqual(names((await observer.next()).value), sorted);
        assert.deepEqual(names(await store.list("order/")), sorted);
        await store.commit({ delete: sorted.slice(3, 6) });
        assert.deepEqual((await observer.next()).value, await store.list("order/"));""")


def test_a_change_costs_an_observer_one_poll_and_no_new_copy_of_the_other_keys(check):
    check("""for (let n = 0; n < 2500; n += 125) {
          await store.commit({ put: Object.fromEntries(
            Array.from({ length: 125 }, (_, i) => [`many/${n + i}`, ""])) });
        }
        const observer = store.observe("many/"), before = new Set((await observer.next()).value);
        await store.put("many/7", "new");
        paths.length = 0;
        const { value: after } = await observer.next();
        assert.deepEqual(names(after.filter((each) => !before.has(each))), ["many/7"]);
        assert.equal(after.length, 2500);
        assert(paths.every((path) => /events|renew/.test(path)), paths.join());""")


@pytest.mark.parametrize("stop, outcome", [
    ("observer.return()", "done"), ("controller.abort({ code: 'mine' })", "mine"),
    ("client.close()", "closed")])
def test_stopping_an_observer_cancels_the_poll_of_a_pending_next(check, stop, outcome):
    check("""const controller = new AbortController();
        const observer = store.observe("stopped/", { signal: controller.signal });
        await observer.next();
        const cancelled = [], polling = new Promise((resolve) => {
          hook = ({ id, method, path }, send) => {
            if (/events/.test(path)) resolve(id);
            if (method === "CANCEL") cancelled.push(id);
            send();
          };
        });
        const next = observer.next().then(({ done }) => done && "done", ({ code }) => code);
        const id = await polling;
        await %s;
        assert.equal(await next, "%s");
        assert(cancelled.includes(id) && (await observer.next()).done);""" % (stop, outcome))


def test_only_a_pending_call_keeps_the_process_alive(check):
    """The process must exit despite an open observer, a pooled session and a published key."""
    check("""await store.observe("alive/").next();
        await publish(await client.lock("alive"), "published", "");
        for await (const all of store.observe("alive/")) {
          if (all.length > 0) break;
          setTimeout(() => store.put("alive/a", ""), 200).unref();
        }""")


def test_a_release_rejects_pending_writes_with_the_signals_reason_and_sends_no_more(check):
    check("""const grant = await client.lock("pending");
        const usual = hook, sent = new Promise((resolve) => {
          hook = (message, send) => usual(message, message.path.endsWith("/txn") ? resolve : send);
        });
        const write = () => keys(grant).put("pending", "").catch((error) => error);
        const writes = Array.from({ length: 20 }, write);
        await sent;
        const released = grant.release();
        paths.length = 0;
        await released;
        const next = await client.lock("pending");
        for (const error of await Promise.all([...writes, write()])) {
          assert.equal(error, grant.signal.reason);
        }
        assert(!paths.some((path) => path.endsWith("/txn")) && next.held);""")


def test_only_a_publish_that_may_have_taken_effect_makes_later_puts_ephemeral(check):
    """The node rejects the first publish, whose body the hook has emptied."""
    check("""const grant = await client.lock("doubtful"), stop = new AbortController();
        const usual = hook, onTxn = (act) => {
          hook = ({ path }, send) => (path.endsWith("/txn") ? act(send) : send());
        };
        onTxn((send) => send("{}"));
        await assert.rejects(publish(grant, "doubtful/rejected", ""), { code: "invalidArgument" });
        onTxn(() => setImmediate(() => stop.abort()));
        await assert.rejects(publish(grant, "doubtful/abandoned", "", { signal: stop.signal }));
        hook = usual;
        await keys(grant).commit({ put: { "doubtful/rejected": "", "doubtful/abandoned": "" } });
        await grant.release();
        assert.deepEqual(names(await store.list("doubtful/")), ["doubtful/rejected"]);""")


def test_register_reports_a_wrong_argument_before_it_campaigns(check):
    check("""const wrong = [["\\uD800", {}], [7, {}], ["x".repeat(65537), {}], ["", 5000]];
        for (const [value, options] of wrong) {
          const error = await register(client, "early", value, options, assert.fail).catch(Object);
          assert.match(error.message, /value/);
          assert(warnings.pop().endsWith(`won't campaign again: ${error.message}`));
        }
        assert.deepEqual(paths, []);""")


def test_a_shutdown_while_register_publishes_starts_no_work(check):
    check("""const stop = new AbortController();
        hook = ({ path }, send) => {
          send();
          if (path.endsWith("/txn")) queueMicrotask(() => stop.abort());
        };
        await register(client, "shutdown", "", { signal: stop.signal }, assert.fail);
        assert.equal(await store.get("shutdown"), null);
        assert.deepEqual(warnings.filter((line) => line.includes("election")), []);""")


def test_a_large_transaction_and_its_listing_cross_a_link_of_2_mbit_per_second(check):
    """Overlapping attempts would share the link."""
    check(SLOW_LINK + """
        const put = Object.fromEntries(
          Array.from({ length: 8 }, (_, n) => [`slow/${n}`, Buffer.alloc(65000, 255)]));
        assert.equal((await slow.commit({ put })).size, 8);
        assert.equal((await slow.list("slow/")).length, 8);
        process.exit(0);""")


LEAD_ONCE = """const { lead } = require("holdfast");
    async function runsAgain(name, work) {
      let terms = 0;
      await lead(client, name, "", { ttlMs: 600000 }, (grant) => ++terms > 1 || work(grant))
        .catch((error) => assert.equal(error.name, "TimeoutError"));
      return terms > 1;
    }"""


def test_a_timeout_behind_an_earlier_write_is_an_outage_for_lead(check):
    check(LEAD_ONCE + """
        hook = ({ path }, send) => path.endsWith("/txn") || send();
        assert(await runsAgain("queued", (grant) => {
          keys(grant).put("queued/first", "").catch(() => {});
          return keys(grant).put("queued/second", "", { signal: AbortSignal.timeout(50) });
        }));""")


def test_a_signal_that_had_already_timed_out_is_not_an_outage_for_lead(check):
    check(LEAD_ONCE + """
        const signal = AbortSignal.timeout(1);
        while (!signal.aborted) await sleep(1);
        for (const work of [() => store.get("late", { signal }),
          () => store.put("late", "", { signal }), () => client.lock("late/lock", { signal }),
          (grant) => keys(grant).put("late", "", { signal })]) {
          assert(!await runsAgain("late", work), `${work}`);
        }""")
