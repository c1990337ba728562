"""Decides who owns a grant. See docs/python.md, and the table in docs/internals/library.md.

Claim._is_callers() implements the ownership rule, which decides re-entry, AlreadyHeld and Deadlock.
Claims.meant() decides which grant a lock object's `held`, `token` and release() refer to.

No mutex guards this state, because a signal handler may release a grant. Each change is a single
dict operation, and the dicts keep their order. any() and all() are given lists, because Python
would drop an exception that is raised while it closes an unfinished generator.
"""

from __future__ import annotations

import enum
import functools
import logging
import sys
import warnings
import weakref
from collections.abc import Callable
from types import FunctionType, MethodType
from typing import Any, Generic, NamedTuple, TypeVar, cast

from holdfast import _holdfast
from holdfast._locks.handed import was_handed_off
from holdfast._locks.origin import Caller, GeneratorId, Mark, Origin, is_in_context
from holdfast._runtime.agent import Agent, this_agent
from holdfast._runtime.errors import Error, InvalidArgument, LockError, NotHeld, failures_about
from holdfast._runtime.process import ProcessBound

# A lock object remembers at most this many lost grants whose holders are unknown.
_MAX_STRAYS = 64
# A lock object remembers the failed acquires of at most this many generators.
_MAX_FAILED = 1024
# Before a wait, settle_doubts() checks this many of the agent's newest grants that have a Mark.
_MAX_DOUBTFUL = 16
_DOUBTFUL = "_holdfast_doubtful"  # the attribute of Agent.runner that lists those grants
_ADVICE = ("Release only your own grant: use `with lock:`, or keep `grant = lock.acquire()` and "
           "finish with `if grant: grant.release()`, which is safer than checking lock.owned. "
           "If another thread or task should release the grant, call grant.hand_over() first")

F = TypeVar("F", bound=Callable[..., Any])


class Claim(ProcessBound):
    """The base of Grant, which tracks who owns the grant."""

    def __init__(self, native: _holdfast.Grant, lock: str, agent: Agent, asker: Agent | None,
                 through: Claims[Any] | None) -> None:
        super().__init__()
        self._native = native
        self._lock = lock
        self._through = None if through is None else weakref.ref(through)
        self._owner: Agent | None = agent  # None: handed over, but not received yet
        self._asker = asker  # the agent that delegated acquire() to the owner
        self._giver: Agent | None = None  # the agent that has handed the grant over
        self._waiter: int | None = agent.waiter  # the holder for deadlock detection
        self._turns: dict[object, Origin] = {}  # one per unreleased acquire; empty: released
        self._is_numbered = False  # the program has read its permit numbers
        self._lost_reason: Error | None = None  # the loss that the release reported

    @property
    def _in_body(self) -> bool:
        """Whether a `with` block of its owner will release the grant."""
        return any([origin.in_body for origin in list(self._turns.values())])

    def _claims(self) -> Claims[Any] | None:
        return None if self._through is None else self._through()

    def _add_turn(self, turn: object, origin: Origin, agent: Agent) -> None:
        self._turns[turn] = origin
        if origin.mark is not None:
            others = [each for each in _doubtful(agent) if each is not self]
            setattr(agent.runner(), _DOUBTFUL,
                    [weakref.ref(each) for each in (*others, self)[-_MAX_DOUBTFUL:]])

    def _is_of(self, agent: Agent) -> bool:
        return _is_same(self._owner, agent)

    def _encloses(self, caller: Caller) -> bool:
        return self._owner is not None and any([
            each in caller.generators() for origin in list(self._turns.values())
            for each in origin.generators])

    def _is_callers(self, agent: Agent, caller: Caller | None = None) -> bool:
        """Whether the caller owns the grant: the same agent acquired it, and runs in that context
        or a later copy. Or the caller runs inside the generator that acquired it."""
        marks = [origin.mark for origin in list(self._turns.values())]
        is_own = self._is_of(agent) and any([is_in_context(mark) for mark in marks])
        return is_own or self._encloses(caller or Caller())

    def _was_asked_by(self, agent: Agent, caller: Caller) -> bool:
        return _is_same(self._asker, agent) or self._asker is not None and any([
            origin.asked_in and origin.asked_in in caller.generators()
            for origin in list(self._turns.values())])

    def _is_in_generator(self) -> bool:
        return any([origin.generators for origin in list(self._turns.values())])

    def _is_loose(self) -> bool:
        """Whether no known live agent or `with` block is going to release the grant."""
        return not self._in_body and all([
            each is None or each.has_ended() for each in (self._owner, self._asker)])

    def _is_abandoned(self) -> bool:
        """Whether its holder is gone. A finished job or task may have returned it, so only an
        ended thread or a delegated acquire counts."""
        if self._owner is None or not self._is_loose():
            return False
        return not self._is_in_generator() and (self._asker is not None
                                                or self._owner.has_thread_ended())

    def _is_left_behind(self) -> bool:
        return self._owner is not None and self._native.held and self._is_loose() and not any([
            origin.generators or origin.asked_in for origin in list(self._turns.values())])

    def _count_for(self, waiter: int | None) -> None:
        if waiter != self._waiter:
            with failures_about(self._lock):
                self._native.hand_over(waiter or _holdfast.new_agent())
            self._waiter = waiter

    def _give_to(self, owner: Agent | None) -> None:
        self._count_for(None if owner is None else owner.waiter)
        self._giver = (self._asker or self._owner or self._giver) if owner is None else None
        self._owner, self._asker = owner, None
        for origin in list(self._turns.values()):
            origin.in_body = False

    def _is_in_way_of(self, agent: Agent) -> bool:
        """Whether the agent would wait for its own grant. If the grant is no longer the agent's,
        deadlock detection stops counting it for the agent."""
        owner = self._owner
        if self._is_callers(agent):
            is_passed_on = not self._in_body and was_handed_off(self, self._claims())
            if is_passed_on and self._is_in_generator() and not self._encloses(Caller()):
                self._count_for(None)  # another agent now has the generator, with its grant
                return False
            if is_passed_on and self._owner is owner:
                self._give_to(None)
            return self._owner is owner and bool(self._turns)
        if self._is_of(agent):
            self._count_for(None)
        return False


