"""Runs one client's keys through its program in drivers/, with the protocol of driver.py.

Names and values are in hex, after an `x`. A key is `NAME:VALUE:REVISION`, and a state is a list of
keys. A response's kind is ok, cancelled, lost, conflict, another error code, or failed for any
other error. Warnings arrive as `log ok TEXT`.

With `of=ID`, a command uses the grant of that `lock` or `register`. With `text=1`, it passes values
as strings instead of bytes. `text` reads a value as the client decodes it. Only Node has
`mistake which=NAME`, which passes arguments that the compilers of Go and Java would reject.

`observe` reports its states as `ID/1`, `ID/2` and so on. With `step=1`, it then waits for a `send`.
`register` reports `working TOKEN` when its work starts, and `told` when the work is told to stop.
The work continues until a `send` says `return` or `fail`. `cancel` shuts `register` down.
"""

import collections

from driver import Call, Driver, Observation

SOURCES = {"go": "keys_driver.go", "node": "keys_driver.mjs", "java": "KeysDriver.java"}
# With this TTL, no renewal reveals a loss during a test, and no expiry replaces a release.
LONG_TTL_MS = 600_000
SHORT_TTL_MS = 5000
MAX_WRITES = 32  # a client's concurrent unguarded writes
MAX_LARGE_WRITES = 4  # those with over 16 KiB of values
Key = collections.namedtuple("Key", "name value revision")


def encoded(value):
    return "x" + (value.encode() if isinstance(value, str) else value).hex()


def decoded(word):
    return bytes.fromhex(word[1:])


def keys_in(state):
    fields = (word.split(":") for word in state.split())
    return [Key(decoded(name).decode(), decoded(value), int(revision))
            for name, value, revision in fields]


def revisions_of(commit):
    fields = (word.split(":") for word in commit.ok().split())
    return {decoded(name).decode(): int(revision) for name, revision in fields}


def value_fields(value):
    return {"value": encoded(value), **({"text": 1} if isinstance(value, str) else {})}


class KeysObservation(Observation):
    parse = staticmethod(keys_in)

    def step(self):
        self.driver.call("send", of=self.id, message="next").ok()


class KeyCommands:
    """What a client and a grant have in common. A write returns its Call without waiting."""

    def on_key(self, verb, key, **given):
        return self.call(verb, key=encoded(key), **given)

    def get(self, key):
        return next(iter(keys_in(self.on_key("get", key).ok())), None)

    def text(self, key):
        return decoded(self.on_key("text", key).ok()).decode(errors="replace")

    def list(self, prefix):
        return keys_in(self.on_key("list", prefix).ok())

    def observe(self, name, **options):
        call = self.on_key("observe", name, **options)
        return KeysObservation(call.driver, call.id)

    def put(self, key, value):
        return self.on_key("put", key, **value_fields(value))

    def delete(self, key):
        return self.on_key("delete", key)

    def commit(self, put=None, delete=(), revisions=None, publish=None):
        writes = {"put": put or {}, "publish": publish or {}}
        lists = {part: [f"{encoded(key)}:{encoded(value)}" for key, value in values.items()]
                 for part, values in writes.items()}
        lists |= {"if": [f"{encoded(key)}:{number}" for key, number in (revisions or {}).items()],
                  "delete": [encoded(key) for key in delete],
                  "text": ["1"] * all(isinstance(value, str)
                                      for values in writes.values() for value in values.values())}
        return self.call("commit", **{name: ",".join(items)
                                      for name, items in lists.items() if items})


class Grant(KeyCommands, Call):
    def call(self, verb, **given):
        return self.driver.call(verb, of=self.id, **given)

    def publish(self, key, value):
        return self.on_key("publish", key, **value_fields(value))


class Registration(Grant, Observation):
    """Its writes use the grant of its latest term."""

    parse = staticmethod(str)

    def expect_work(self):
        """Returns the term's token."""
        event, _, token = self.next().partition(" ")
        assert event == "working", self.driver
        return int(token)

    def expect_stop_signal(self):
        assert self.next() == "told", self.driver

    def finish(self, how="return"):
        self.call("send", message=how).ok()

    def expect_shutdown(self):
        assert self.reply().kind == ("cancelled" if self.driver.language == "java" else "ok")


class KeysDriver(KeyCommands, Driver):
    def __init__(self, language, command, endpoints, env=None):
        super().__init__(command, endpoints, env)
        self.language = language

    def __repr__(self):
        return f"<the {self.language} client, which logged {self.logged}>"

    def lock(self, name, ttl=LONG_TTL_MS, **options):
        if "also" in options:
            options["also"] = encoded(options["also"])
        return Grant(self, self.on_key("lock", name, ttl=ttl, **options).id)

    def register(self, key, value, ttl=LONG_TTL_MS):
        return Registration(self, self.on_key("register", key, value=encoded(value), ttl=ttl).id)

    def warnings(self, words):
        return [line for line in self.logged if words in line]
