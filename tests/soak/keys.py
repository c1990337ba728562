"""The keys that Go, Node and Java write and observe during the soak, and their checks."""

import threading

PREFIX = "soak/keys/"
TOKENS, PUBLISHED, WORKERS = (PREFIX + part for part in ("tokens/", "published/", "workers/"))


class Keys:
    def __init__(self, clients, contended_names):
        self.clients = [client for client in clients if client.name in ("go", "node", "java")]
        self._contended_names = contended_names
        self._mutex = threading.Lock()
        self._written = {}  # by key: the highest token whose write has been confirmed
        self._observed = {client: {} for client in self.clients}

    def start(self):
        for client in self.clients:
            client.follow(PREFIX)
            client.register(WORKERS + client.name)

    def write(self, client, worker, name, token):
        """A holder stores its token, or publishes it if the lock's name never recurs."""
        if name not in self._contended_names:
            client.publish(worker, PUBLISHED + name, token)
            return
        key = TOKENS + name
        client.put(worker, key, token)
        with self._mutex:
            self._written[key] = max(self._written.get(key, 0), token)

    def written(self):
        with self._mutex:
            return dict(self._written)

    def _observe(self, client):
        """A stored token goes back only if a former holder wrote, or the observer went back."""
        state = client.state()
        tokens = {key: int(value) for key, value in state.items() if key.startswith(TOKENS)}
        for key, before in self._observed[client].items():
            assert tokens.get(key, 0) >= before, f"{client.name}: {key} went back from {before}"
        self._observed[client] = tokens
        return state

    def lagging(self, written):
        """The clients whose observers lack one of these writes, or a registration."""
        def is_current(state):
            return (all(int(state.get(key, 0)) >= token for key, token in written.items())
                    and all(WORKERS + client.name in state for client in self.clients))
        return [client.name for client in self.clients if not is_current(self._observe(client))]

    def published(self):
        """The published keys that any observer still reports."""
        return {key for client in self.clients for key in self._observe(client)
                if key.startswith(PUBLISHED)}