def settle_doubts(agent: Agent) -> None:
    """Before a wait, makes deadlock detection ignore the agent's grants from other contexts."""
    caller = Caller()
    for claim in _doubtful(agent):
        if claim._is_of(agent):
            claim._count_for(agent.waiter if claim._is_callers(agent, caller) else None)


def _doubtful(agent: Agent) -> list[Claim]:
    found = [find() for find in getattr(agent.runner(), _DOUBTFUL, ())]
    return [claim for claim in found if claim is not None and not claim._native.over]


def _is_same(known: Agent | None, caller: Agent) -> bool:
    return known is not None and known.owner in (caller.owner, caller.waiter)


class _NotingAsker:
    # Pretend to be a function, because mock.create_autospec() omits `self` only for functions.
    __class__ = FunctionType  # type: ignore[assignment]

    def __init__(self, method: Callable[..., Any]) -> None:
        self._method = method
        functools.update_wrapper(cast(Any, self), method)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._method, name)

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        return self._method(*args, **kwargs)

    def __get__(self, lock: Any, kind: object = None) -> Any:
        if lock is None:
            return self._method
        is_acquire = self._method.__name__ != "release"
        return MethodType(self._method, lock._asked_by(this_agent(), is_acquire))


def noting_asker(method: F) -> F:
    """Decorates a method that another agent may run, as in to_thread(lock.release).

    The agent that looks the method up is recorded as the asker. Nothing else links it to the
    helper, which is the agent that runs the method.
    """
    return cast(F, _NotingAsker(method))


class Use(enum.Enum):
    HELD = enum.auto()
    READ = enum.auto()  # the token or the deadline
    CHANGE = enum.auto()  # needs the exact grant, as READ does
    RELEASE = enum.auto()  # any of several equal grants will do


class _Past(NamedTuple):
    """How an agent's last use of a lock object ended."""

    claim: Any  # the grant that it acquired or released; None if its acquire failed
    mark: Mark | None = None  # limits this record to the contexts that have the mark
    has_released: bool = False


C = TypeVar("C", bound=Claim)


