"""The functions with which patches replace parts of Patroni.

A plain assignment to a name that Patroni no longer has would silently do nothing, and a function with other parameters would fail only when
it is called. Here both raise IncompatiblePatroni, which fails the image build (see `check_patches`).
"""

import inspect
import json
import sys
import time
from collections.abc import Callable
from typing import Any, NamedTuple


class IncompatiblePatroni(Exception):
    """This version of Patroni does not match what a patch expects."""


class Site(NamedTuple):
    """An attribute of Patroni that a patch has replaced. `name` is its key in `assumptions`."""

    name: str
    owner: Any
    attribute: str
    original: Any


applied: list[Site] = []


def wrap(owner: Any, name: str, wrapper: Callable[..., Any]) -> None:
    """Replaces a function with `wrapper`, which receives the original as its first argument, followed by Patroni's arguments."""
    expect(owner, name)
    original = getattr(owner, name)

    def new(*arguments: Any, **options: Any) -> Any:
        return wrapper(original, *arguments, **options)

    _, *parameters = inspect.signature(wrapper).parameters.values()
    setattr(new, "__signature__", inspect.Signature(parameters))  # noqa: B010, not a declared attribute of functions
    replace(owner, name, new)


def replace(owner: Any, name: str, new: Any) -> None:
    """Replaces an attribute. Raises IncompatiblePatroni if it does not exist, or is of another kind or signature."""
    expect(owner, name)
    original = getattr(owner, name)
    if callable(original) != callable(new) or callable(new) and not signatures_match(original, new):
        raise IncompatiblePatroni(f"{describe(owner)}.{name} has another signature than its patch")
    setattr(owner, name, new)
    applied.append(Site(f"{describe(owner).split('.')[-1]}.{name}", owner, name, original))


class PatchedTime:
    """Replaces the module `time` in one module of Patroni, and replaces `sleep` for the functions in `sleeps`."""

    def __init__(self, original: Any) -> None:
        self.original = original
        self.sleeps: dict[str, Callable[[float], None]] = {}

    def __getattr__(self, name: str) -> Any:
        return getattr(self.original, name)

    def sleep(self, seconds: float) -> None:
        self.sleeps.get(sys._getframe(1).f_code.co_qualname, time.sleep)(seconds)


def replace_sleep(module: Any, function: str, sleep: Callable[[float], None]) -> None:
    """Replaces the `time.sleep` call of one function, given by its `__qualname__`. Functions that it calls or contains are not affected."""
    if not isinstance(module.time, PatchedTime):
        module.time = PatchedTime(module.time)
    module.time.sleeps[function] = sleep
    applied.append(Site(f"sleep in {function.replace('.<locals>', '')}", module.time.sleeps, function, time.sleep))


def add_endpoint(api: Any, name: str, handle: Callable[..., Any], method: str = "GET") -> None:
    """Adds the JSON endpoint `/name` to the REST API. If `handle` has a parameter, it gets the request's body."""
    takes_body = bool(inspect.signature(handle).parameters)

    def respond(handler: Any) -> None:
        arguments = [json.loads(handler.rfile.read(int(handler.headers["Content-Length"])))] if takes_body else []
        handler.write_response(200, json.dumps(handle(*arguments)), content_type="application/json")

    setattr(api, f"do_{method}_{name}", respond)  # Patroni finds handlers by their name


def expect(owner: Any, *names: str) -> None:
    """Raises IncompatiblePatroni if an attribute is missing. Also for attributes that a patch uses only later."""
    for name in names:
        if not hasattr(owner, name):
            raise IncompatiblePatroni(f"{describe(owner)} has no attribute {name}")


def signatures_match(original: Callable[..., Any], new: Callable[..., Any]) -> bool:
    """Whether each function accepts the other's arguments: Patroni calls the new one like the original, which the new one calls in turn."""
    try:
        for one, other in ((original, new), (new, original)):
            parameters = inspect.signature(one).parameters.values()
            by_position = [
                each for each in parameters if each.kind in (each.POSITIONAL_ONLY, each.POSITIONAL_OR_KEYWORD)
            ]
            by_name = {each.name: each for each in parameters if each.kind == each.KEYWORD_ONLY}
            inspect.signature(other).bind_partial(*by_position, **by_name)
    except TypeError:
        return False
    return True


def describe(owner: Any) -> str:
    """The qualified name of a module, a class, or an object's class, such as `patroni.ha.Ha`."""
    if inspect.ismodule(owner):
        return owner.__name__
    kind = owner if inspect.isclass(owner) else type(owner)
    return f"{kind.__module__}.{kind.__qualname__}"
