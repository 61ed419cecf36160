"""Runs the tests of this folder; see `run`."""

import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))

import reports
import routing
import streams
from lib.checks import run_each, summary
from server import exit_on_sigterm
from stage import GRPCIO, staged


def main() -> int:
    exit_on_sigterm()
    runs = [
        ("grpcio", GRPCIO, True, [*streams.TESTS, *reports.TESTS, *routing.TESTS]),
        ("grpcio, without connect.enabled", GRPCIO, False, [routing.calls_are_retried, routing.calls_fail_over_and_back, *reports.TESTS]),
    ]
    if program := os.environ.get("GO_CALLER"):
        runs.append(("grpc-go", [program], True, routing.TESTS))
    verdicts = []
    for title, program, has_mesh, tests in runs:
        if chosen := [test for test in tests if test.__name__ in sys.argv[1:] or not sys.argv[1:]]:
            print(f"-- {title}", flush=True)
            with staged(program, has_mesh) as stage:
                verdicts += run_each(chosen, stage)
    return summary(verdicts)


if __name__ == "__main__":
    sys.exit(main())
