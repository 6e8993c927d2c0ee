"""Reads pg_control, the file in which PostgreSQL records a data directory's state."""

from collections.abc import Mapping

from programs import execute


def read_control(data: str) -> dict[str, str]:
    """The fields that pg_controldata prints, by their labels. Empty if the file is missing or unreadable."""
    fields = (line.partition(":") for line in execute("pg_controldata", data).stdout.splitlines())
    return {label: value.strip() for label, colon, value in fields if colon}


def control_timeline(control: Mapping[str, str]) -> int:
    """The latest timeline of the data files; 0 if unknown. After a timeline switch, the checkpoint's is too low."""
    labels = ("Latest checkpoint's TimeLineID", "Min recovery ending loc's timeline")
    return max(int(control.get(label, 0)) for label in labels)
