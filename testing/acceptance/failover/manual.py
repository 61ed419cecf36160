"""The examples of the manual's pages on failover. The scenarios use them as they are written."""

import re

from server import ACCEPTANCE

PAGES = ["failover", "failover-clients", "failover-rebuilds"]
TEXT = "".join((ACCEPTANCE.parents[1] / f"docs/operating/{page}.md").read_text() for page in PAGES)


def example(language: str, containing: str = "") -> str:
    """The first block in this language that has this text."""
    return next(block for block in re.findall(rf"```{language}\n(.*?)```", TEXT, re.DOTALL) if containing in block)


def accounts() -> list[str]:
    """The statements that create Quorate's accounts."""
    return example("sql").split(";")[:-1]
