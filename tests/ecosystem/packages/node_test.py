"""What only the Node package has: two kinds of modules, untyped arguments, and one event loop."""

import json
import socket

import pytest

import installed
from cell import own_address
from secured import Ca

PRELUDE = 'const assert = require("node:assert/strict"), { connect } = require("holdfast");'
WATCHDOG = 'setTimeout(() => assert.fail("still running after 90 s"), 90000).unref();'
# Each message that a client sends goes to `hook(message, send)` instead. A message has the
# fields id, method, path and body. send() takes another body.
HOOK = """let hook = (message, send) => send();
    const { WebSocket } = require(require.resolve("holdfast").replace("index.js", "websocket.js"));
    const { send: sendText } = WebSocket.prototype;
    WebSocket.prototype.send = function (text) {
      const [line, body] = text.split("\\n"), [id, method, path = ""] = line.split(" ");
      const send = (other = body) => sendText.call(this, `${line}\\n${other}`);
      hook({ id, method, path, body }, send);
    };"""


@pytest.fixture(name="run")
def fixture_run(commands, cell):
    """Runs the body of an async function, which must complete before the event loop is empty.
    HOLDFAST_ENDPOINTS leads nowhere; CELL names the cell."""
    def run(body, **env):
        return installed.run(
            "node", "-e", f"{PRELUDE} {WATCHDOG} process.exitCode = 13;"
            f"(async ({{ CELL, CA }}) => {{ {body} }})(process.env)"
            ".then(() => { process.exitCode = 0; })",
            cwd=commands("node")[0][1].parent, HOLDFAST_ENDPOINTS=f"{own_address()}:7299",
            CELL=cell.endpoints, **env)
    return run


def test_require_and_import_give_the_same_classes(run):
    run("""const [required, imported] = [require("holdfast"), await import("holdfast")];
        assert(!require("node:util").types.isModuleNamespaceObject(required));
        for (const name of ["connect", "HoldfastError", "Session", "keys", "publish", "register"]) {
          assert(imported[name] && imported[name] === required[name]);
        }""")


def test_connect_rejects_the_word_cell_in_an_array(run):
    run("""assert.throws(() => connect([CELL, "Cell", "3ec47da2b179e6e1"]),
          { code: "invalidArgument", message: /cell:ID/ });""")


def test_connect_rejects_an_http_url_with_a_ca_in_any_form(run, tmp_path):
    run("""const endpoints = new URL("http://" + CELL.split(",")[0]);
        const pem = require("node:fs").readFileSync(CA);
        for (const tls of [{ ca: pem }, { ca: String(pem) }, { caCert: CA }]) {
          assert.throws(() => connect({ endpoints, ...tls }),
            { code: "invalidArgument", message: /write https:/ });
        }""", CA=str(Ca(tmp_path).file))


def test_connect_understands_other_spellings_and_warns_of_unknown_keys(run, tmp_path):
    said = run("""const url = new URL("http://" + CELL.split(",")[0]);
        for (const given of [CELL, CELL.split(","), url, { endpoint: CELL }, { EndPoints: CELL }]) {
          await connect(given).withLock("spellings", () => {});
        }
        await assert.rejects(connect({ endpoints: CELL, caCert: CA }).lock("a", { timeoutMs: 1 }));
        connect({ password: "secret" });
        process.exit(0);""", CA=str(Ca(tmp_path).file))
    assert 'no option "password"' in said and said.count("no option") == 1 and "secret" not in said


def test_lock_understands_text_and_refuses_unknown_keys(run):
    run("""const client = connect(CELL);
        await client.lock("text", { TTLms: "60000", shared: "false" });
        const began = performance.now();
        assert.equal(await client.tryLock("text", { timeoutMS: "2000", shared: true }), null);
        assert(performance.now() - began >= 1990);
        for (const wrong of [{ ttl: 5000 }, { timeoutMs: "5s" }, { maxHoldMs: "5s" }]) {
          await assert.rejects(client.lock("free", wrong), { code: "invalidArgument" });
        }""")


