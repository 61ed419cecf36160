"""The commands of the manual's pages about gateways and transparent proxies, each in a network namespace of its own."""

import pathlib
import shutil
import sys
import tempfile

from lib import tools
from pods import READS_ALL_FILES, Pod
from server import ACCEPTANCE
from stage import ENVOY_BIN

sys.path.append(str(ACCEPTANCE / "connect"))

from guide import follow

PAGES = ACCEPTANCE.parents[1] / "docs/operating"


def the_guide_to_gateways_works_as_written():
    Pod("gateways").call(follow, PAGES / "gateways.md", envoy=ENVOY_BIN)


def the_guide_to_transparent_proxies_works_as_written():
    page = PAGES / "transparent-proxies.md"
    preparation = page.read_text().split("unshare --net bash\n")[1].split("```")[0]
    with tempfile.TemporaryDirectory(prefix="acceptance-") as directory, Pod("redirect"):
        # A reader's programs are installed where any user can run them. Ours are not.
        setpriv = pathlib.Path(directory, "setpriv")
        setpriv.write_text(f'#!/bin/sh\nexec {shutil.which("setpriv")} {" ".join(READS_ALL_FILES)} "$@"\n')
        setpriv.chmod(0o755)
        tools.run("bash", "-ec", preparation)
        follow(page, envoy=ENVOY_BIN, setpriv=setpriv)


LONG_TESTS = [the_guide_to_gateways_works_as_written, the_guide_to_transparent_proxies_works_as_written]
