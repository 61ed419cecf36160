"""What scenarios are written with: their registry, checks, waiting, and the examples of the manual."""

import re
import time
from collections.abc import Callable
from typing import TypeVar

from lib.dns import DnsError
from lib.wire import Answer, WireError
from server import ACCEPTANCE

# Few things take a third of this, even on a busy machine.
SECONDS_MAX = 40
# The pause between two tries of a loop that ends on a condition.
POLL_SECONDS = 0.1

T = TypeVar("T")
SCENARIOS: dict[str, Callable[..., None]] = {}
LONG_SCENARIOS: set[str] = set()


class RequestError(Exception):
    """A request or a command that had to succeed has failed."""


def scenario(function: Callable[..., None]) -> None:
    """Registers a function that gets an empty `Wan`."""
    SCENARIOS[function.__name__.replace("_", "-")] = function


def long_scenario(function: Callable[..., None]) -> None:
    """Registers one that runs only with LONG=1, or by its name."""
    scenario(function)
    LONG_SCENARIOS.add(function.__name__.replace("_", "-"))


def wait(condition: Callable[[], T | None], what: str, seconds: float = SECONDS_MAX) -> T:
    """Repeats `condition` until it returns something true, and returns that. Its requests may fail meanwhile."""
    give_up = time.monotonic() + seconds
    while True:
        try:
            if found := condition():
                return found
            last = repr(found)
        except (OSError, WireError, DnsError, RequestError) as error:
            last = str(error)
        assert time.monotonic() < give_up, f"not within {seconds} s: {what}; last seen: {last}"
        time.sleep(POLL_SECONDS)


def becomes(read: Callable[[], object], expected: object, seconds: float = SECONDS_MAX) -> None:
    """Waits until `read` returns this value."""

    def has_value() -> bool:
        if (found := read()) != expected:
            raise RequestError(repr(found))
        return True

    wait(has_value, repr(expected), seconds)


def same(found: object, expected: object) -> None:
    """Checks a value."""
    assert found == expected, f"{found!r} instead of {expected!r}"


def refused(answer: Answer, status: int, text: str = "") -> None:
    """Checks the status of an error, and a part of its message."""
    assert answer.status == status and text in answer.body.decode(), f"{answer.status} {answer.body!r}, not {status} {text}"


def examples(page: str, language: str) -> list[str]:
    """The blocks in this language on a page of docs/operating."""
    text = (ACCEPTANCE.parents[1] / f"docs/operating/{page}.md").read_text()
    return re.findall(rf"```{language}\n(.*?)```", text, re.DOTALL)