def test_the_cause_of_an_outage_is_still_the_last_attempts_error(run):
    run("""const error = await connect().lock("a", { timeoutMs: 1 }).catch((failed) => failed);
        assert.equal(error.cause.code, "ECONNREFUSED");
        assert(!Object.keys(error).includes("cause") && error.stack.includes(error.message));
        assert.equal(error.message,
          `the cell is unavailable: ${process.env.HOLDFAST_ENDPOINTS}: ${error.cause.message}`);""")


def test_a_grants_signal_is_the_same_whenever_it_is_first_read(run):
    run("""const client = connect(CELL);
        const early = await client.lock("signal"), { signal } = { ...early };
        assert(!signal.aborted && signal === early.signal);
        await early.release();
        const late = await client.lock("signal");
        await late.release();
        const lost = await client.lock("signal");
        await client.close();
        for (const grant of [early, late, lost]) {
          assert(!grant.held && grant.signal.aborted && grant.signal === grant.signal);
          assert.equal(grant.signal.reason.code, grant === lost ? "leaseLost" : "released");
        }""")


def test_a_loop_may_be_blocked_as_long_as_the_readme_says(run):
    run("""await connect(CELL).withLock("steps", async () => {
          for (let step = 0; step < 10; step++) {
            Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000);
            await require("node:fs/promises").stat(".");
          }
        });""")


@pytest.mark.parametrize("when", ["while it is loaded", "for one lock", "during a hold"])
def test_a_client_renews_after_fake_timers(commands, cell, when):
    """These fakes never fire, and their clock runs an hour ahead."""
    installed.run("node", "-e", """(async ({ WHEN }) => {
      const timers = require("node:timers"), real = { setTimeout, performance };
      const sleep = (ms) => new Promise((resolve) => real.setTimeout(resolve, ms));
      const use = (those) => { timers.setTimeout = Object.assign(globalThis, those).setTimeout; };
      const fake = { setTimeout: () => ({ unref() {} }),
                     performance: { now: () => real.performance.now() + 3600000 } };
      if (WHEN === "while it is loaded") use(fake);
      const client = require("holdfast").connect(), ttl = { ttlMs: 3000 };
      const earlier = WHEN === "during a hold" && await client.lock("fake timers", ttl);
      use(fake);
      await (earlier ? sleep(500) : client.withLock("fake timers", ttl, () => {}));
      use(real);
      const grant = earlier || await client.lock("fake timers", ttl);
      await sleep(4000);
      await grant.release();
      await client.close();
    })(process.env)""", cwd=commands("node")[0][1].parent, HOLDFAST_ENDPOINTS=cell.endpoints,
                  WHEN=when)


def test_a_number_or_a_signal_as_options_gets_one_warning_and_is_ignored(run):
    run("""const said = [];
        const client = connect({ endpoints: CELL, logger: (line) => said.push(line) });
        const calls = {
          "lock(name, X)": async (x) => (await client.lock("bare", x)).release(),
          "tryLock(name, X)": async (x) => (await client.tryLock("bare", x)).release(),
          "withLock(name, X, work)": (x) => client.withLock("bare", x, () => {}),
          "campaign(name, value, X)": async (x) => (await client.campaign("b", "", x)).release(),
          "describe(name, X)": (x) => client.describe("bare", x),
          "leader(name, X)": (x) => client.leader("bare", x),
          "observe(name, X)": (x) => client.observe("bare", x).next(),
        };
        const controller = new AbortController(), { signal } = controller;
        for (const [form, call] of Object.entries(calls)) {
          for (const given of [undefined, { signal }, controller, 7, 7, signal]) await call(given);
          const fixed = /^(describe|leader|observe)/.test(form) ? "signal: AbortSignal.timeout(7)"
            : "ttlMs: 7"; // as a TTL, 7 would be rejected
          const shown = said.splice(0).map((line) => /options: write (.*? }.*?\\))/.exec(line)[1]);
          assert.deepEqual(shown, [fixed, "signal"].map((key) => form.replace("X", `{ ${key} }`)));
        }""")


