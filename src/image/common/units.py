"""Formats durations and sizes as src/util/units.ts does."""

import math
from decimal import ROUND_HALF_UP, Decimal


def format_span(value: float) -> str:
    seconds = max(0, math.floor(value + 0.5))
    for unit, length in (("days", 86400), ("h", 3600), ("min", 60)):
        if seconds >= 2 * length:
            return f"{seconds // length} {unit}"
    return f"{seconds} s"


def format_bytes(value: float) -> str:
    units = ["B", "kB", "MB", "GB", "TB"]
    power = 0 if value < 1 else min(len(units) - 1, math.floor(math.log10(value) / 3))
    # JavaScript rounds a tie up, and Python's `format` to the even digit.
    rounded = Decimal(value / 1000**power).quantize(Decimal("0.1" if power else "1"), ROUND_HALF_UP)
    return f"{rounded} {units[power]}"
