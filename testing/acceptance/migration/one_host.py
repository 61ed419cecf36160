"""One host of a secured Consul cluster moves to Quorate, back and forth again, while its programs hold locks.

It runs the commands of docs/operating/from-consul.md as they stand there. This is a story for ../systemd/run.
"""

import contextlib
import functools
import json
import os
import pathlib
import re
import shutil
import signal
import socketserver
import ssl
import struct
import subprocess
import sys
import threading
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

import secured
from lib import dns
from lib.agents import DNS_PORT, wait_until
from lib.checks import SECONDS_MAX, run_all, same
from secured import FIRST_KEY, HOST, MANAGER, READS_CATALOG, SERVERS, create_token, get, metric, put, request
from server import DIE_WITH_PARENT, LOG_LINES_SHOWN, QUORATE_BIN
from systemd.machine import Machine

OPERATING = HERE.parents[2] / "docs/operating"
SECOND_KEY, THIRD_KEY = "ZGlmZmVyZW50aWFsLWdvc3NpcC1rZXktbnVtYmVyLTI=", "ZGlmZmVyZW50aWFsLWdvc3NpcC1rZXktbnVtYmVyLTM="
APPLICATION = """
service_prefix "" { policy = "write" }
agent "host" { policy = "read" }
session "host" { policy = "write" }
key_prefix "app/" { policy = "write" }
"""
MIGRATES_WITHOUT_NODES = """
agent "host" { policy = "write" }
service_prefix "" { policy = "read" }
session "host" { policy = "read" }
"""
UNKNOWN_TOKEN = "aaaaaaaa-9999-4999-8999-999999999999"
# A program that runs only while it has its lock, and that systemd would restart together with the agent.
HOLDER = """[Unit]
Requires=consul.service
After=consul.service
[Service]
ExecStart=/usr/bin/consul lock -token={token} -monitor-retry=15 app/holder sleep 1000000
StandardOutput=append:/shared/holder.log
"""
# Far more requests than the agent sends by itself meanwhile.
CROWD = 50
# Kills the command that has called it, right after a certain step.
FATAL_SYSTEMCTL = """#!/bin/sh
/usr/bin/systemctl "$@" || exit
[ "$1" != "$LAST_STEP" ] || kill -KILL $PPID
"""
# What `setcap cap_net_bind_service=+ep` writes.
MAY_BIND_LOW_PORTS = struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0)
WATCH = {"type": "key", "key": "app/watched", "args": ["sh", "-c", "cat >>/tmp/watched"]}


