"""For small programs whose tests are plain functions."""

import contextlib
import json
import time
import traceback
from collections.abc import Callable, Iterable
from typing import Any

from lib.wire import Connection

# A multiple of what anything takes, even on a busy machine.
SECONDS_MAX = 60


def same(found: object, expected: object) -> None:
    """Checks a value."""
    assert found == expected, f"{found!r} instead of {expected!r}"


def call(port: int, path: str, body: Any = None, token: str = "") -> Any:
    """The JSON of a GET below /v1/ on loopback, or with a body of a PUT. None stands for 404."""
    method, payload = ("GET", None) if body is None else ("PUT", json.dumps(body).encode())
    with contextlib.closing(Connection("127.0.0.1", port, SECONDS_MAX)) as connection:
        answer = connection.request(method, f"/v1/{path}", payload, [("X-Consul-Token", token)] if token else [])
    assert answer.status == 200 or (method, answer.status) == ("GET", 404), f"{path}: {answer.status} {answer.body!r}"
    return json.loads(answer.body or "null") if answer.status == 200 else None


def run_all(tests: Iterable[Callable[..., None]], *arguments: object) -> int:
    """Calls each test with the arguments, prints 'N passed, M failed', and returns the exit code."""
    return summary(run_each(tests, *arguments))


def run_each(tests: Iterable[Callable[..., None]], *arguments: object) -> list[bool]:
    """Calls each test with the arguments, and returns whether it passed."""
    verdicts = []
    for test in tests:
        started = time.monotonic()
        try:
            test(*arguments)
            verdict = "ok"
        except Exception:  # noqa: BLE001
            print(traceback.format_exc())
            verdict = "FAILED"
        print(f"{verdict}: {test.__name__.replace('_', ' ')}, {time.monotonic() - started:.0f} s", flush=True)
        verdicts.append(verdict == "ok")
    return verdicts


def summary(verdicts: list[bool]) -> int:
    """Prints 'N passed, M failed', and returns the exit code."""
    print(f"{verdicts.count(True)} passed, {verdicts.count(False)} failed")
    return int(not all(verdicts))
