"""One host of a secured Consul cluster moves to Quorate, back and forth again, while its programs hold locks.

It runs the commands of docs/operating/from-consul.md as they stand there. This is a story for ../systemd/run.
"""

import json
import pathlib
import re
import shutil
import ssl
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor, wait

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

import secured
from lib import dns
from lib.agents import DNS_PORT, wait_until
from lib.checks import SECONDS_MAX, run_all, same
from secured import FIRST_KEY, HOST, MANAGER, READS_CATALOG, SERVERS, create_token, get, metric, put, request
from server import LOG_LINES_SHOWN, QUORATE_BIN
from systemd.machine import Machine

OPERATING = HERE.parents[2] / "docs/operating"
SECOND_KEY, THIRD_KEY = "ZGlmZmVyZW50aWFsLWdvc3NpcC1rZXktbnVtYmVyLTI=", "ZGlmZmVyZW50aWFsLWdvc3NpcC1rZXktbnVtYmVyLTM="
APPLICATION = """
service_prefix "" { policy = "write" }
agent "host" { policy = "read" }
session "host" { policy = "write" }
key_prefix "app/" { policy = "write" }
"""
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
WATCH = {"type": "key", "key": "app/watched", "args": ["sh", "-c", "cat >>/tmp/watched"]}


class Cluster:
    """The servers and the host, with all that must survive a move."""

    def __init__(self, machine: Machine) -> None:
        self.machine, self.servers = machine, secured.start_servers(machine.outside)
        self.token = create_token("application", APPLICATION)
        in_file = {"name": "filed", "port": 80, "token": self.token, "check": {"tcp": f"{HOST}:8500", "interval": "3s"}}
        secured.start_client_agent(machine, {"service": in_file, "watches": [WATCH | {"token": self.token}]})
        # From here on, neither the gossip key nor the token for DNS is in the configuration.
        rotate_key(FIRST_KEY, SECOND_KEY)
        put(HOST, "agent/token/default", {"Token": create_token("dns", READS_CATALOG)})
        self.register("web")
        self.register("retired")
        self.locks = {name: self.lock(name) for name in ("web", "filed")}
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
        return self.machine.must("env", "-C", "/shared/checkout", f"CONSUL_HTTP_TOKEN={MANAGER}", "bash", "-ec", commands)

    def wait_for(self, path: str, accepts=bool):
        """Asks a server until its answer is acceptable."""

        def accepted() -> list:
            body = get(next(iter(self.servers)), path)
            return [body] if body is not None and accepts(body) else []

        return wait_until(accepted, SECONDS_MAX, f"{path} had the expected answer")[0]

    def register(self, name: str) -> None:
        put(HOST, "agent/service/register", {"Name": name, "Port": 80, "Check": {"TTL": "1h"}}, self.token)
        put(HOST, f"agent/check/pass/service:{name}", token=self.token)
        self.wait_for(f"health/service/{name}?passing")

    def lock(self, service: str) -> str:
        """Takes a lock that ends if the node or this service fails, and returns its session."""
        self.wait_for(f"health/service/{service}?passing")
        session = put(HOST, "session/create", {"Checks": ["serfHealth", f"service:{service}"]}, self.token)["ID"]
        same(put(HOST, f"kv/app/{service}?acquire={session}", token=self.token), True)
        return session

    def identity(self) -> dict:
        """What would change if the node had failed or left, a service had been removed, or the holder had ended."""
        return {
            "node id": get(HOST, "agent/self")["Config"]["NodeID"],
            "health": self.wait_for("health/node/host?filter=CheckID==serfHealth")[0]["ModifyIndex"],
            "services": [self.wait_for(f"catalog/service/{name}")[0]["CreateIndex"] for name in ("web", "filed")],
            "holder": self.machine.show("holder", "MainPID"),
        }

    def move(self, heading: str, program: str) -> None:
        """Follows a section, waits for the new agent's first full sync, and checks that nothing was lost."""
        # Only a full sync removes a service that the agent doesn't know.
        stray = {"Node": "host", "SkipNodeUpdate": True, "Service": {"Service": "stray"}}
        put(next(iter(self.servers)), "catalog/register", stray)
        self.follow(heading)
        self.wait_for("agent/members", lambda members: program_of(members) == program)
        self.wait_for("catalog/service/stray", lambda instances: not instances)
        same(self.identity(), self.before)
        for key, session in self.locks.items():
            same((key, get(HOST, f"kv/app/{key}", self.token)[0].get("Session")), (key, session))
            same(put(HOST, f"session/renew/{session}", token=self.token)[0]["ID"], session)

    def consuls_files(self) -> str:
        names = "node-id acl-tokens.json services checks serf/local.keyring"
        return self.machine.must("bash", "-ec", f"cd /opt/consul; find {names} -type f -exec sha256sum {{}} + | sort")


def program_of(members: list[dict]) -> str:
    (host,) = (member for member in members if member["Name"] == "host")
    return "quorate" if "quorate_agent" in host["Tags"] else "consul"


def rotate_key(old: str, new: str) -> None:
    for method, key in (("POST", new), ("PUT", new), ("DELETE", old)):
        same(request(HOST, method, "operator/keyring", {"Key": key}), (200, ""))


def addresses(service: str) -> list[str]:
    return [record.data for record in dns.read(dns.ask_udp(DNS_PORT, dns.question(f"{service}.service.consul", "A"))).answer]


def the_host_moves_with_its_locks(cluster: Cluster) -> None:
    checkout = cluster.machine.outside / "checkout"
    shutil.copytree(OPERATING, checkout / "docs/operating")
    (checkout / "target/release").mkdir(parents=True)
    shutil.copy(QUORATE_BIN, checkout / "target/release/quorate")
    cluster.follow("Prepare")
    cluster.move("Switch", "quorate")
    printed = cluster.follow("Verify")
    assert "server_kind = consul" in printed and "quorate_agent=" in printed, printed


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


def the_host_goes_back_with_those_changes(cluster: Cluster) -> None:
    # Consul starts a TCP check as critical, as the page says.
    del cluster.locks["filed"]
    cluster.move("Undo", "consul")
    same(sorted(get(HOST, "agent/services")), ["added", "filed", "web"])
    same(get(HOST, "acl/token/self", token="")["Policies"][0]["Name"], "newer")
    same(addresses("added"), [HOST])


def the_host_moves_again(cluster: Cluster) -> None:
    cluster.register("latest")
    cluster.locks["latest"] = cluster.lock("latest")
    cluster.move("Switch", "quorate")
    same(sorted(get(HOST, "agent/services")), ["added", "filed", "latest", "web"])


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


STEPS = [
    the_host_moves_with_its_locks,
    tokens_keep_their_permissions,
    dns_follows_a_check,
    dns_does_not_ask_the_servers_each_time,
    identical_waits_are_shared,
    what_needs_quorates_servers_says_so,
    a_watch_runs_its_handler,
    https_has_a_certificate_of_consuls_ca,
    changes_leave_consuls_files_alone,
    the_host_goes_back_with_those_changes,
    the_host_moves_again,
    the_agent_outlasts_consuls_leader,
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
