"""Runs the steps of a scenario: checks the expected differences, and gives assertions time on a busy machine."""

import re
import time
from collections.abc import Callable
from typing import Any, NotRequired, TypedDict
from unittest.mock import patch

from behave.matchers import Match
from behave.model import Step

# Assertions that look only once at something which Patroni does in the background.
WITHOUT_TIMEOUT = re.compile(
    r'there is a \S+ with .*|.* does not have a replication slot named \w+|"status" key in DCS .*slots'
    r"|.* watchdog has (been closed|a \d+ second timeout)"
)
TIMEOUT = 30  # seconds

run_match = Match.run


class Difference(TypedDict):
    """See differences.ts."""

    scenario: str
    setup: NotRequired[list[str]]
    step: NotRequired[str]
    instead: NotRequired[str]


def run_step(context: Any, text: str) -> None:
    run_match(context._runner.step_registry.find_match(Step("", 0, "Then", "then", text)), context)


def await_assertion(check: Callable[[], None], refresh: Callable[[], None] = lambda: None) -> None:
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            return check()
        except AssertionError:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.5)
        refresh()


def expect_failure(context: Any, check: Callable[[], None]) -> None:
    """A step that fails waits for its whole timeout, so this one gets no extra time."""
    multiplier, context.timeout_multiplier = context.timeout_multiplier, 1
    try:
        check()
    except AssertionError:
        return
    finally:
        context.timeout_multiplier = multiplier
    raise AssertionError("this step is listed in differences.ts, but has passed")


class StepRunner:
    def __init__(self, differences: list[Difference]) -> None:
        self.replacements = {(each["scenario"], each.get("step")): each.get("instead") for each in differences}
        self.setups = {each["scenario"]: each["setup"] for each in differences if "setup" in each}
        self.step = ""
        self.request = ""  # the step whose response the current step examines

    def install(self) -> None:
        """behave has no hook around a step."""
        patch.object(Match, "run", lambda match, context: self.run(context, lambda: run_match(match, context))).start()

    def set_up(self, context: Any, scenario: Any) -> None:
        for step in self.setups.get(scenario.name, []):
            run_step(context, step)

    def before_step(self, _context: Any, step: Any) -> None:
        self.step = step.name
        if not step.name.startswith("I receive a response"):
            self.request = step.name

    def run(self, context: Any, run: Callable[[], None]) -> None:
        if instead := self.replacements.get((context.scenario.name, self.step)):
            run_step(context, instead)
            expect_failure(context, run)
        elif WITHOUT_TIMEOUT.fullmatch(self.step):
            await_assertion(run)
        elif self.request.startswith("I issue a GET request"):
            await_assertion(run, lambda: run_step(context, self.request))
        else:
            run()
