"""The steps of a command, which are shown, confirmed and then run in order."""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable
from dataclasses import dataclass, field

from .console import Failure, say
from .lease import Lease


@dataclass
class Plan:
    outcome: str | Callable[[], str]  # printed at the end, also if there are no steps
    needs_confirmation: bool = True
    notes: list[str] = field(default_factory=list)
    premise: str = ""  # a fact from the notes that must still hold after the confirmation
    steps: list[tuple[str, Callable[[], object]]] = field(default_factory=list)

    def add(self, description: str, action: Callable[..., object], *arguments: object) -> None:
        self.steps.append((description, functools.partial(action, *arguments)))

    def descriptions(self) -> list[str]:
        return [description for description, _ in self.steps]

    def show(self) -> None:
        for note in self.notes:
            say(f"Note: {note}")
        if self.steps:
            say("Plan:")
        for number, description in enumerate(self.descriptions(), 1):
            say(f"  {number}. {description}")

    def run(self) -> None:
        for number, (description, action) in enumerate(self.steps, 1):
            say(f"[{number}/{len(self.steps)}] {description}")
            action()
        say(self.outcome if isinstance(self.outcome, str) else self.outcome())


def confirm() -> None:
    print("Continue? [y/N] ", end="", flush=True)
    answer = sys.stdin.readline() if sys.stdin else ""
    if not answer.endswith("\n") or not sys.stdin.isatty():
        print(flush=True)
    if answer.strip().lower() not in ("y", "yes"):
        raise Failure("not confirmed. Answer y, or pass --yes")


def carry_out(make_plan: Callable[[], Plan], lease: Lease | None, *, dry_run: bool,
              confirmed: bool) -> None:
    """`lease` is None for a command that doesn't change the cell."""
    if lease and not dry_run:
        lease.wait_until_free()  # another command's unfinished work would mislead the plan
    shown = make_plan()
    shown.show()
    if not shown.steps:
        return shown.run()
    if dry_run:
        return say("This is a dry run, so nothing was changed.")
    if shown.needs_confirmation and not confirmed:
        confirm()
    if lease is None:
        return shown.run()
    with lease.held():
        # Another command may have run meanwhile. The question may also have been open for hours,
        # in which a lost node or a leader came back.
        plan = make_plan()
        if (plan.descriptions(), plan.premise) != (shown.descriptions(), shown.premise):
            if not confirmed:
                raise Failure("the cell has changed since the plan was shown, so it wasn't carried "
                              "out. Run the command again to see the new plan")
            plan.show()
        plan.run()
