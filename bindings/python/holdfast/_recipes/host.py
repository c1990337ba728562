"""The interface that recipes need from the session that creates them."""

from __future__ import annotations

from typing import Any, Protocol

from holdfast import _holdfast
from holdfast._recipes.put_back import PutBacks
from holdfast._runtime.connection import Connection
from holdfast._runtime.errors import LeaseLost
from holdfast._runtime.keys import Leased


class Session(Leased, Protocol):
    _native: _holdfast.Session
    _lookouts: dict[str, Any]  # the turn.Lookout for each lock name
    _put_backs: PutBacks

    @property
    def _cell(self) -> Connection: ...

    @property
    def _foreign(self) -> bool: ...

    @property
    def _is_over(self) -> bool: ...

    def _over(self, message: str) -> LeaseLost: ...

    def lock(self, name: str) -> object: ...

    def renew(self) -> None: ...
