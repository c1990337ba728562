"""What only the Node package has: two kinds of modules, untyped arguments, and one event loop."""

import json

import pytest

import installed
from cell import own_address
from secured import Ca

PRELUDE = 'const assert = require("node:assert/strict"), { connect } = require("holdfast");'
WATCHDOG = 'setTimeout(() => assert.fail("still running after 90 s"), 90000).unref();'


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


def test_a_burst_of_handshakes_is_spread_over_turns_of_the_loop(run):
    """In one turn they would delay the renewals, in a process that is short of CPU time."""
    run("""const tls = require("node:tls"), dial = tls.connect;
        let dials = 0;
        tls.connect = (...given) => { dials += 1; return dial(...given); };
        const client = connect("https://" + CELL.split(",")[0]);
        for (let n = 0; n < 50; n++) client.lock("burst").catch(() => {});
        for (let turn = 1; dials < 50; turn++) {
          await new Promise(setImmediate);
          assert(dials <= 4 * turn && turn < 100);
        }
        await client.close();""")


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
    """An idle connection refers to its last request, so a later request reuses them all."""
    run("""const http = require("node:http"), send = http.request, seen = new Set();
        const storage = new (require("node:async_hooks").AsyncLocalStorage)();
        const sleep = require("node:timers/promises").setTimeout;
        const who = () => storage.getStore().who;
        http.request = (options) => {
          const step = options.method === "DELETE" ? "close" : /\\w+(?=$|\\?)/.exec(options.path);
          seen.add(`${step} ${who()}`);
          return send(options);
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
        assert.deepEqual(["renew", "status", "close", "acquire", "release"].flatMap(contextsOf), [
          "renew client", "status client", "close client", "acquire request", "release request"]);
        require("node:v8").setFlagsFromString("--expose-gc");
        const gc = require("node:vm").runInNewContext("gc");
        for (let round = 0; first.deref(); round++) {
          assert(round < 10, "the first request's context is retained");
          await request({ who: "later" }, () =>
            Promise.all(Array.from({ length: 8 }, () => client.describe("context"))));
          await sleep(10);
          gc();
        }""")


@pytest.mark.parametrize("starved", ["/v1/sessions", "/release"])
def test_polling_waiters_yield_their_descriptors_to_other_requests(run, starved):
    """Here the polls of the younger waiters leave no descriptor, until they have paused for longer
    than their usual interval."""
    run("""const http = require("node:http"), send = http.request;
        const sleep = require("node:timers/promises").setTimeout;
        const client = connect({ endpoints: CELL, logger() {} }), ttlMs = 600000;
        const queue = async (count, reason, total) => {
          const waiters = Array.from({ length: count },
            () => client.withLock("short", { ttlMs, reason, shared: true }, () => {}));
          while ((await client.describe("short")).waiters < total) await sleep(20);
          return waiters;
        };
        const holder = await client.lock("short", { ttlMs });
        const waiters = [...await queue(8, "older", 8), ...await queue(8, "younger", 16)];
        let polledAt = performance.now();
        http.request = (options) => {
          const request = send(options), { end } = request;
          if (options.path.endsWith(process.env.STARVED) && performance.now() < polledAt + 1500) {
            request.destroy(Object.assign(new Error("no descriptor"), { code: "EMFILE" }));
          }
          request.end = (body) => {
            if (/younger/.test(body)) polledAt = performance.now();
            return end.call(request, body);
          };
          return request;
        };
        await (await client.lock("short/other", { ttlMs })).release();
        http.request = send;
        await holder.release();
        await Promise.all(waiters);""", STARVED=starved)


def test_waiters_learn_of_their_grants_while_another_request_stays_starved(run) -> None:
    run("""const http = require("node:http"), send = http.request;
        const sleep = require("node:timers/promises").setTimeout;
        const client = connect({ endpoints: CELL, logger() {} }), ttlMs = 600000;
        const holder = await client.lock("granted", { ttlMs });
        const waiters = Array.from({ length: 16 },
          () => client.lock("granted", { ttlMs, shared: true }));
        while ((await client.describe("granted")).waiters < 16) await sleep(20);
        http.request = (options) => {
          const request = send(options);
          if (options.path === "/v1/sessions") {
            request.destroy(Object.assign(new Error("no descriptor"), { code: "EMFILE" }));
          }
          return request;
        };
        const starved = client.lock("granted/other", { ttlMs }); // it rejects after 30 s
        await sleep(2000); // the younger waiters lose their long polls
        await holder.release();
        const grants = await Promise.race([Promise.all(waiters), starved]);
        http.request = send;
        await Promise.all([...grants, await starved].map((grant) => grant.release()));""")


