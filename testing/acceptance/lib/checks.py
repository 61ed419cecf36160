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
    verdicts = []
    for test in tests:
        started = time.monotonic()
        try:
            test(*arguments)
            verdicts.append("ok")
        except Exception:  # noqa: BLE001
            print(traceback.format_exc())
            verdicts.append("FAILED")
        print(f"{verdicts[-1]}: {test.__name__.replace('_', ' ')}, {time.monotonic() - started:.0f} s", flush=True)
    print(f"{verdicts.count('ok')} passed, {verdicts.count('FAILED')} failed")
    return int("FAILED" in verdicts)
