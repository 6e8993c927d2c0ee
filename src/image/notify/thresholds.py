"""Evaluates and formats alerts as src/health/checks/metrics.ts does. Both are tested with alertVectors.json."""

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from units import format_bytes, format_span

Limit = Mapping[str, Any]  # an entry of `limits` in config.json


class Sample(NamedTuple):
    name: str
    labels: Mapping[str, str]
    value: float


def parse_samples(text: str) -> Iterator[Sample]:
    for name, labels, value in re.findall(r"^(\w+)(?:\{(.*)\})? (\S+)$", text, re.MULTILINE):
        pairs = re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', labels)
        yield Sample(name, {key: unescaped(label) for key, label in pairs}, float(value))


def unescaped(label: str) -> str:
    return re.sub(r"\\(.)", lambda each: "\n" if each[1] == "n" else each[1], label)


def exceeded(samples: Sequence[Sample], limits: Sequence[Limit]) -> list[tuple[Limit, Sample]]:
    """The limits that one container exceeds. Of several on one sample, or on one session, the first applies."""
    found: list[tuple[Limit, Sample]] = []
    for limit in limits:
        earlier = [sample for _, sample in found]
        sessions = {each.labels["pid"] for each in earlier if "pid" in each.labels}
        for sample in samples:
            if exceeds(sample, limit) and sample not in earlier and sample.labels.get("pid") not in sessions:
                found.append((limit, sample))
    return found


def exceeds(sample: Sample, limit: Limit) -> bool:
    if sample.name != limit["metric"]:
        return False
    return sample.value > limit.get("above", math.inf) or sample.value < limit.get("below", -math.inf)


def fill_template(text: str, fields: Mapping[str, str]) -> str:
    # For a node of an earlier release, which exports fewer labels.
    pid = fields.get("pid", "PID")
    values = {
        "pid": pid,
        "object": "an unknown object",
        "holder": f"session {pid}",
        "advice": "To terminate the holder",
        "statement": f"select pg_terminate_backend({pid})",
        **fields,
    }
    return re.sub(r"\{(\w+)\}", lambda each: values.get(each[1], "?"), text)


def format_value(value: float, unit: str | None) -> str:
    if unit is None or not math.isfinite(value):
        return str(value).removesuffix(".0")
    if unit == "share":
        return f"{math.floor(100 * value)} %"
    return format_span(value) if unit == "seconds" else format_bytes(value)
