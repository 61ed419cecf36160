"""`config` and `intention`: both programs, each with both servers. The cases leave nothing behind."""

import concurrent.futures
import json
import pathlib
import re
import shlex
import subprocess

import acl
import server
from cases import SAID, Case, case

FILES = {
    "web.hcl": 'kind = "service-defaults"\nname = "web"\nprotocol = "http"\nmeta { team = "<a>" }\n',
    "web.json": '{"Kind": "service-defaults", "Name": "web", "Protocol": "grpc"}',
    "subsets.hcl": 'Kind = "service-resolver"\nName = "web"\nSubsets "v1" { OnlyPassing = true }\nSubsets "v2" {}\n',
    "callers.hcl": 'Kind = "service-intentions"\nName = "web"\n'
    'Sources { Name = "a" Permissions { Action = "deny" HTTP { PathExact = "/" } } }\nSources { Name = "b" Action = "allow" }',
    "intention.json": json.dumps({"SourceName": "cron", "DestinationName": "db", "Action": "deny", "Description": "no"}),
}
WEB = "-kind=service-defaults -name=web"
CASES = [
    case("intention list"),
    case("config write web.hcl"),
    case(f"config read {WEB}"),
    case("config write -cas web.json"),
    case("config write -", stdin=FILES["web.json"].encode()),
    case("config write -", stdin=b'Kind = "mesh" Odd = 1'),
    case("config write -", stdin=b'Kind = "service-splitter" Name = "a"'),
    case("config write none.hcl", errors=SAID),
    case("config write subsets.hcl"),
    case("config read -kind=service-resolver -name=web"),
    case("config list -kind=service-defaults"),
    case("config write callers.hcl"),
    case("intention match web"),
    case("intention check a web"),
    case("config delete -filename=callers.hcl"),
    case("config delete -filename=subsets.hcl"),
    case(f"config delete {WEB} -cas"),
    case(f"config delete {WEB} -cas -modify-index=1"),
    case(f"config delete {WEB}"),
    case(f"config read {WEB}"),
    case("intention create -meta=a=b web default/db"),
    case("intention create web db"),
    case("intention get web db"),
    case("intention check web db"),
    case("intention create -replace -deny web db"),
    case("intention create -file intention.json"),
    case("intention list"),
    case("intention match -source web"),
    case("intention check web"),
    case("intention delete web db"),
    case("intention delete cron db"),
    case("intention get web db"),
    case("config write -", stdin=b'Kind = "ingress-gateway" Name = "door"'),
    case("config delete -kind=ingress-gateway -name=door"),
    case("config write -", stdin=b'Kind = "exported-services" Name = "default"'),
    case("config delete -kind=exported-services -name=default"),
]
WARNING = re.compile(r"^Warning: .*(has no cluster peering or partitions|only a sidecar of the service does)\n", re.MULTILINE)


def run(binary: str, agent: server.Server, directory: pathlib.Path, one: Case) -> tuple[int, str, str]:
    environment = {"CONSUL_HTTP_ADDR": agent.address, "TZ": "UTC"}
    line, limit = [binary, *shlex.split(one.line)], acl.COMMAND_SECONDS_MAX
    done = subprocess.run(line, input=one.stdin, env=environment, cwd=directory, capture_output=True, timeout=limit, check=False)
    return done.returncode, re.sub(r"\w+day, \d\d-\w+-\d\d [\d:]+", "TIME", done.stdout.decode()), done.stderr.decode()


def results(programs: dict[str, str], directory: pathlib.Path, kind: str) -> dict[str, list]:
    """What each program prints with one kind of server."""
    (directory / kind).mkdir()
    agent = server.Server(str(directory / kind), "cli", kind == "consul", ("-hcl=connect { enabled = true }",), place=None)
    try:
        agent.start()
        agent.wait_for("/v1/discovery-chain/web", bool)
        return {program: [run(binary, agent, directory, one) for one in CASES] for program, binary in programs.items()}
    finally:
        agent.kill()


def outcomes(programs: dict[str, str], directory: pathlib.Path) -> list[tuple[str, bool]]:
    directory.mkdir()
    for name, content in FILES.items():
        (directory / name).write_text(content)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        printed = dict(zip(programs, pool.map(lambda kind: results(programs, directory, kind), programs), strict=True))
    reference = printed["consul"].pop("consul")
    found = [("an entry without effect gets a warning", bool(WARNING.match(printed["quorate"]["quorate"][-2][2])))]
    for kind, by_program in printed.items():
        for program, runs in by_program.items():
            for one, expected, (code, output, errors) in zip(CASES, reference, runs, strict=True):
                wanted, got = acl.seen(one, *expected), acl.seen(one, code, output, WARNING.sub("", errors))
                found.append((f"{one.line!r} by {program} with {kind}'s server: {acl.difference(wanted, got)}", wanted == got))
    return found