class Cluster:
    """The servers and the host, with all that must survive a move."""

    def __init__(self, machine: Machine) -> None:
        self.machine, self.servers = machine, secured.start_servers(machine.outside)
        self.token = create_token("application", APPLICATION)
        # What TCP checks connect to. No agent's port will do: one of the servers is killed, and Consul checks before it listens.
        target = socketserver.TCPServer(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        threading.Thread(target=target.serve_forever, daemon=True).start()
        self.checked = f"127.0.0.1:{target.server_address[1]}"
        check = {"tcp": self.checked, "interval": "3s"}
        in_file = {"name": "filed", "port": 80, "token": self.token, "check": check}
        secured.start_client_agent(machine, {"service": in_file, "watches": [WATCH | {"token": self.token}]})
        # From here on, neither the gossip key nor the token for DNS is in the configuration.
        rotate_key(FIRST_KEY, SECOND_KEY)
        put(HOST, "agent/token/default", {"Token": create_token("dns", READS_CATALOG)})
        self.register("web")
        self.register("retired")
        self.locks = {name: self.lock(name) for name in ("web", "filed")}
        self.register_with_tcp_check("probed")
        machine.put("/etc/systemd/system/holder.service", HOLDER.format(token=self.token))
        machine.must("systemctl", "start", "holder")
        self.locks["holder/.lock"] = self.wait_for("kv/app/holder/.lock")[0]["Session"]
        self.before, self.files = self.identity(), self.consuls_files()

    def follow(self, heading: str) -> str:
        """Runs the commands of a section of the page, and returns what they print."""
        page = (OPERATING / "from-consul.md").read_text()
        section = page.split(f"\n### {heading}\n")[1].split("\n##")[0]
        commands = "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL))
        assert commands, heading
        return self.machine.must("env", "-C", "/shared/release", f"CONSUL_HTTP_TOKEN={MANAGER}", "bash", "-ec", commands)

    def migrate(self, arguments: str, code: int, *parts: str, last_step: str = "") -> None:
        """Runs the command, which must end with this code and print these parts."""
        path = "PATH=/shared/fatal:/usr/local/bin:/usr/bin:/bin"
        words = ["env", path, f"LAST_STEP={last_step}", f"CONSUL_HTTP_TOKEN={MANAGER}", "bash", "-c"]
        ended = self.machine.run(*words, f"quorate migrate {arguments} 2>&1; exit $?")
        assert ended.returncode == code and all(part in ended.stdout for part in parts), ended

    def wait_for(self, path: str, accepts=bool):
        """Asks a server until its answer is acceptable."""

        def accepted() -> list:
            body = get(next(iter(self.servers)), path)
            return [body] if body is not None and accepts(body) else []

        return wait_until(accepted, SECONDS_MAX, f"{path} had the expected answer")[0]

    def register_with_tcp_check(self, name: str) -> None:
        check = {"TCP": self.checked, "Interval": "1s"}
        put(HOST, "agent/service/register", {"Name": name, "Port": 80, "Check": check}, self.token)
        self.locks[name] = self.lock(name)

    def register(self, name: str) -> None:
        put(HOST, "agent/service/register", {"Name": name, "Port": 80, "Check": {"TTL": "1h"}}, self.token)
        put(HOST, f"agent/check/pass/service:{name}", token=self.token)
        self.wait_for(f"health/service/{name}?passing")

    def lock(self, service: str, key: str = "") -> str:
        """Takes a lock that ends if the node or this service fails, and returns its session."""
        self.wait_for(f"health/service/{service}?passing")
        session = put(HOST, "session/create", {"Checks": ["serfHealth", f"service:{service}"]}, self.token)["ID"]
        same(put(HOST, f"kv/app/{key or service}?acquire={session}", token=self.token), True)
        return session

    def identity(self) -> dict:
        """What would change if the node had failed or left, a service had been removed, or the holder had ended."""
        return {
            "node id": get(HOST, "agent/self")["Config"]["NodeID"],
            "health": self.wait_for("health/node/host?filter=CheckID==serfHealth")[0]["ModifyIndex"],
            "services": [self.wait_for(f"catalog/service/{name}")[0]["CreateIndex"] for name in ("web", "filed")],
            "holder": self.machine.show("holder", "MainPID"),
        }

    def move(self, change: Callable[[], object], program: str) -> None:
        """Makes a change, waits for the new agent's first full sync, and checks that nothing was lost."""
        # Only a full sync removes a service that the agent doesn't know.
        stray = {"Node": "host", "SkipNodeUpdate": True, "Service": {"Service": "stray"}}
        put(next(iter(self.servers)), "catalog/register", stray)
        change()
        self.wait_for("agent/members", lambda members: program_of(members) == program)
        self.wait_for("catalog/service/stray", lambda instances: not instances)
        same(self.identity(), self.before)
        same([self.machine.show("consul", "KillSignal"), "leave" in self.machine.show("consul", "ExecStop")], ["15", True])
        self.machine.must("systemd-analyze", "verify", "consul.service")
        for key, session in self.locks.items():
            same((key, get(HOST, f"kv/app/{key}", self.token)[0].get("Session")), (key, session))
            same(put(HOST, f"session/renew/{session}", token=self.token)[0]["ID"], session)

    def consuls_files(self) -> str:
        names = "node-id acl-tokens.json services checks serf/local.keyring"
        return self.machine.must("bash", "-ec", f"cd /opt/consul; find {names} -type f -exec sha256sum {{}} + | sort")


def program_of(members: list[dict]) -> str:
    (host,) = (member for member in members if member["Name"] == "host")
    return "quorate" if "quorate_agent" in host["Tags"] else "consul"


def rotate_key(old: str, new: str, address: str = HOST) -> None:
    for method, key in (("POST", new), ("PUT", new), ("DELETE", old)):
        same(request(address, method, "operator/keyring", {"Key": key}), (200, ""))


def addresses(service: str) -> list[str]:
    return [record.data for record in dns.read(dns.ask_udp(DNS_PORT, dns.question(f"{service}.service.consul", "A"))).answer]


@contextlib.contextmanager
def server_with_old_cipher(directory: pathlib.Path) -> Iterator[str]:
    """The URL of a server that Go can talk to, and Quorate can't."""
    files = [f"-{kind}={directory}/dc1-server-consul-0{end}.pem" for kind, end in (("cert", ""), ("key", "-key"))]
    command = ["openssl", "s_server", "-accept=127.0.0.7:9443", *files, "-tls1_2", "-cipher=ECDHE-ECDSA-AES128-SHA", "-www"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            yield "https://127.0.0.7:9443/"
        finally:
            server.kill()


def the_plan_changes_nothing(cluster: Cluster) -> None:
    (cluster.machine.outside / "release/bin").mkdir(parents=True)
    shutil.copy(QUORATE_BIN, cluster.machine.outside / "release/bin/quorate")
    (cluster.machine.outside / "fatal").mkdir()
    (fatal := cluster.machine.outside / "fatal/systemctl").write_text(FATAL_SYSTEMCTL)
    fatal.chmod(0o755)
    before = cluster.machine.show("consul", "MainPID")
    printed = cluster.follow("Prepare")
    assert "ExecStart=/usr/local/bin/quorate agent $OPTIONS" in printed and "Would be lost: nothing" in printed, printed
    cluster.migrate("host -unit=missing", 1, "not-found")
    cluster.migrate(f"host -http-addr={SERVERS[0]}:8500", 1, 'leads to "s1"')
    same([cluster.machine.show("consul", name) for name in ("MainPID", "DropInPaths")], [before, ""])


def the_plan_foresees_failures(cluster: Cluster) -> None:
    machine, later = cluster.machine, "/etc/systemd/system/consul.service.d/ui.conf"
    machine.put(later, "[Service]\nExecStart=\nExecStart=/usr/bin/consul agent $OPTIONS -ui\n")
    machine.must("systemctl", "daemon-reload")
    os.setxattr(machine.outside / "consul", "security.capability", MAY_BIND_LOW_PORTS)
    with server_with_old_cipher(machine.outside) as url:
        put(HOST, "agent/check/register", {"Name": "cbc", "HTTP": url, "TLSSkipVerify": True, "Interval": "1s"})
        cluster.wait_for("health/node/host?filter=CheckID==cbc", lambda found: found and found[0]["Status"] == "passing")
        foreseen = ["ui.conf would override", "with setcap", 'fail with Quorate: "cbc"', "going back ends the sessions"]
        cluster.migrate("host", 2, *foreseen)
    put(HOST, "agent/check/deregister/cbc")
    os.removexattr(machine.outside / "consul", "security.capability")
    machine.must("bash", "-ec", f"rm {later}; systemctl daemon-reload")
    blind = create_token("blind", 'agent "host" { policy = "write" }' + READS_CATALOG)
    cluster.migrate(f"host -token={blind}", 1, "session/node/host: your token may not read all of it")


def a_failed_move_is_undone(cluster: Cluster) -> None:
    # Consul starts that check as critical, also when it only comes back.
    filed = cluster.locks.pop("filed")
    hidden = "/etc/systemd/system/consul.service.d/hidden.conf"
    # If systemd restarted the agent, it would restart the holder too. Without a pause, no command could be quicker.
    cluster.machine.put(hidden, "[Service]\nInaccessiblePaths=/usr/local/bin/quorate\nRestartSec=0\n")
    cluster.move(lambda: cluster.migrate("host", 1, "the new agent has exited", "runs Consul again"), "consul")
    cluster.machine.must("bash", "-ec", f"rm {hidden}; systemctl daemon-reload")
    same(cluster.machine.show("consul", "DropInPaths"), "")
    put(HOST, f"session/destroy/{filed}")
    cluster.locks["filed/again"] = cluster.lock("filed", "filed/again")
    cluster.files = cluster.consuls_files()


def the_host_moves_with_its_locks(cluster: Cluster) -> None:
    cluster.move(lambda: cluster.follow("Switch"), "quorate")
    before = cluster.machine.show("consul", "MainPID")
    assert "already runs Quorate" in cluster.follow("Switch")
    same(cluster.machine.show("consul", "MainPID"), before)


def tokens_keep_their_permissions(cluster: Cluster) -> None:
    same([request(HOST, "PUT", f"kv/{key}", 1, cluster.token)[0] for key in ("app/a", "other")], [200, 403])
    same([request(HOST, "GET", "agent/self", token=token)[0] for token in (cluster.token, "", "unknown")], [200, 403, 403])


def dns_follows_a_check(cluster: Cluster) -> None:
    same(addresses("retired"), [HOST])
    put(HOST, "agent/check/fail/service:retired", token=cluster.token)
    wait_until(lambda: not addresses("retired"), SECONDS_MAX, "DNS had dropped the failing instance")


def dns_does_not_ask_the_servers_each_time(cluster: Cluster) -> None:
    before = metric("consul_rpc_query")
    same([addresses("web") for _ in range(CROWD)], [[HOST]] * CROWD)
    asked = metric("consul_rpc_query") - before
    assert 0 < asked < CROWD / 2, asked


def identical_waits_are_shared(cluster: Cluster) -> None:
    put(HOST, "kv/app/shared")
    path = f"kv/app/shared?index={get(HOST, 'kv/app/shared')[0]['ModifyIndex']}&wait=2s"
    before, parked = metric("consul_rpc_queries_blocking"), []
    with ThreadPoolExecutor(CROWD) as pool:
        waits = [pool.submit(get, HOST, path) for _ in range(CROWD)]
        while wait(waits, timeout=0.2).not_done:
            parked.append(metric("consul_rpc_queries_blocking") - before)
    assert all(each.result() for each in waits) and max(parked) < CROWD / 2, parked


def what_needs_quorates_servers_says_so(cluster: Cluster) -> None:
    status, text = request(HOST, "POST", "operator/raft/transfer-leader")
    assert status == 500 and "needs Quorate's servers" in text, (status, text)


def a_watch_runs_its_handler(cluster: Cluster) -> None:
    put(SERVERS[0], "kv/app/watched?flags=424242")
    wait_until(lambda: "424242" in cluster.machine.run("cat", "/tmp/watched").stdout, SECONDS_MAX, "the handler had run")
    same(re.findall("a watch query failed.*No cluster leader", (cluster.machine.outside / "host.log").read_text()), [])


def https_has_a_certificate_of_consuls_ca(cluster: Cluster) -> None:
    context = ssl.create_default_context(cadata=cluster.wait_for("connect/ca/roots")["Roots"][0]["RootCert"])
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    with opener.open(f"https://{HOST}:8501/v1/status/peers", timeout=SECONDS_MAX) as answer:
        same(sorted(json.load(answer)), [f"{server}:8300" for server in SERVERS])


def changes_leave_consuls_files_alone(cluster: Cluster) -> None:
    cluster.register("added")
    cluster.locks["added"] = cluster.lock("added")
    put(HOST, "agent/service/deregister/retired", token=cluster.token)
    put(HOST, "agent/token/default", {"Token": create_token("newer", READS_CATALOG)})
    rotate_key(SECOND_KEY, THIRD_KEY)
    same(cluster.consuls_files(), cluster.files)


def the_way_back_names_checks_of_sidecars(cluster: Cluster) -> None:
    put(HOST, "agent/service/register", {"Name": "meshed", "Port": 80, "Connect": {"SidecarService": {}}}, cluster.token)
    alias = "service:meshed-sidecar-proxy:2"
    cluster.wait_for("health/state/passing", lambda checks: alias in [check["CheckID"] for check in checks])
    put(HOST, "session/create", {"Checks": [alias]}, cluster.token)
    cluster.migrate("host-back -dry-run", 2, f'may start as critical: ["{alias}"] (-accept-loss=sessions)')
    put(HOST, "agent/service/deregister/meshed", token=cluster.token)
    cluster.wait_for("catalog/service/meshed-sidecar-proxy", lambda instances: not instances)


def the_host_goes_back_with_those_changes(cluster: Cluster) -> None:
    cluster.migrate("host-back", 2, '["service:filed"] (-accept-loss=sessions)', "changed nothing")
    add_status = """sed -i 's/"interval": "3s"/&, "status": "passing"/' /etc/consul.d/consul.json"""
    cluster.machine.must("bash", "-ec", add_status)
    cluster.move(lambda: cluster.follow("Undo"), "consul")
    same(sorted(get(HOST, "agent/services")), ["added", "filed", "probed", "web"])
    # The TTL check that stood in still takes reports, which shows that Consul has not reloaded. A reload during a sync
    # deregisters all services. The TCP check runs again.
    put(HOST, "agent/check/update/service:probed", {"Status": "passing", "Output": "not from TCP"})
    probed = lambda: get(HOST, "agent/checks")["service:probed"]
    wait_until(lambda: probed()["Output"].startswith("TCP connect"), SECONDS_MAX, "the check had run")
    same(get(HOST, "acl/token/self", token="")["Policies"][0]["Name"], "newer")
    same(addresses("added"), [HOST])


def checks_without_a_result_keep_their_locks(cluster: Cluster) -> None:
    """As right after a takeover, the agent has not read the catalog: here because its token is unknown."""
    token = json.loads(cluster.machine.must("cat", "/etc/consul.d/consul.json"))["acl"]["tokens"]["agent"]
    blind = create_token("blind-to-nodes", MIGRATES_WITHOUT_NODES)
    checks = {"rare": {"TCP": cluster.checked, "Interval": "100000h"}, "silent": {"TTL": "1h"}}
    for name, check in checks.items():
        put(HOST, "agent/service/register", {"Name": name, "Check": check | {"Status": "passing"}}, cluster.token)
        cluster.locks[name] = cluster.lock(name)

    def there_and_back() -> None:
        put(HOST, "agent/token/agent", {"Token": UNKNOWN_TOKEN})
        cluster.migrate("host", 0, "runs Quorate")
        same([get(HOST, "agent/checks")[f"service:{name}"]["Status"] for name in checks], ["critical", "critical"])
        cluster.migrate(f"host-back -token={blind}", 1, "health/node/host: your token may not read all of it")
        # Consul can't start without it. The running agent doesn't read this file.
        cluster.machine.must("sed", "-i", f"s/{UNKNOWN_TOKEN}/{token}/", "/opt/consul/adopted/acl-tokens.json")
        cluster.migrate("host-back", 0, "runs Consul")

    cluster.move(there_and_back, "consul")
    for name in checks:
        del cluster.locks[name]
        put(HOST, f"agent/service/deregister/{name}", token=cluster.token)


def a_failed_move_revives_no_check(cluster: Cluster) -> None:
    """The move fails at its time-out, because a service has no file. A TTL expires meanwhile."""
    put(HOST, "agent/service/register", {"Name": "fileless"}, cluster.token)
    cluster.machine.must("bash", "-ec", "rm $(grep -l fileless /opt/consul/services/*)")
    put(HOST, "agent/check/register", {"Name": "dying", "TTL": "2s", "Status": "passing"})

    def fail() -> None:
        cluster.migrate("host -timeout=8s", 1, "were their files removed?", "runs Consul again")
        same(get(HOST, "agent/checks")["dying"]["Status"], "critical")

    cluster.move(fail, "consul")
    put(HOST, "agent/check/deregister/dying")


def killed_runs_are_completed(cluster: Cluster) -> None:
    cluster.register("latest")
    cluster.locks["latest"] = cluster.lock("latest")

    def twice(command: str, last_step: str) -> None:
        cluster.migrate(command, 128 + signal.SIGKILL, last_step=last_step)
        cluster.migrate(command, 0, "An earlier run was killed")

    for command, last_step, program in [
        ("host", "stop", "quorate"),
        ("host-back", "start", "consul"),
        ("host", "daemon-reload", "quorate"),
        ("host-back", "stop", "consul"),
        ("host", "start", "quorate"),
    ]:
        cluster.move(functools.partial(twice, command, last_step), program)
    same(sorted(get(HOST, "agent/services")), ["added", "filed", "latest", "probed", "web"])


def a_server_gets_the_settings_of_consuls(cluster: Cluster) -> None:
    """In a datacenter of its own, where only a flag turns Connect on, and the gossip key was rotated."""
    old, new, machine = "127.0.0.8", "127.0.0.9", cluster.machine
    flags = [f"-bind={old}", f"-client={old}", "-node=old", "-datacenter=dc2", "-data-dir=/opt/old", f"-encrypt={FIRST_KEY}"]
    flags += ["-hcl=acl { enable_token_persistence = true }", '-hcl=addresses { dns = "127.0.0.10" }']
    machine.put("/opt/old/acl-tokens.json", json.dumps({"replication": MANAGER}))
    flags += ["-hcl=connect { enabled = true }", '-hcl=session_ttl_min = "3s"']
    machine.must("systemd-run", "--unit=old", "/usr/bin/consul", "agent", "-server", "-bootstrap", *flags)
    wait_until(lambda: get(old, "health/node/old"), SECONDS_MAX, "the old server had a leader")
    rotate_key(FIRST_KEY, SECOND_KEY, old)
    config = machine.must("quorate", "migrate", "server-config", "-unit=old", f"-http-addr={old}:8500", "-servers=1")
    same(json.loads(config)["acl"]["tokens"], {"replication": MANAGER})
    same(json.loads(config)["addresses"], {"dns": "127.0.0.10"})
    machine.put("/etc/new.json", config)
    own = [f"-bind={new}", f"-client={new}", "-dns-port=8601"]
    machine.must("systemd-run", "--unit=new", "quorate", "agent", "-config-file=/etc/new.json", *own)
    wait_until(lambda: len((get(new, "operator/migration") or {}).get("Members", [])) == 2, SECONDS_MAX, "it had joined")
    cluster.migrate(f"check -http-addr={new}:8500 -settings-addr={old}:8500", 2, "Would be lost: nothing")
    machine.must("systemctl", "kill", "--signal=KILL", "old", "new")


def the_agent_outlasts_consuls_leader(cluster: Cluster) -> None:
    put(HOST, "kv/app/awaited?flags=1")
    index = get(HOST, "kv/app/awaited")[0]["ModifyIndex"]
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(request, HOST, "GET", f"kv/app/awaited?index={index}&stale")
        leader = get(HOST, "status/leader")
        cluster.servers.pop(leader.partition(":")[0]).kill()
        same(addresses("web"), [HOST])
        for server in cluster.servers:
            has_elected = lambda server=server: get(server, "status/leader") not in (None, "", leader)
            wait_until(has_elected, SECONDS_MAX, "there was a new leader")
        put(HOST, "kv/app/awaited?flags=2")
        assert '"Flags":2' in waiting.result()[1], waiting.result()
    same(cluster.identity(), cluster.before)


def consul_returns_if_quorate_is_down(cluster: Cluster) -> None:
    """With a unit that kills nothing, and that deletes Consul's list of members at each start."""
    machine, odd = cluster.machine, "/etc/systemd/system/consul.service.d/odd.conf"
    lines = "[Service]\nKillMode=none\nExecStartPre=/bin/rm -f /opt/consul/serf/local.snapshot\n"
    machine.must("systemctl", "stop", "consul")
    machine.put(odd, lines)
    services = ["added", "filed", "latest", "probed", "web"]
    cluster.migrate("host-back", 0, "runs Consul again")
    same(sorted(get(HOST, "agent/services")), services)
    put(HOST, "agent/service/deregister/latest")
    services.remove("latest")

    machine.put(odd, lines + "InaccessiblePaths=/usr/local/bin/quorate\n")
    cluster.migrate("host", 128 + signal.SIGKILL, last_step="stop")
    cluster.migrate("host", 1, "runs Consul again")
    machine.put(odd, lines)
    cluster.migrate("host", 0, "runs Quorate")
    same(sorted(get(HOST, "agent/services")), services)


def a_host_that_was_off_during_the_switch_moves(cluster: Cluster) -> None:
    """Its agent of Consul then has no servers. If it runs, it can't check a token. If it starts, it gets no certificate."""
    machine, consul, new = cluster.machine, next(iter(cluster.servers)), "127.0.0.11"
    cluster.migrate("host-back", 0, "runs Consul")
    machine.must("systemctl", "kill", "--signal=STOP", "consul")
    machine.put("/etc/consul.d/new.json", json.dumps({"retry_join": [new]}))
    (key,) = json.loads((machine.outside / f"s{SERVERS.index(consul) + 1}/serf/local.keyring").read_text())
    settings = secured.SERVER | {"encrypt": key, "bootstrap": True, "bootstrap_expect": 1, "migrate_from_consul": True}
    (machine.outside / "successor.json").write_text(json.dumps(settings))
    flags = ["-config-file=successor.json", "-node=q1", "-data-dir=q1", f"-bind={new}", f"-client={new}"]
    with (machine.outside / "q1.log").open("w") as log:
        server = subprocess.Popen([*DIE_WITH_PARENT, QUORATE_BIN, "agent", *flags], cwd=machine.outside, stdout=log, stderr=log)

    def migrate(*words: str) -> subprocess.CompletedProcess:
        command = [QUORATE_BIN, "migrate", *words, f"-http-addr={new}:8500", f"-token={MANAGER}"]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def is_ready() -> bool:
        request(consul, "PUT", "agent/force-leave/host")
        return migrate("rehearse", f"-compare-addr={consul}:8500").returncode == 0 and "In the way: nothing" in migrate("check").stdout

    try:
        wait_until(is_ready, SECONDS_MAX, "nothing was in the way", 0.5)
    finally:
        print(migrate("check").stdout)
    kills = " ".join(f"{address}) kill -9 {process.pid};;" for address, process in cluster.servers.items())
    accepted = re.findall(r"-accept-loss=[\w.-]+", migrate("check").stdout)
    switched = migrate("switch", f"-stop-command=case $MIGRATE_HOST in {kills} esac", *accepted)
    assert switched.returncode == 0, switched
    machine.must("systemctl", "kill", "--signal=CONT", "consul")
    wait_until(lambda: "Run `quorate migrate host` there" in migrate("status").stderr, SECONDS_MAX, "it was stranded", 0.2)
    wait_until(lambda: "No known Consul servers" in request(HOST, "GET", "status/leader")[1], SECONDS_MAX, "it knew that", 0.2)
    cluster.migrate("host", 0, "Consul's agent has no servers", "runs Quorate")
    same(get(HOST, "status/leader"), f"{new}:8300")

    machine.must("systemctl", "stop", "consul")
    machine.must("quorate", "operator", "hand-back", "-force", "-data-dir=/opt/consul")
    machine.must("bash", "-ec", "rm /etc/systemd/system/consul.service.d/quorate.conf; systemctl daemon-reload")
    machine.must("systemctl", "start", "--no-block", "consul")
    wait_until(lambda: machine.show("consul", "MainPID") != "0", SECONDS_MAX, "Consul was starting", 0.2)
    cluster.migrate("host", 0, "Consul's agent has no servers", "runs Quorate")
    wait_until(lambda: get(new, "catalog/service/web"), SECONDS_MAX, "its services were back")
    server.kill()


STEPS = [
    the_plan_changes_nothing,
    the_plan_foresees_failures,
    a_failed_move_is_undone,
    the_host_moves_with_its_locks,
    tokens_keep_their_permissions,
    dns_follows_a_check,
    dns_does_not_ask_the_servers_each_time,
    identical_waits_are_shared,
    what_needs_quorates_servers_says_so,
    a_watch_runs_its_handler,
    https_has_a_certificate_of_consuls_ca,
    changes_leave_consuls_files_alone,
    the_way_back_names_checks_of_sidecars,
    the_host_goes_back_with_those_changes,
    checks_without_a_result_keep_their_locks,
    a_failed_move_revives_no_check,
    killed_runs_are_completed,
    a_server_gets_the_settings_of_consuls,
    the_agent_outlasts_consuls_leader,
    consul_returns_if_quorate_is_down,
    *([a_host_that_was_off_during_the_switch_moves] if os.environ.get("LONG") else []),
]


def main() -> int:
    machine, code = Machine(int(sys.argv[1]), pathlib.Path(sys.argv[2])), 1
    try:
        code = run_all(STEPS, Cluster(machine))
    finally:
        for log in sorted(machine.outside.glob("*.log")) if code else []:
            print(f"--- {log.name}", *log.read_text().splitlines()[-LOG_LINES_SHOWN:], sep="\n")
    return code


if __name__ == "__main__":
    sys.exit(main())
