"""The functions with which patches replace parts of Patroni.

A plain assignment to a name that Patroni no longer has would silently do nothing, and a function with other parameters would fail only when
it is called. Here both raise IncompatiblePatroni, which fails the image build (see `check_patches`).
"""

import dis
import inspect
import json
import sys
import time
from collections.abc import Callable
from types import CodeType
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
    """Replaces the `time.sleep` call of one function, given by its `__qualname__`. Functions that it calls or contains are not affected.
    Raises IncompatiblePatroni unless the function exists and has exactly one such call."""
    codes = [each for each in nested_code(module.__loader__.get_code(module.__name__)) if each.co_qualname == function]
    calls = sum(each.argval == "sleep" for code in codes for each in dis.get_instructions(code))
    if calls != 1:
        raise IncompatiblePatroni(f"{describe(module)}.{function} has {calls} calls of time.sleep instead of one")
    if not isinstance(module.time, PatchedTime):
        module.time = PatchedTime(module.time)
    module.time.sleeps[function] = sleep
    applied.append(Site(f"sleep in {function.replace('.<locals>', '')}", module.time.sleeps, function, time.sleep))


def nested_code(code: CodeType) -> list[CodeType]:
    return [code, *(inner for each in code.co_consts if isinstance(each, CodeType) for inner in nested_code(each))]


def add_endpoint(api: Any, name: str, get_body: Callable[[], Any], method: str = "GET") -> None:
    """Adds the JSON endpoint `/name` to the REST API. Patroni finds handlers by their method name."""

    def respond(handler: Any) -> None:
        handler.write_response(200, json.dumps(get_body()), content_type="application/json")

    setattr(api, f"do_{method}_{name}", respond)


def add_json_endpoint(api: Any, name: str, handle: Callable[[Any], Any]) -> None:
    """Adds `POST /name`, whose request has a JSON body too."""

    def respond(handler: Any) -> None:
        body = json.loads(handler.rfile.read(int(handler.headers["Content-Length"])))
        handler.write_response(200, json.dumps(handle(body)), content_type="application/json")

    setattr(api, f"do_POST_{name}", respond)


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