def test_a_bare_signal_gives_no_reason_and_misplaced_callbacks_get_a_warning(run):
    run("""const said = [];
        const client = connect({ endpoints: CELL, logger: (line) => said.push(line) });
        const reason = async () => (await client.describe("misplaced")).holders[0].reason;
        const signal = AbortSignal.abort("a reason");
        assert.equal(await client.withLock("misplaced", signal, reason), "");
        said.length = 0;
        await client.withLock("misplaced", reason, undefined);
        for (let n = 0; n < 2; n++) {
          assert.equal(await client.withLock("misplaced", reason, { reason: "late" }), "");
          await (await client.lock("misplaced", assert.fail)).release();
          await client.observe("misplaced", assert.fail).next();
        }
        assert.deepEqual(said.map((line) => line.split(": write ")[1]), [
          "withLock(name, options, work)", "withLock(name, work)",
          "for await (const leader of observe(name))"]);""")


def test_disposal_stops_an_observer(run):
    run("""const observer = connect(CELL).observe("disposed observer");
        await observer.next();
        const pending = observer.next();
        await observer[Symbol.asyncDispose]();
        assert((await pending).done);""")


def test_disposal_releases_a_grant_reports_its_loss_once_and_closes_a_client(run):
    run("""const client = connect({ endpoints: CELL, logger() {} });
        const dispose = (object) => object[Symbol.asyncDispose]();
        const lostGrant = async () => {
          const grant = await client.lock("disposed", { maxHoldMs: 1 });
          while (grant.held) await new Promise(setImmediate);
          return grant;
        };
        await assert.rejects(dispose(await lostGrant()), { code: "leaseLost" });
        const handled = await lostGrant();
        await assert.rejects(handled.release(), { code: "leaseLost" });
        await dispose(handled);
        for (const isReleasing of [false, true]) {
          const grant = await client.lock("disposed");
          if (isReleasing) grant.release();
          await dispose(grant);
          assert.deepEqual((await client.describe("disposed")).holders, []);
          await dispose(grant);
        }
        const left = await client.lock("disposed");
        await dispose(client);
        assert(!left.held && await connect(CELL).tryLock("disposed"));""")


@pytest.mark.parametrize("use", [
    "const fake: Omit<Grant, Extract<keyof Grant, string>> = {};",
    """declare global { interface SymbolConstructor { readonly asyncDispose: unique symbol } }
       const all: { [Symbol.asyncDispose](): PromiseLike<void> }[] =
         [{} as Grant, connect(), connect().observe("a"), keys(connect()).observe("a")];"""],
    ids=["without", "with"])
def test_the_types_compile_with_and_without_the_disposal_symbol(commands, use):
    folder = commands("node")[0][1].parent
    (folder / "use.ts").write_text("""import { connect, keys, Grant } from "holdfast";
        declare global { interface AbortSignal {} }
        async () => { for await (const leader of connect().observe("a")) leader?.value.length; };
        """ + use, encoding="utf-8")
    (folder / "tsconfig.json").write_text(json.dumps({"files": ["use.ts"], "compilerOptions": {
        "noEmit": True, "strict": True, "lib": ["es2015"], "types": []}}), encoding="utf-8")
    installed.run("tsc", cwd=folder)


