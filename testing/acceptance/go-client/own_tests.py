#!/usr/bin/env python3
"""Runs the Go client's own tests of gateways and virtual IPs, unmodified. Each starts the `consul` in PATH.

    testing/acceptance/go-client/own_tests.py [TEST...]
"""

import json
import os
import pathlib
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

from lib import reference, tools
from lib.checks import summary
from server import ACCEPTANCE, IS_CONSUL, QUORATE_BIN

TESTS = [
    "TestAgentService_ExposeChecks",
    "TestAgentService_Register_MeshGateway",
    "TestAgentService_Register_TerminatingGateway",
    "TestAPI_CatalogGatewayServices_Ingress",
    "TestAPI_CatalogGatewayServices_Terminating",
    "TestAPI_ConfigEntries_TerminatingGateway",
    "TestAPI_HealthIngress",
]
BEYOND_CONSUL_113 = ["TestAPI_ConfigEntries_IngressGateway", "TestAPI_Internal_AssignServiceVirtualIP"]
# The tests pick ports by themselves, among them those that other programs have reserved.
ISOLATED = """unshare --net sh -c 'ip link set lo up && exec "$@"' sh"""


def main() -> int:
    tests = sys.argv[1:] or TESTS + ([] if IS_CONSUL else BEYOND_CONSUL_113)
    tools.run(ACCEPTANCE / "lib/install", "iproute2")
    command = ["go", "test", "-json", "-count=1", "-vet=off", f"-exec={ISOLATED}", f"-run=^({'|'.join(tests)})$"]
    with tempfile.TemporaryDirectory(prefix="go-client-") as directory:
        pathlib.Path(directory, "consul").symlink_to(pathlib.Path(reference.binary() if IS_CONSUL else QUORATE_BIN).resolve())
        variables = os.environ | {"PATH": f"{directory}:{os.environ['PATH']}"}
        ended = subprocess.run([*command, "github.com/hashicorp/consul/api"], cwd=HERE, env=variables, stdout=subprocess.PIPE, check=False)
    events = [json.loads(line) for line in ended.stdout.splitlines()]
    # A test that is skipped or missing has not passed.
    passed = {it.get("Test") for it in events if it["Action"] == "pass"}
    for event in events:
        output = event.get("Output", "")
        if event.get("Test", "").partition("/")[0] not in passed and "[DEBUG]" not in output:
            print(output, end="")
    for test in tests:
        print(f"{'ok' if test in passed else 'FAILED'}: {test}")
    return summary([test in passed for test in tests]) or ended.returncode


if __name__ == "__main__":
    sys.exit(main())