def test_a_batch_runs_in_the_context_of_connect_and_its_changes_retry_in_their_own(run):
    """The batch fails. One caller's change has no JSON, which must not affect the others."""
    run("""const http = require("node:http"), send = http.request, seen = new Set();
        const storage = new (require("node:async_hooks").AsyncLocalStorage)();
        const client = storage.run("client", () => connect({ endpoints: CELL, logger() {} }));
        const names = Array.from({ length: 12 }, (_, n) => `batched/${n}`), ttlMs = 600000;
        const lock = (name, reason) =>
          storage.run(name, () => client.lock(name, { ttlMs, reason }));
        for (const grant of await Promise.all(names.map((name) => lock(name)))) {
          await grant.release();
        }
        http.request = (options) => {
          const request = send(options), { end } = request, context = storage.getStore();
          if (options.path === "/v1/batch") {
            seen.add(`batch ${context}`);
            request.destroy(new Error("lost"));
          }
          request.end = (body) => {
            if (/acquire$/.test(options.path)) seen.add(JSON.parse(body).locks[0].name === context);
            return end.call(request, body);
          };
          return request;
        };
        await Promise.all(names.map((name, n) =>
          (n === 8 ? assert.rejects(lock(name, 1n), TypeError) : lock(name))));
        assert.deepEqual(seen, new Set([true, "batch client"]));""")


def test_a_batch_that_all_callers_have_left_lets_the_process_exit(run):
    """The batch is never written, so it gets no response."""
    run("""const http = require("node:http"), send = http.request;
        const client = connect(CELL), controller = new AbortController();
        const names = Array.from({ length: 8 }, (_, n) => `left/${n}`), ttlMs = 600000;
        for (const grant of await Promise.all(names.map((name) => client.lock(name, { ttlMs })))) {
          await grant.release();
        }
        let batch;
        http.request = (options) => {
          const request = send(options);
          if (options.path !== "/v1/batch") return request;
          request.end = () => setImmediate(() => controller.abort());
          return batch = request;
        };
        const { signal } = controller;
        await Promise.allSettled(names.map((name) => client.lock(name, { ttlMs, signal })));
        assert(batch);
        process.on("exit", () => { if (batch.destroyed) process.exitCode = 1; });""")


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


P384_FIRST = """nodejs_conf = init
[init]
ssl_conf = ssl
[ssl]
system_default = defaults
[defaults]
Groups = P-384:P-256:X25519
"""


@pytest.mark.parametrize("config", ["{ caCert: CA }", "{}"], ids=["TLS files", "no TLS files"])
def test_x25519_is_offered_first(run, tmp_path, config):
    (tmp_path / "openssl.cnf").write_text(P384_FIRST)
    run(f"""const server = require("node:net").createServer().listen(0, "{own_address()}");
        const {{ once }} = require("node:events");
        await once(server, "listening");
        const endpoints = `https://{own_address()}:${{server.address().port}}`;
        connect({{ ...{config}, endpoints }}).describe("a");
        const [hello] = await once((await once(server, "connection"))[0], "data");
        assert.match(hello.toString("hex"), /003300260024001d0020/); // the only key share
        process.exit(0);""", CA=str(Ca(tmp_path).file), OPENSSL_CONF=str(tmp_path / "openssl.cnf"))


@pytest.mark.parametrize("group", ["P-256", "P-384", "P-521"])
def test_a_proxy_without_x25519_is_reached(run, tmp_path, group):
    files = Ca(tmp_path).node()
    run(f"""const [cert, key] = [process.env.CERT, process.env.KEY]
          .map((path) => require("node:fs").readFileSync(path));
        const server = require("node:https").createServer({{ cert, key, ecdhCurve: "{group}" }},
          (request, response) => response.end('{{"name":"a"}}')).listen(0, "{own_address()}");
        await require("node:events").once(server, "listening");
        const endpoints = `{own_address()}:${{server.address().port}}`;
        await connect({{ caCert: CA, endpoints }}).describe("a");
        process.exit(0);""", CA=str(tmp_path / "ca.crt"), CERT=str(files.cert), KEY=str(files.key))