def test_background_work_runs_in_the_context_of_connect_and_retains_no_other(run):
    run(HOOK + """const seen = new Set();
        const storage = new (require("node:async_hooks").AsyncLocalStorage)();
        const sleep = require("node:timers/promises").setTimeout;
        const who = () => storage.getStore().who;
        hook = ({ method, path }, send) => {
          seen.add(`${method === "DELETE" ? "close" : /\\w+(?=$|\\?)/.exec(path)} ${who()}`);
          send();
        };
        const client = storage.run({ who: "client" },
          () => connect({ endpoints: CELL, logger() {} }));
        const request = async (store, work) => {
          await storage.run(store, work);
          return new WeakRef(store);
        };
        const first = await request({ who: "request" }, async () => {
          await client.withLock("context", { ttlMs: 3000 }, async () => {
            assert.equal(who(), "request");
            await sleep(1200);
          });
          const grant = await client.lock("context", { ttlMs: 60000, maxHoldMs: 1 });
          while (grant.held);
          assert.equal(who(), "request");
          await client.withLock("context", { ttlMs: 600000 }, () => {});
          for await (const leader of client.observe("context")) if (!leader) break;
          assert.equal(who(), "request");
        });
        const contextsOf = (step) => [...seen].filter((each) => each.startsWith(step + " "));
        assert.deepEqual(["renew", "close"].flatMap(contextsOf), ["renew client", "close client"]);
        require("node:v8").setFlagsFromString("--expose-gc");
        const gc = require("node:vm").runInNewContext("gc");
        for (let round = 0; first.deref(); round++) {
          assert(round < 10, "the first request's context is retained");
          await sleep(10);
          gc();
        }""")


def test_a_change_without_json_fails_alone(run):
    run("""const client = connect(CELL);
        await Promise.all([client.lock("json/1"), client.lock("json/2"),
          assert.rejects(client.lock("json/3", { reason: 1n }), TypeError)]);""")


def test_the_requests_of_one_turn_share_a_write(run):
    run("""const client = connect(CELL), { prototype } = require("node:net").Socket;
        const grants = await Promise.all(
          Array.from({ length: 20 }, (_, n) => client.lock(`turn/${n}`, { ttlMs: 600000 })));
        const { write } = prototype, writes = [];
        prototype.write = function (bytes) {
          if (bytes.length > 100) writes.push(bytes.length); // not a ping
          return write.call(this, bytes);
        };
        await Promise.all(grants.map((grant) => grant.release()));
        assert.equal(writes.length, 1);""")


def test_a_request_that_its_caller_has_left_lets_the_process_exit(run):
    """The opening is never written, so it gets no response, and is not cancelled."""
    run(HOOK + """const controller = new AbortController();
        hook = ({ method }, send) => (method === "POST" ? setImmediate(() => controller.abort())
          : send());
        await assert.rejects(connect(CELL).lock("left", { signal: controller.signal }));""")


def test_a_call_keeps_the_process_alive_between_dials(run):
    """The signal's timer doesn't."""
    run("""const observer = connect().observe("a", { signal: AbortSignal.timeout(500) });
        await assert.rejects(observer.next(), { name: "TimeoutError" });""")


def test_an_address_that_drops_packets_lets_the_process_exit(run, stack):
    """A listener with a full backlog drops them. A pending connect ignores unref()."""
    listener = stack.enter_context(socket.create_server((own_address(), 0), backlog=0))
    stack.enter_context(socket.create_connection(listener.getsockname()))
    run("""await connect([CELL, process.env.FULL]).lock("dropped packets");
        setTimeout(() => assert.fail("the process is still alive"), 20000).unref();""",
        FULL="%s:%d" % listener.getsockname())


def test_with_lock_keeps_the_process_alive_only_until_it_settles(run):
    run("""const client = connect(CELL), { once } = require("node:events");
        const lost = client.withLock("alive", { maxHoldMs: 1000 },
          ({ signal }) => signal.aborted || once(signal, "abort"));
        await assert.rejects(lost, { code: "leaseLost" });
        await assert.rejects(client.withLock("alive", () => assert.fail("planted")), /planted/);""")


