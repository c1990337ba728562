"""Checks mutual exclusion and the order of tokens as they happen, in constant memory.

It needs no clock. It reads what is known before it asks a client, so a slow response can't look
like a violation.
"""

import threading


class Exclusion:
    def __init__(self, contended_names):
        self._mutex = threading.Lock()
        self._highest = 0
        self._highest_of = dict.fromkeys(contended_names, 0)

    def acquire(self, name, request):
        """Returns request()'s token or None. It must exceed all tokens known before the request."""
        before = self._highest
        token = request()
        if token is None:
            return None
        assert token > before, f"{name}: token {token} was granted after {before}"
        with self._mutex:
            self._highest = max(self._highest, token)
            if name in self._highest_of:
                assert token != self._highest_of[name], f"{name}: token {token} was granted twice"
                self._highest_of[name] = max(self._highest_of[name], token)
        return token

    def held(self, name, token, ask):
        """Returns ask(), which must be false if the lock has had a later grant."""
        latest = self._highest_of.get(name, token)
        is_held = ask()
        assert not is_held or latest == token, f"{name}: holds {token} and {latest} overlap"
        return is_held
