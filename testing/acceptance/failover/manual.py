"""The examples of docs/operating/failover.md. The scenarios use them as they are written."""

import re

from server import ACCEPTANCE

TEXT = (ACCEPTANCE.parents[1] / "docs/operating/failover.md").read_text()


def example(language: str, containing: str = "") -> str:
    """The first block in this language that has this text."""
    return next(block for block in re.findall(rf"```{language}\n(.*?)```", TEXT, re.DOTALL) if containing in block)


def accounts(flavor: str) -> list[str]:
    """The statements that create Quorate's accounts, changed for MySQL as the comment above them says."""
    text = example("sql")
    if not flavor.startswith("mariadb"):
        privileges = re.search(r"replace the first list by ([A-Z, ]+),\n", text)[1]
        privileges += "" if flavor == "mysql-5.7" else ", " + re.search(r"and add (\w+) from 8.0 on", text)[1]
        text = re.sub(r"GRANT .*? ON \*", f"GRANT {privileges} ON *", text, count=1, flags=re.DOTALL)
    return re.sub(r"--.*", "", text).split(";")[:-1]
