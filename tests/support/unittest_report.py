"""Runs the unittest files of a folder, and prints as JSON for each test what went wrong, or null. See pythonTests.ts."""

import contextlib
import json
import sys
import unittest


class Result(unittest.TestResult):
    def __init__(self) -> None:
        super().__init__()
        self.started: list[str] = []

    def startTest(self, test: unittest.TestCase) -> None:
        super().startTest(test)
        self.started.append(test.id())


def report(folder: str) -> dict[str, str | None]:
    result = Result()
    with contextlib.redirect_stdout(sys.stderr):
        unittest.defaultTestLoader.discover(folder).run(result)
    found: dict[str, str | None] = dict.fromkeys(result.started)
    for test, problem in [*result.errors, *result.failures, *result.skipped]:
        name = getattr(test, "test_case", test).id()  # of a subtest, its test
        found[name] = f"{found.get(name) or ''}{test}\n{problem}"
    return found


if __name__ == "__main__":
    print(json.dumps(report(sys.argv[1])))
