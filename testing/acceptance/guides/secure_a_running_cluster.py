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


def mistakes_change_nothing(client: Shell, for_servers: str, for_clients: str) -> None:
    foreign = re.search("JOIN_TOKEN=(.*)", client.run("quorate cluster secrets"))[1]
    before = client.run("systemctl show --property=MainPID quorate; ls /etc/quorate")
    for command, reason in [
        (for_servers, "is a client agent"),
        (for_clients.replace(" join ", " join -datacenter=east "), "use -datacenter=dc1"),
        (re.sub(r"qjc_\w+", foreign, for_clients), "not a server of the cluster"),
        (for_clients.replace(" join ", " join -server-port=1 "), "Nothing was changed"),
        (for_clients.replace(" join ", " join -bind=10.0.0.99 "), "can't bind to 10.0.0.99"),
    ]:
        has_passed, printed = client.attempt(command)
        after = client.run("systemctl show --property=MainPID quorate; ls /etc/quorate")
        check(f"the agent goes on after: {reason}", not has_passed and reason in printed and after == before)


def story(page: Page, directory: pathlib.Path) -> None:
    with machines.boot(directory, {"current": QUORATE_BIN}) as shells:
        s1, s2, s3, app1 = shells.values()
        start_open(shells)
        app1.run("quorate services register -name=web -port=8080")
        becomes("the service is in DNS", lambda: resolves(s1, "web"))
        session = app1.run("curl -sX PUT localhost:8500/v1/session/create").split('"')[3]
        app1.run(f"quorate kv put -acquire -session={session} leader app1")

        app1.run("""curl -fsS localhost:8500/v1/query -d '{"Name": "q", "Token": "ignored", "Service": {"Service": "web"}}'""")

        for_servers, for_clients = re.findall("sudo .*", page.run(s1, "cluster init"))
        mistakes_change_nothing(app1, for_servers, for_clients)
        for shell in [s2, s3]:
            shell.run(for_servers)
        page.repeat(s1, "cluster status")
        app1.run(for_clients.replace(" join ", " join -bind=10.0.0.4 "))
        becomes("the cluster closes", lambda: not re.search("is open|being replaced", s1.run("quorate cluster status")))
        check("the lock is still held", session in app1.run("quorate kv get -detailed leader"))
        check("the service is still in DNS", resolves(s1, "web"))
        check("a query whose token was ignored still answers", app1.attempt("curl -fsS localhost:8500/v1/query/q/execute")[0])
        check("other machines still have plain HTTP", app1.attempt("quorate kv put -http-addr=10.0.0.2:8500 a 1")[0])
        check("the doctor reports the anonymous access", "anonymous token" in s1.attempt("quorate doctor")[1])

        app1.run(f"CONSUL_HTTP_TOKEN={s1.run('quorate cluster app-token web').strip()} quorate services register -name=web -port=8080")
        page.run(s1, "policy delete")
        check("requests without a token are denied", "403" in app1.attempt("quorate kv put a 1")[1])
        becomes("the doctor finds nothing critical", lambda: s1.attempt("quorate doctor || [ $? = 2 ]")[0])
        check("the service stays in DNS", resolves(s1, "web"))

        check("a repeated command is refused", "belongs to a cluster already" in app1.attempt(for_clients)[1])
        s1.run("quorate cluster remove app1")
        app1.run(re.search("sudo .*", s1.run("quorate cluster token create"))[0])
        becomes("a removed machine joins again with its service", lambda: resolves(app1, "web"))
        check("and keeps its address", "10.0.0.4" in app1.run("cat /etc/quorate/quorate_cluster.json"))


follow("secure-a-running-cluster", story)
