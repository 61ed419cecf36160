"""docs/guides/secure-a-running-cluster.md: an open cluster is closed, and its application keeps its lock and its service."""

import pathlib
import re

import machines
from page import QUORATE_BIN, Page, Shell, becomes, check, follow, wait_until
from production_cluster import install, resolves

OPEN = 'data_dir = "/var/lib/quorate"\nretry_join = ["10.0.0.1"]\ninsecure = true\nclient_addr = "0.0.0.0"\n'


def start_open(shells: dict[str, Shell]) -> None:
    for name, shell in shells.items():
        install(shell)
        (shell.directory / "quorate.hcl").write_text(OPEN + ("" if name == "app1" else "server = true\nbootstrap_expect = 3\n"))
        shell.run("cp quorate.hcl /etc/quorate; systemctl start quorate")
    wait_until("the servers are healthy", lambda: "Tolerance: 1" in shells["s1"].attempt("quorate operator autopilot health")[1])


def story(page: Page, directory: pathlib.Path) -> None:
    with machines.boot(directory, {"current": QUORATE_BIN}) as shells:
        s1, s2, s3, app1 = shells.values()
        start_open(shells)
        app1.run("quorate services register -name=web -port=8080")
        becomes("the service is in DNS", lambda: resolves(s1, "web"))
        session = app1.run("curl -sX PUT localhost:8500/v1/session/create").split('"')[3]
        app1.run(f"quorate kv put -acquire -session={session} leader app1")

        for_servers, for_clients = re.findall("sudo .*", page.run(s1, "cluster init"))
        for shell in [s2, s3]:
            shell.run(for_servers)
        page.repeat(s1, "cluster status")
        app1.run(for_clients)
        becomes("the cluster closes", lambda: not re.search("is open|being replaced", s1.run("quorate cluster status")))
        check("the lock is still held", session in app1.run("quorate kv get -detailed leader"))
        check("the service is still in DNS", resolves(s1, "web"))
        check("other machines still have plain HTTP", app1.attempt("quorate kv put -http-addr=10.0.0.2:8500 a 1")[0])
        check("the doctor reports the anonymous access", "anonymous token" in s1.attempt("quorate doctor")[1])

        app1.run(f"CONSUL_HTTP_TOKEN={s1.run('quorate cluster app-token web').strip()} quorate services register -name=web -port=8080")
        page.run(s1, "policy delete")
        check("requests without a token are denied", "403" in app1.attempt("quorate kv put a 1")[1])
        becomes("the doctor finds nothing critical", lambda: s1.attempt("quorate doctor || [ $? = 2 ]")[0])
        check("the service stays in DNS", resolves(s1, "web"))


follow("secure-a-running-cluster", story)
