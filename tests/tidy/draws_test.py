"""One seed is one run with every compiler: no expression leaves the order of two draws open."""

import pathlib

import pytest

import draws
import tidy

ROOT = pathlib.Path(__file__).resolve().parents[2]
HEADER = """class Dice {
  int twice() { return 2 * roll(); }
  int roll() { if (fair_) { return random_.below(6); } return 6; }
  int sides() const { return 6; }
};"""


def found(statement):
    return draws.find(f"void Dice::play() {{\n  {statement}\n}}\n", HEADER)


@pytest.mark.parametrize("statement", [
    "f(random.below(2), random.next());",
    "f(g(roll()), 1'000,\n    fair_ ? twice() : 0);",
    "f({roll(), 1}, roll());",
    "f(pick(a, random_), pick(b, random_));",
    "x = roll() - roll();",
    "a[roll()] = roll();",
    "if (roll() < roll()) return;",
    "later([&] { f(roll(), roll()); });",
    "const auto any = [&] { return roll(); }; f(any(), any());",
])
def test_two_draws_in_an_open_order_are_found(statement):
    assert found(statement) == [2]


@pytest.mark.parametrize("statement", [
    "f(roll(), sides(), slot.next());",
    "const int a = roll(), b = roll();",
    "f({roll(), roll()});",
    "x = random.below(1 + roll());",
    "x = roll() > 1 && roll() > 2 ? roll() : -roll();",
    "if (roll() > 1) x += roll();",
    "for (int i = roll(); i < roll(); i += roll()) x = roll();",
    "after(roll(), [&] { roll(); });",
    'f(roll(), "roll()");  // f(roll(), roll())',
])
def test_draws_in_a_fixed_order_pass(statement):
    assert found(statement) == []


def test_no_source_leaves_the_order_of_draws_to_the_compiler():
    texts = {path: (ROOT / path).read_text("utf-8") for path in tidy.list_files(ROOT)
             if path.endswith((".cc", ".h")) and not path.startswith("tests/fuzz/")}  # no seeds
    places = []
    for path, text in texts.items():
        header = texts.get(path.removesuffix(".cc") + ".h", "")
        if "random" in (text + header).lower():
            places += [f"{path}:{line}" for line in draws.find(text, header)]
    assert not places, "give each draw a statement of its own:\n" + "\n".join(places)