def test_no_listener_outlives_its_call(run):
    """Node retains a signal from AbortSignal.any() for as long as it has a listener."""
    run("""const { keys, lead, publish, register } = require("holdfast");
        const { getEventListeners } = require("node:events");
        const client = connect({ endpoints: CELL, logger() {} });
        const held = await client.lock("listeners/held", { ttlMs: 600000 });
        const controller = new AbortController(), { signal } = controller, options = { signal };
        const count = (of) => getEventListeners(of, "abort").length;
        const calls = [
          () => client.withLock("listeners/lock", options, () => {}),
          () => client.tryLock("listeners/held", options),
          () => assert.rejects(client.lock("listeners/held", { signal, timeoutMs: 1 })),
          () => client.describe("listeners/lock", options),
          () => client.leader("listeners/lock", options),
          () => client.observe("listeners/lock", options).next(),
          () => keys(client).get("listeners/key", options),
          () => keys(client).list("listeners/", options),
          () => keys(client).observe("listeners/", options).next(),
          () => keys(client).put("listeners/key", "", options),
          () => keys(held).put("listeners/key", "", options),
          () => publish(held, "listeners/published", "", options),
          () => lead(client, "listeners/led", "", options, () => {}),
          () => register(client, "listeners/registered", "", options, () => {}),
        ];
        for (const call of calls) {
          await call();
          assert.equal(count(signal) + count(held.signal), 0, String(call));
        }
        const waiting = client.lock("listeners/held", options);
        await Promise.all(calls.map((call) => call()));
        assert.equal(count(signal), 1);
        controller.abort();
        await assert.rejects(waiting, { name: "AbortError" });
        const aborted = AbortSignal.abort();
        await assert.rejects(client.describe("listeners/lock", { signal: aborted }));
        assert.equal(count(signal) + count(aborted), 0);""")


def test_a_signal_without_a_reason_cancels_with_an_abort_error(run):
    """The polyfills for older versions of Node have such signals."""
    run("""const signal = Object.assign(new EventTarget(), { aborted: true });
        await assert.rejects(connect(CELL).lock("a", { signal }), { name: "AbortError" });""")


def test_an_alarm_whose_timer_stopped_during_a_suspend_rings_at_its_next_use(run):
    """The clock jumps by ten minutes, but timers don't."""
    run("""const source = (name) => require(require.resolve("holdfast").replace("index.js", name));
        const { now } = source("clock.js"), awake = performance.now.bind(performance);
        let hasRung = false;
        const alarm = new (source("alarm.js").Alarm)(() => { hasRung = true; });
        alarm.ringBy(now() + 300000);
        performance.now = () => awake() + 600000;
        while (!hasRung) {
          alarm.ringBy(now() + 300000);
          await new Promise(setImmediate);
        }""")


@pytest.mark.parametrize("is_trusted, code", [
    (True, "ERR_TLS_CERT_ALTNAME_INVALID"), (False, "DEPTH_ZERO_SELF_SIGNED_CERT")])
def test_neither_a_common_name_nor_the_environment_authenticates_a_node(
        run, tmp_path, is_trusted, code):
    cert, key = tmp_path / "server.crt", tmp_path / "server.key"
    installed.run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-keyout", key,
                  "-out", cert, "-subj", "/CN=node.invalid", cwd=tmp_path)
    run("""const { ADDRESS: address, CERT, KEY, CODE } = process.env;
        const [cert, key] = [CERT, KEY].map((path) => require("node:fs").readFileSync(path));
        const server = require("node:tls").createServer({ cert, key }, (peer) => peer.destroy());
        await require("node:events").once(server.listen(0, address).unref(), "listening");
        const client = connect({ ca: CA, endpoints: `node.invalid:${server.address().port}` });
        Object.assign(client._cell.endpoints[0], { isResolved: true, refresh() {} })
          .targets[0].address = address;
        await assert.rejects(client.describe("a"), ({ cause }) => cause.code === CODE);""",
        CA=str(cert if is_trusted else Ca(tmp_path).file), CERT=str(cert), KEY=str(key), CODE=code,
        ADDRESS=own_address(), NODE_TLS_REJECT_UNAUTHORIZED="0")
