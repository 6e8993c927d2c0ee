"""Run by image.test.ts. tests/e2e/image/programs.test.ts tries it with Patroni itself."""

import types
import unittest
from typing import Any

from replacing import Misfit, expect, replace, wrap


class Server:
    patience = 1
    rewinds = property(lambda _: True)

    def stop(self, mode: str, *, block: bool = False) -> list[Any]:
        return [mode, block]


class Replacing(unittest.TestCase):
    def test_a_function_of_a_class_or_of_one_object(self) -> None:
        class Own(Server):
            pass

        wrap(Own, "stop", lambda stop, self, mode, **options: ["first", *stop(self, mode, **options)])
        one = Own()
        replace(one, "stop", lambda mode, *, block=False: [mode])
        self.assertEqual((Own().stop("fast", block=True), one.stop("fast")), (["first", "fast", True], ["fast"]))

    def test_what_is_gone_is_named(self) -> None:
        module = types.ModuleType("patroni.postgresql")
        for owner, name in (
            (module, "patroni.postgresql"),
            (Server, f"{__name__}.Server"),
            (Server(), f"{__name__}.Server"),
        ):
            with self.assertRaisesRegex(Misfit, f"^{name} has no former any more$"):
                replace(owner, "former", 1)
            with self.assertRaisesRegex(Misfit, f"^{name} has no former any more$"):
                wrap(owner, "former", id)
            with self.assertRaisesRegex(Misfit, f"^{name} has no former any more$"):
                expect(owner, "former")
            self.assertFalse(hasattr(owner, "former"))

    def test_what_is_called_in_another_way_is_refused(self) -> None:
        fitting = [
            lambda _, mode, *, block=False: None,
            lambda self, *arguments, **options: None,
            lambda self, mode, **options: None,
        ]
        others = [
            lambda self: None,  # Patroni gives it more
            lambda self, mode: None,
            lambda self, mode, seconds, **options: None,  # and less than it needs
            lambda self, mode, *, block=False, event=None: None,
            1,
        ]
        former = Server.stop
        for new in fitting:
            replace(Server, "stop", new)
            Server.stop = former
        for new in others:
            with self.assertRaisesRegex(Misfit, r"Server\.stop is not called any more"):
                replace(Server, "stop", new)
            self.assertIs(Server.stop, former)

    def test_values(self) -> None:
        class Own(Server):
            pass

        replace(Own, "patience", 0.02)
        replace(Own, "rewinds", property(lambda _: False))
        self.assertEqual((Own().patience, Own().rewinds), (0.02, False))
        with self.assertRaises(Misfit):
            replace(Own, "patience", lambda: 0.02)
