"""Runs the tests of this folder; see `run`."""

import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))

import comparison
import continuity
import datacenters
import gateways
import guides
import intentions
import neighbours
import ports
import routing
import scheduler
import sharing
import streams
import transparent
from lib import network, reference, tools
from lib.checks import run_each, summary
from pods import networked
from server import ACCEPTANCE, CONSUL_AGENTS, IS_CONSUL, exit_on_sigterm
from stage import staged

if __name__ == "__main__":
    is_long = bool(os.environ.get("LONG"))
    tools.run(ACCEPTANCE / "lib/install", "iproute2", "iptables", "openssl")
    if is_long:
        # These need the network.
        reference.binary()
        reference.source()
        tools.run(ACCEPTANCE / "lib/install", "bind9-dnsutils", "curl")
        scheduler.install()
    network.enter()
    network.ip("link", "set", "lo", "up")
    exit_on_sigterm()

    def chosen(*tests):
        return [test for test in tests if {test.__name__, test.__module__} & {*sys.argv[1:]} or not sys.argv[1:]]

    def if_long(tests):
        return tests if is_long else []

    def run_on(stage, tests):
        if not tests:
            return []
        verdicts = []
        with stage as running:
            for test in tests:
                verdicts += run_each([test], running)
                running.end_envoys()
        return verdicts

    verdicts = []
    # These use routes and commands that only Quorate has.
    if not (IS_CONSUL or CONSUL_AGENTS):
        verdicts += run_on(staged(), chosen(*routing.TESTS, *intentions.TESTS, *streams.TESTS, *if_long(streams.LONG_TESTS), *continuity.TESTS))
        alone = [*ports.TESTS, *sharing.TESTS, intentions.the_same_holds_when_the_default_allows]
        slow = comparison.TESTS + continuity.LONG_TESTS + guides.LONG_TESTS + scheduler.LONG_TESTS
        verdicts += run_each(chosen(*alone, *if_long(slow)))
        verdicts += run_on(networked(), chosen(*if_long(neighbours.LONG_TESTS)))
    networked_tests = gateways.TESTS + transparent.TESTS + if_long(gateways.LONG_TESTS + transparent.LONG_TESTS)
    verdicts += run_on(networked(), chosen(*networked_tests))
    if tests := chosen(*if_long(datacenters.LONG_TESTS)):
        with datacenters.federated() as both:
            verdicts += run_each(tests, both)
    sys.exit(summary(verdicts))