class Claims(Generic[C]):
    """The grants that were acquired through one lock object."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._claims: dict[C, None] = {}  # until they are released, or lost and forgotten
        # Keyed by thread, job, task or greenlet.
        self._pasts: weakref.WeakKeyDictionary[object, _Past] = weakref.WeakKeyDictionary()
        self._failed: dict[GeneratorId, None] = {}
        self._has_warned = False

    def unreleased(self) -> list[C]:
        """Returns the unreleased grants, oldest first."""
        return [claim for claim in list(self._claims) if claim._turns and not claim._foreign]

    def own(self, agent: Agent) -> C | None:
        """Returns the caller's grant. A generator's takes precedence over that of its agent."""
        caller = Caller()
        own = [claim for claim in self.unreleased() if claim._is_callers(agent, caller)]
        inner = [claim for claim in own if claim._encloses(caller)]
        return (inner or own)[-1] if own else None

    # -- events ------------------------------------------------------------------------------------

    def on_waiting(self, asker: Agent | None) -> None:
        """Records the asking task's acquire as failed until it is granted. The task may give up
        on the helper that runs the acquire, and that helper may keep waiting or never start."""
        if asker is not None and asker.is_task and not self._asked_by(asker):
            self._note(asker, _Past(None))

    def on_granted(self, claim: C, agent: Agent, asker: Agent | None, origin: Origin) -> None:
        self._forget_lost(agent, asker)
        self._claims[claim] = None
        self._note(agent, _Past(claim, origin.mark))
        for generator in origin.generators:
            self._failed.pop(generator, None)
        if asker is not None and not self._has_lost_own(asker):
            self._note(asker, _Past(claim))

    def on_failed(self, agent: Agent, asker: Agent | None, was_refused: bool) -> None:
        """`was_refused` is true if the acquire returned False, and false if it raised."""
        if was_refused or not self._asked_by(agent):
            origin = Origin()
            self._note(agent, _Past(None, origin.mark))
            for generator in origin.generators[:1]:
                self._failed[generator] = None
                for oldest in list(self._failed)[:-_MAX_FAILED]:
                    self._failed.pop(oldest, None)
        if asker is not None and not self._asked_by(asker):
            self._note(asker, _Past(None))

    def on_releasing(self, claim: C) -> None:
        self._note(this_agent(), _Past(claim, Origin().mark if claim._native.over else None, True))

    def on_released(self, claim: C) -> None:
        self._claims.pop(claim, None)

    def _note(self, agent: Agent, past: _Past) -> None:
        if (runner := agent.runner()) is not None:
            self._pasts[runner] = past

    def _forget_lost(self, agent: Agent, asker: Agent | None) -> None:
        """Forgets the lost grants that a new grant replaces, and any excess of ownerless ones."""
        strays, caller = [], Caller()
        for claim in _lost(self.unreleased()):
            if (claim._is_callers(agent, caller) or _is_same(claim._asker, asker or agent)
                    or (asker is not None and asker.is_task and claim._is_of(asker)
                        and not claim._in_body)
                    or claim._is_abandoned()):
                self._claims.pop(claim, None)
            elif claim._is_loose() or (claim._is_of(agent) and not claim._in_body):
                strays.append(claim)
        for claim in strays[:-_MAX_STRAYS]:
            self._claims.pop(claim, None)

    # -- which grant the caller means --------------------------------------------------------------

    def is_owned(self) -> bool:
        """Whether the caller itself has a grant to release."""
        if self._look_up(Use.RELEASE, None)[0]:
            return True
        if not self._has_warned and any([claim._is_left_behind() for claim in self.unreleased()]):
            self._has_warned = True
            logging.getLogger("holdfast").warning(
                "lock.owned is false, but %r is still held for a thread, job or task that has "
                "finished. The lock stays held until released. %s", self._name, _ADVICE)
        return False

    def meant(self, use: Use, asker: Agent | None = None) -> C | None:
        """Returns the grant that the caller refers to, even if lost. LockError if ambiguous."""
        own, agent, past = self._look_up(use, asker)
        if own:
            return self._one_of(own, use)
        if past is not None and past.claim is None:
            return None
        return self._anothers(agent, past, use)

    def _look_up(self, use: Use, asker: Agent | None) -> tuple[list[C], Agent, _Past | None]:
        """Returns the caller's own grants, the agent that it acts for, and that agent's _Past."""
        agent = this_agent()
        if (claim := self.own(agent)) is not None:
            return [claim], agent, None
        if asker is not None and asker.owner != agent.owner:  # the caller is the asker's helper
            agent, past = asker, self._past_of(asker)
            if own := self._for_helper_of(asker):
                return own, agent, past
        else:
            past = self._past_of_caller(agent)
            # A lost grant stays its owner's, also after this object has forgotten it.
            own = [past.claim] if past and past.claim and past.claim._is_callers(agent) else []
        asked = self._asked_by(agent)
        are_alike = not _lost(asked) and not any([claim._is_numbered for claim in asked])
        if are_alike and use is not Use.CHANGE:
            asked = asked[-1:]  # they are all the caller's, and interchangeable
        if agent.is_task:
            return asked or own, agent, past
        # A thread can be the asker of threads that it starts, though they acquire for themselves.
        # So if its own acquire failed or its own grant was lost, it doesn't get their grants.
        has_none = (past is not None and past.claim is None) or self._has_lost_own(agent)
        return own or ([] if has_none else asked), agent, past

    def _for_helper_of(self, asker: Agent) -> list[C]:
        """Returns the grants that the asker's helper may mean. A lost grant that the asker handed
        over comes first, so that the helper doesn't release the asker's newer grant."""
        claims = self.unreleased()
        given = [claim for claim in claims if _is_same(claim._giver, asker)]
        own = [claim for claim in claims
               if claim._is_of(asker) or (asker.is_task and _is_same(claim._asker, asker))]
        return _lost(given) or [claim for claim in own if not claim._in_body] or given or own

    def _anothers(self, agent: Agent, past: _Past | None, use: Use) -> C | None:
        """Chooses a grant for a caller that owns none, but may have been passed one."""
        claims = self.unreleased()
        claims = [it for it in claims if not (it._native.over and it._is_abandoned())] or claims
        if past is not None and not past.claim._turns:
            # The caller had a grant earlier, and must not mistake the next holder's grant for it.
            last: C = past.claim
            was_lost = last._lost_reason is not None
            is_change = use in (Use.CHANGE, Use.RELEASE)
            if not claims or ((was_lost or is_change) and all([each._in_body for each in claims])):
                return last
            was_own = last._is_of(agent) or _is_same(last._asker, agent)
            had_helper = last._owner is not None and last._is_loose()
            if was_lost and (was_own or (had_helper and not all([c._is_loose() for c in claims]))):
                return self._unclear(use)
            is_second_release = use is Use.RELEASE and was_own and past.has_released
            if is_second_release and len(claims) > 1 and not any([c._is_loose() for c in claims]):
                return last
        if use is Use.RELEASE and claims:
            return self._for_stranger(claims)
        return self._one_of(claims, use) if claims else None

    def _for_stranger(self, claims: list[C]) -> C | None:
        """Chooses the grant to release for a caller that has none of its own."""
        if all([claim._in_body for claim in claims]):
            what = "the grant" if len(claims) == 1 else "more than one grant"
            raise NotHeld(f"can't release the lock: {what} of {self._name!r} is in another "
                          f"caller's `with` block. {_ADVICE}", lock=self._name)
        claim = self._one_of(claims, Use.RELEASE)
        if claim is not None and not claim._is_loose():
            warnings.warn(f"lock.release() is releasing a grant of {self._name!r} that another "
                          f"thread, task or request may still use. {_ADVICE}",
                          RuntimeWarning, programs_line()[1])
        return claim

    def _one_of(self, claims: list[C], use: Use) -> C | None:
        if len(claims) == 1:
            return claims[0]
        if use in (Use.READ, Use.CHANGE):
            return self._unclear(use)
        lost = _lost(claims)
        if use is Use.HELD and not lost:
            return claims[0]
        # Release lost grants first, so that the number held never drops below the number in use.
        loose = [claim for claim in claims if claim._is_loose()]
        if stray := [claim for claim in loose if claim in lost]:
            return stray[0]
        free = loose if loose or lost else [claim for claim in claims if not claim._in_body]
        are_equal = len(free) == 1 or (len({claim._native.mode for claim in free}) == 1
                                       and not any([claim._is_numbered for claim in free]))
        return free[0] if are_equal else self._unclear(use)

    def _asked_by(self, agent: Agent) -> list[C]:
        caller = Caller()
        return [claim for claim in self.unreleased() if claim._was_asked_by(agent, caller)]

    def _past_of(self, agent: Agent) -> _Past | None:
        runner = agent.runner()
        past = None if runner is None else self._pasts.get(runner)
        return None if past is None or (past.claim and past.claim._foreign) else past

    def _past_of_caller(self, agent: Agent) -> _Past | None:
        if self._failed and any([each in self._failed for each in Caller().generators()]):
            return _Past(None)
        past = self._past_of(agent)
        return past if past is None or is_in_context(past.mark) else None

    def _has_lost_own(self, agent: Agent) -> bool:
        past = self._past_of(agent)
        return (not agent.is_task and past is not None and past.claim is not None
                and past.claim._lost_reason is not None and past.claim._is_of(agent))

    def _unclear(self, use: Use) -> C | None:
        if use is Use.HELD:
            return None
        raise unclear(self._name)


def _lost(claims: list[C]) -> list[C]:
    return [claim for claim in claims if claim._native.over and claim._turns]


def programs_line() -> tuple[str, int]:
    """Returns the program's call into the library, as FILE:LINE and as a warning's stack level."""
    frame, level = sys._getframe(1), 1
    while frame.f_back and frame.f_globals.get("__name__", "").startswith("holdfast."):
        frame, level = frame.f_back, level + 1
    return f"{frame.f_code.co_filename}:{frame.f_lineno}", level


def unclear(name: str) -> LockError:
    return LockError(
        f"this Lock object has returned more than one grant of {name!r}, and can't tell which is "
        "yours: keep `grant = lock.acquire()`, and use grant.release(), grant.held or grant.token",
        code=InvalidArgument.code, lock=name)
