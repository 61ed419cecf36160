"""`acl`, `login` and `logout`: both programs, each with a closed Consul and a closed Quorate of its own.

Each pair must print what Consul's program prints with Consul's server, apart from ids, times and indexes. What only
reads is also run by the other program against the same server, and then no byte may differ.
"""

import concurrent.futures
import json
import os
import pathlib
import re
import shlex
import subprocess
import urllib.request

import acl_cases
import cases
import server
from lib import jwt

COMMAND_SECONDS_MAX = 30
# Fixed ids start with zeros or a's; all others are random.
CHANGING = [
    # Consul 1.13.9 lacks this policy.
    (re.compile(r'builtin/global-read-only:\n(   .*\n)+|    \{\n.*\n.*"builtin/global-read-only",\n( {8}.*\n)+    \},?\n'), ""),
    (re.compile(r"\b(?!0{8}|a{8})[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"), "ID"),
    (re.compile(r'("ID": "|synthetic-policy-)[0-9a-f]{32,}'), r"\1ID"),
    (re.compile(r"\d{4}-\d\d-\d\d[ T][\d:.]+(Z|[+-][\d:]+| [+-]\d{4} \S+)"), "TIME"),
    (re.compile(r'((?:Create|Modify) ?Index"?: +|reset index: )\d+'), r"\1N"),
    (re.compile(r'(Hash: +)[0-9a-f]{64}|("Hash": )"[\w+/]{43}="'), r"\1\2HASH"),
]


class Side:
    """One program with a server and a directory of its own."""

    def __init__(self, program: str, binary: str, is_consul: bool, directory: pathlib.Path, files: dict[str, str]):
        self.name = f"{program}'s program, {'Consul' if is_consul else 'Quorate'}'s server"
        self.binary, self.files = binary, files
        self.directory = directory / f"{program}-{is_consul}"
        self.directory.mkdir()
        for name, content in files.items():
            (self.directory / name).write_text(content)
        self.server = server.ClosedServer(str(self.directory), is_consul)
        self.token = ""

    def bootstrap(self) -> tuple:
        self.server.wait_until_ready()
        done = self.run(cases.Case("acl bootstrap"))
        self.token = re.search(r"SecretID: +(\S+)", done[1])[1]
        return done

    def id_of(self, match: re.Match) -> str:
        kind, name, length = match.groups()
        request = urllib.request.Request(f"http://{self.server.address}/v1/acl/{kind}", headers={"X-Consul-Token": self.token})
        with urllib.request.urlopen(request, timeout=10) as answer:
            ids = [entry["ID"] for entry in json.load(answer) if name == entry.get("Name", entry["Description"])]
        return ids[0][: int(length or 36)] if ids else "missing"

    def run(self, case: cases.Case, binary: str | None = None) -> tuple[int, str, str]:
        line = re.sub(r"\{([a-z-]+):(\w+):?(\d*)\}", self.id_of, case.line).replace("{jwt}", self.files["job.jwt"].strip())
        environment = {"CONSUL_HTTP_ADDR": self.server.address, "CONSUL_HTTP_TOKEN": self.token, "TZ": "UTC"}
        done = subprocess.run(
            [binary or self.binary, *shlex.split(line)],
            input=case.stdin,
            env=environment | case.environment,
            cwd=self.directory,
            capture_output=True,
            timeout=COMMAND_SECONDS_MAX,
        )
        return done.returncode, done.stdout.decode(), done.stderr.decode()


def outcomes(programs: dict[str, str], directory: pathlib.Path) -> list[tuple[str, bool]]:
    """Runs all cases on all sides."""
    directory.mkdir()
    files = case_files()
    sides = [Side(*program, is_consul, directory, files) for program in programs.items() for is_consul in (True, False)]
    try:
        for side in sides:
            side.server.launch()
        found = compared(cases.Case("acl bootstrap"), sides, [side.bootstrap() for side in sides])
        with concurrent.futures.ThreadPoolExecutor(len(sides)) as pool:
            for case in acl_cases.ALL:
                results = list(pool.map(lambda side, case=case: side.run(case), sides))
                found += compared(case, sides, results)
                if re.match(r"acl \S+ (read|list)", case.line) and results[0][0] == 0:
                    found.append(identical(case, results[0], sides[0].run(case, programs["quorate"])))
        modes = [(side, (side.directory / "new/sink").stat().st_mode & 0o777) for side in sides]
        return found + [(f"the sink file has mode {mode:o} with {side.name}", mode == 0o600) for side, mode in modes]
    finally:
        for side in sides:
            side.server.stop()


def compared(case: cases.Case, sides: list[Side], results: list[tuple]) -> list[tuple[str, bool]]:
    wanted, *others = (seen(case, *result) for result in results)
    return [(f"{case.line!r} with {side.name}: {difference(wanted, found)}", found == wanted) for side, found in zip(sides[1:], others)]


def identical(case: cases.Case, wanted: tuple, found: tuple) -> tuple[str, bool]:
    # Consul's server lists the policies of an expanded token in a different order each time.
    if "-expanded -format=json" in case.line:
        wanted, found = ((code, unordered(output), errors) for code, output, errors in (wanted, found))
    return f"{case.line!r} with both programs and one server: {difference(wanted, found)}", found == wanted


def seen(case: cases.Case, code: int, output: str, errors: str) -> tuple:
    """The parts of a run that are compared."""
    for pattern, replacement in CHANGING:
        output, errors = pattern.sub(replacement, output), pattern.sub(replacement, errors)
    # Lists are in the order of random ids.
    if " list" in case.line or "-expanded -format=json" in case.line:
        output = unordered(output)
    return code, output, {cases.ALL: errors, cases.FIRST_LINE: errors.split("\n")[0], cases.SAID: str(errors != "")}[case.errors]


def unordered(output: str) -> str:
    return "\n".join(sorted(line.rstrip(",") for line in output.split("\n")))


def difference(wanted: tuple, found: tuple) -> str:
    """The exit codes, and the lines that only one of two runs has; all lines if only their order differs."""
    first, second = (f"{output}\n{errors}".split("\n") for _, output, errors in (wanted, found))
    missing, extra = [line for line in first if line not in second], [line for line in second if line not in first]
    missing, extra = (missing, extra) if missing or extra else (first, second)
    return f"\n    wanted exit {wanted[0]}, {missing}\n    found  exit {found[0]}, {extra}"


def case_files() -> dict[str, str]:
    """The files that the cases name. Among them are a JWT and an auth method that trusts it."""
    issuer = jwt.Issuer()
    certificate = jwt.openssl(*"req -x509 -newkey rsa:2048 -nodes -keyout /dev/null -subj /CN=cli".split())
    method = issuer.settings() | {"ClaimMappings": {"team": "team"}}
    return {
        "rules.hcl": 'key_prefix "web/" {\n  policy = "write"\n}\n',
        "legacy.hcl": 'key "web/" {\n  policy = "write"\n}\n\noperator = "read"\n',
        "one.token": f"{acl_cases.SECRET}\n",
        "ca.pem": certificate.decode(),
        "jwt.json": json.dumps(method),
        "job.jwt": issuer.token(team="build") + "\n",
    }
