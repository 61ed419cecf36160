"""The commands of docs/operating/datacenters.md, as a reader would type them."""

import os
import re

from lib.tools import run
from server import QUORATE_BIN
from story import examples, same, scenario
from wan import Wan

# The page says "when both have started".
WAIT = """
for address in 127.0.0.1 127.0.0.2; do
    until quorate catalog services -http-addr=$address:8500 2>&1 | grep -qx consul; do sleep 0.1; done
done
"""


@scenario
def guide(wan: Wan) -> None:
    """The page's commands federate two datacenters, without a pause between them."""
    start, *commands = examples("datacenters", "sh")
    (wan.directory / "quorate").symlink_to(os.path.abspath(QUORATE_BIN))
    environment = {"PATH": f"{wan.directory}:{os.environ['PATH']}"}
    script = f"{{\n{start}}} >&2\n{WAIT}{''.join(commands)}"
    # The agents end with the shell, which is the first process of their namespace.
    shell = ["unshare", "--pid", "--mount-proc", "--kill-child", "bash", "-ec", script]
    printed = run(*shell, cwd=wan.directory, env=environment)
    expected = ["Successfully joined cluster by contacting 1 nodes.", "east", "west"]
    expected += ["Success! Data written to: greeting", "hello", "127.0.0.2"]
    same(printed.splitlines()[: len(expected)], expected)
    assert re.search(r"east\b.*\blocal\b", printed) and re.search(r"west\b.*\bup\b", printed), printed
