"""Runs the tests of this folder; see `run`."""

import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))

import comparison
import continuity
import intentions
import ports
import routing
import scheduler
import streams
from lib import network, reference
from lib.checks import run_each, summary
from server import exit_on_sigterm
from stage import staged

if __name__ == "__main__":
    is_long = bool(os.environ.get("LONG"))
    if is_long:
        # Both need the network.
        reference.binary()
        scheduler.install()
    network.enter()
    network.ip("link", "set", "lo", "up")
    exit_on_sigterm()

    def chosen(*tests):
        return [test for test in tests if test.__name__ in sys.argv[1:] or not sys.argv[1:]]

    with staged() as stage:
        verdicts = run_each(chosen(*routing.TESTS, *intentions.TESTS, *streams.TESTS, *continuity.TESTS), stage)
    alone = [*ports.TESTS, intentions.the_same_holds_when_the_default_allows]
    verdicts += run_each(chosen(*alone, *(comparison.TESTS + continuity.LONG_TESTS + scheduler.LONG_TESTS if is_long else [])))
    sys.exit(summary(verdicts))
