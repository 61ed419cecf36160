"""docs/guides/production-cluster.md: five machines become a closed cluster that survives the loss of a server."""

import pathlib
import re
import shutil
import time

import machines
from page import QUORATE_BIN, ROOT, Page, Shell, becomes, check, follow


def install(shell: Shell) -> None:
    """Runs the commands of installing.md, except the last, in a folder with as much of the archive as they need."""
    operating = ROOT / "docs/operating"
    share = shell.directory / "archive/share/quorate"
    share.mkdir(parents=True)
    for name in ["quorate.hcl", "quorate.service"]:
        shutil.copy(operating / name, share)
    commands = re.search(r"```sh\n(cp .*?)systemctl enable", (operating / "installing.md").read_text(), re.DOTALL)[1]
    shell.run(f"install -D /shared/bin/current archive/bin/quorate\ncd archive\n{commands}cd ..")
    shell.run('sudo() { "$@"; }')


def build(page: Page, shells: dict[str, Shell]) -> None:
    s1, s2, s3, app1, app2, west = shells.values()
    started = time.monotonic()
    for_servers, for_clients = re.findall("sudo .*", page.run(s1, "cluster init"))
    for shell, command in [(s2, for_servers), (s3, for_servers), (app1, for_clients)]:
        shell.run(command)
    check("a token that is used up fails", not app2.attempt(for_servers)[0])
    check("and leaves nothing behind", app2.run("ls /etc/quorate; systemctl is-active quorate || true") == "quorate.hcl\ninactive\n")
    app2.run(for_clients)
    page.repeat(s1, "autopilot health")
    print(f"the cluster was healthy after {time.monotonic() - started:.0f} s")
    check("no file or log keeps a join token", not any(it.attempt("grep -rE 'qj[sc]_|qinit_' /etc/quorate /shared/log")[0] for it in shells.values()))
    check("a second init is refused", "belongs to a cluster already" in s1.attempt("quorate cluster init")[1])
    app1.run(f"export CONSUL_HTTP_TOKEN={page.run(s1, 'app-token')}")
    page.run(app1, "services register")
    printed = west.run(re.search("sudo .*", page.run(s1, "new-datacenter"))[0])
    check("the new datacenter prints commands for its own machines", printed.count("cluster join -datacenter=west") == 2)
    becomes("its server resolves the other's service", lambda: resolves(west, "web", "dc1."))
    check("root there may write in the primary", west.attempt("quorate kv put -datacenter=dc1 from west")[0])
    check("the backup has the tokens", "ACLToken" in page.run(s1, "snapshot save"))


def resolves(shell: Shell, service: str, datacenter: str = "") -> bool:
    return shell.attempt(f"dig +short @127.0.0.1 -p 8600 {service}.service.{datacenter}consul") == (True, "10.0.0.4\n")


def check_promises(shells: dict[str, Shell]) -> None:
    s1, app1 = shells["s1"], shells["app1"]
    becomes("every agent resolves the service", lambda: all(resolves(shell, "web", "dc1.") for shell in shells.values()))
    check("a request without a token is denied", "403" in shells["app2"].attempt("quorate kv put web/a 1")[1])
    check("the service's token writes no other keys", "403" in app1.attempt("quorate kv put a 1")[1])
    check("HTTP is closed to other machines", "Connection refused" in app1.attempt("quorate members -http-addr=10.0.0.1:8500")[1])
    becomes("the doctor finds nothing", lambda: s1.attempt("quorate doctor")[0])
    s1.run("systemctl reload quorate")
    becomes("the unit reloads the agent", lambda: "configuration reloaded" in s1.read("../log"))
    peers = s1.run("quorate operator raft list-peers").splitlines()
    [leader] = [line.split()[0] for line in peers if " leader " in line]
    shells[leader].run("systemctl kill --signal=KILL quorate; systemctl stop quorate")
    app1.run("quorate services register -name=web -port=8080 -tag=new")
    becomes("the catalog takes writes after the leader is killed", lambda: resolves(app1, "new.web"))
    shells[leader].run("systemctl start quorate")
    becomes("that server comes back with its DNS token", lambda: resolves(shells[leader], "new.web"))


def story(page: Page, directory: pathlib.Path) -> None:
    with machines.boot(directory, {"current": QUORATE_BIN}, [*machines.NAMES, "app2", "west1"]) as shells:
        for shell in shells.values():
            install(shell)
        build(page, shells)
        check_promises(shells)


if __name__ == "__main__":
    follow("production-cluster", story)
