"""The reference of the metrics, from the calls of MetricPage in daemon/watch.

A running node shows only some of them, depending on its role, its settings and its faults.
"""

import pathlib
import re

INTRODUCTION = """# Metrics reference

A node serves these Prometheus metrics at `/metrics` on the address of `--http`.
[Monitoring](../monitor.md) has the setup, the alerts and a dashboard.

Counters begin at 0 when the node starts. A histogram has the series `_bucket`, `_sum` and `_count`.
A metric without a value is left out, such as a certificate's expiry on a node without TLS.
"""
CALL = re.compile(r"\bpage\s*\.(counter|gauge|histogram)\(")
STRING = r'"(?:\\.|[^"\\])*"'
LABEL = re.compile(r'(?:add\(\{|Labels\{|\}, )\{"(\w+)",')  # in a list of labels, and no other pair
# The source has a function for each topic. Others than these are named after their function.
TOPICS = {"text": "Version", "speed": "Latency", "tls": "TLS", "trouble": "Faults and clocks"}


def entry(kind: str, call: str, shared_labels: list[str]) -> str:
    arguments = re.match(rf'\s*"(\w+)",((?:\s*{STRING})+)', call)
    if not arguments:
        raise ValueError(f"a metric's name and help must be string literals: {call[:60]}")
    name = arguments[1] if arguments[1].startswith("process_") else "holdfast_" + arguments[1]
    text = "".join(part[1:-1] for part in re.findall(STRING, arguments[2]))
    text = re.sub(r"docs/([\w/]+\.md)", r"[](../\1)", text)
    labels = ", ".join(f"`{each}`" for each in dict.fromkeys(shared_labels + LABEL.findall(call)))
    return f"```{{metric}} {name}\n*{kind.title()}*{labels and ' by ' + labels}. {text}\n```"


def page(source: pathlib.Path) -> str:
    code = "".join(file.read_text(encoding="utf-8") for file in sorted(source.parent.glob("*.cc")))
    lines = [INTRODUCTION]
    for name, body in re.findall(r"^\w[^\n(]*?(\w+)\([^{;]*\{\n(.*?)^\}", code, re.M | re.S):
        before, *calls = CALL.split(body)
        if calls:
            topic = name.removeprefix("add_")
            lines.append("## " + TOPICS.get(topic, topic.replace("_", " ").capitalize()))
        lines += [entry(kind, call, LABEL.findall(before))
                  for kind, call in zip(calls[::2], calls[1::2])]
    return "\n\n".join(lines)
