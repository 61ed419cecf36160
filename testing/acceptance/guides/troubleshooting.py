"""docs/guides/troubleshooting.md: every text that a table quotes under "you see" is still in the source."""

import re

from page import ROOT, check

# The operating system and dig print these.
FROM_OTHERS = {"Connection refused", "Address already in use", "NXDOMAIN", "SERVFAIL"}
# The libraries are not part of an agent.
LIBRARIES = {"actor", "actor-macros", "actor-sql", "grid", "grid-model"}


def source() -> str:
    """The agent's code without tests and comments, with each string on one line."""
    texts = []
    for file in ROOT.glob("crates/**/src/**/*.rs"):
        parts = file.relative_to(ROOT / "crates").with_suffix("").parts
        if parts[0] not in LIBRARIES and "tests" not in parts:
            texts.append(file.read_text().split("#[cfg(test)]\nmod tests {")[0])
    text = re.sub(r"\\\n\s*", "", "\n".join(texts))
    return "\n".join(line for line in text.splitlines() if '"' in line and not line.lstrip().startswith("//"))


def quotations() -> set[str]:
    page = (ROOT / "docs/guides/troubleshooting.md").read_text()
    rows = "".join(re.findall(r"^\| you see .*\n((?:\|.*\n)+)", page, re.MULTILINE)).splitlines()
    return {text for row in rows for text in re.findall(r"`(.+?)`", row.split("|")[1])}


def occurs(quotation: str, code: str) -> bool:
    """Each `…` within a quotation must be a placeholder in the same string."""
    # The source has the names of headers in lower case.
    parts = (quotation.lower() if quotation.startswith("X-") else quotation).strip("… ").split("…")
    return bool(re.search(r"\{[^{}]*\}".join(re.escape(part) for part in parts), code))


quoted, code = quotations() - FROM_OTHERS, source()
missing = sorted(text for text in quoted if not occurs(text, code))
assert not missing, f"the source no longer has these texts: {missing}"
check(f"all {len(quoted)} quoted texts are in the source", quoted)
