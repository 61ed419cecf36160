"""Faults of client agents, which the doctor has to find from a different agent."""

import contextlib
import json
import os
import random
import time

from lib import dns
from lib.agents import wait_until
from lib.checks import same
from machines import POLL_SECONDS, SECONDS_MAX, TOKEN, Machine, Site

DNS_PORT = 8600
SERVER_PORT = 8300
HUNG_SYNC_MS = 20_000
READS_ALL = 'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }'
ROUNDS = 40 if os.environ.get("LONG") else 3


class Fleet:
    """A server and three client agents, each with an instance of `web`. It knows what the right answers are."""

    def __init__(self, site: Site):
        self.server = site.server("s1", 1)
        self.clients = [site.add(name, **site.lab.secured()) for name in ("c1", "c2", "c3")]
        self.machines = site.machines
        # The port of each instance that is healthy.
        self.healthy: dict[Machine, int] = {}
        self._ports = iter(range(1_000, 65_000))
        for machine in self.machines:
            machine.start()
        self.server.back_up()
        for client in self.clients:
            client.await_writes()

    def call(self, machine: Machine, method: str, path: str, body=None, token: str = TOKEN):
        status, answer = machine.request(method, f"/v1/{path}?token={token}", body)
        assert status == 200, (path, status, answer)
        return json.loads(answer or "null")

    def new_token(self, rules: str) -> dict:
        policy = self.call(self.server, "PUT", "acl/policy", {"Name": f"p{next(self._ports)}", "Rules": rules})
        return self.call(self.server, "PUT", "acl/token", {"Policies": [{"ID": policy["ID"]}]})

    def delete(self, token: dict) -> None:
        self.call(self.server, "DELETE", f"acl/token/{token['AccessorID']}")

    def set_token(self, machine: Machine, kind: str, secret: str) -> None:
        self.call(machine, "PUT", f"agent/token/{kind}", {"Token": secret})

    def register(self, client: Machine, status: str = "passing", token: str = TOKEN) -> None:
        """Moves the client's instance to a new port."""
        port = next(self._ports)
        self.call(client, "PUT", "agent/service/register", {"Name": "web", "Port": port, "Check": {"TTL": "1h"}}, token)
        self.healthy[client] = port
        self.report(client, status, token)

    def report(self, client: Machine, status: str, token: str = TOKEN) -> None:
        self.call(client, "PUT", "agent/check/update/service:web", {"Status": status}, token)
        if status == "critical":
            self.healthy.pop(client, None)

    def serve(self) -> None:
        """Gives every agent what it needs, and waits for the right answers."""
        for machine in self.machines:
            self.set_token(machine, "agent", TOKEN)
            self.set_token(machine, "dns", TOKEN)
        for client in self.clients:
            self.register(client)
        wait_until(lambda: not self.wrong_answers(), 2 * SECONDS_MAX, "all answers were right", POLL_SECONDS)

    def wrong_answers(self) -> set[str]:
        """Who gives a wrong answer or none, and how."""
        right = sorted(self.healthy.values())
        answers = {f"DNS of {it.name}": ports_in_dns(it) for it in self.machines}
        answers |= {f"API of {it.name}": ports_in_api(it) for it in self.machines}
        return {who for who, ports in answers.items() if ports != right}


def ports_in_dns(machine: Machine) -> list[int] | None:
    with contextlib.suppress(dns.DnsError):
        message = dns.read(dns.ask_udp(DNS_PORT, dns.question("web.service.consul", "SRV"), 1, machine.address))
        if message.rcode != "SERVFAIL":
            return sorted(int(record.data.split()[2]) for record in message.answer)
    return None


def ports_in_api(machine: Machine) -> list[int] | None:
    instances = machine.get(f"/v1/health/service/web?passing&token={TOKEN}", timeout=1)
    return None if instances is None else sorted(it["Service"]["Port"] for it in instances)


# Each fault changes something while it lasts, so that a copy that is stuck shows. `Fleet.serve` repairs the rest.


@contextlib.contextmanager
def without_dns_token(fleet: Fleet, client: Machine):
    fleet.set_token(client, "dns", "")
    yield


@contextlib.contextmanager
def with_dns_token_for_its_own_node(fleet: Fleet, client: Machine):
    token = fleet.new_token(f'service_prefix "" {{ policy = "read" }} node "{client.name}" {{ policy = "read" }}')
    fleet.set_token(client, "dns", token["SecretID"])
    yield


@contextlib.contextmanager
def with_deleted_dns_token(fleet: Fleet, client: Machine):
    token = fleet.new_token(READS_ALL)
    fleet.delete(token)
    fleet.set_token(client, "dns", token["SecretID"])
    yield


@contextlib.contextmanager
def with_deleted_tokens_for_writes(fleet: Fleet, client: Machine):
    token = fleet.new_token('service "web" { policy = "write" }')
    fleet.register(client, token=token["SecretID"])
    fleet.delete(token)
    fleet.set_token(client, "agent", token["SecretID"])
    fleet.report(client, "critical")
    yield


@contextlib.contextmanager
def with_an_instance_that_it_does_not_know(fleet: Fleet, client: Machine):
    ghost = {"ID": "ghost", "Service": "web", "Port": 1}
    fleet.call(fleet.server, "PUT", "catalog/register", {"Node": client.name, "SkipNodeUpdate": True, "Service": ghost})
    yield
    fleet.call(fleet.server, "PUT", "catalog/deregister", {"Node": client.name, "ServiceID": "ghost"})


@contextlib.contextmanager
def cut_off_from_the_server_port(fleet: Fleet, client: Machine):
    with client.blocked(fleet.server, "tcp", SERVER_PORT):
        fleet.report(client, "critical")
        yield


@contextlib.contextmanager
def frozen(_: Fleet, client: Machine):
    client.freeze()
    yield
    client.thaw()


@contextlib.contextmanager
def killed(_: Fleet, client: Machine):
    client.kill()
    yield
    client.start()
    client.await_writes()


@contextlib.contextmanager
def with_a_failed_instance(fleet: Fleet, client: Machine):
    """This is no fault of the fleet."""
    fleet.register(client, "critical")
    yield


FAULTS = [
    without_dns_token,
    with_dns_token_for_its_own_node,
    with_deleted_dns_token,
    with_deleted_tokens_for_writes,
    with_an_instance_that_it_does_not_know,
    cut_off_from_the_server_port,
    frozen,
    killed,
    with_a_failed_instance,
]


def problems_from_now_on(examiner: Machine) -> list[str]:
    """The codes of a diagnosis that began after this call. The first may be shared, and the second may share its survey."""
    seen = set()
    while len(seen) < 3:
        diagnosis = examiner.diagnosis()
        seen.add(diagnosis["ExaminedAt"])
        time.sleep(POLL_SECONDS)
    return [finding["Code"] for finding in diagnosis["Findings"] if finding["Severity"] != "note"]


def the_doctor_is_not_silent_while_a_client_gets_a_wrong_answer(site: Site) -> None:
    seed = int(os.environ.get("SEED") or random.randrange(1 << 32))
    chance = random.Random(seed)
    fleet = Fleet(site)
    for _ in range(ROUNDS):
        fleet.serve()
        fleet.server.expect("single-server")
        victims = chance.sample(fleet.clients, chance.choice([1, 1, 2]))
        faults = [(chance.choice(FAULTS), victim) for victim in victims]
        examiner = chance.choice([it for it in fleet.machines if it not in victims])
        story = f"SEED={seed}: {[(fault.__name__, victim.name) for fault, victim in faults]}, asking {examiner.name}"
        with contextlib.ExitStack() as stack:
            for fault, victim in faults:
                stack.enter_context(fault(fleet, victim))
            before = fleet.wrong_answers()
            codes = problems_from_now_on(examiner)
            lasting = before & fleet.wrong_answers()
            assert codes or not lasting, f"{story}: the doctor is silent about the {sorted(lasting)}"
    fleet.serve()
    fleet.server.expect("single-server")


def tokens_for_dns_are_judged_by_what_they_hide(site: Site) -> None:
    fleet = Fleet(site)
    examiner, client, _ = fleet.clients
    same(examiner.expect("single-server")["OtherAgents"], 2)
    fleet.register(client)
    finding, _ = examiner.expect("dns-hides-services", "single-server", saying=("s1, c1, c2 and c3",))["Findings"]
    same(ports_in_dns(client), [])
    reader = fleet.new_token('operator = "read"')["SecretID"]
    assert "DNS on s1 and 3 client agents leaves out" in examiner.run("doctor", reader).stdout
    create = finding["Remedy"].split("`")[1].removeprefix("quorate ")
    secret = json.loads(examiner.succeed(f"{create} -format=json"))["SecretID"]
    for machine in fleet.machines:
        machine.succeed(f"acl set-agent-token dns {secret}")
    # It is narrow, but hides nothing.
    narrow = fleet.new_token('service "web" { policy = "read" } node "c2" { policy = "read" }')
    fleet.set_token(client, "dns", narrow["SecretID"])
    examiner.expect("single-server")
    same(fleet.wrong_answers(), set())
    fleet.delete(narrow)
    examiner.expect("dns-token-refused", "single-server", saying=("DNS fails on c2,",))


def agents_that_cannot_sync_are_named(site: Site) -> None:
    fleet = Fleet(site)
    examiner, client, other = fleet.clients
    fleet.serve()
    with with_deleted_tokens_for_writes(fleet, client), with_an_instance_that_it_does_not_know(fleet, other):
        examiner.expect("sync-failing", "catalog-differs", "single-server", saying=("checks of c2: ACL", "address for c3."))
    fleet.serve()
    with cut_off_from_the_server_port(fleet, client), killed(fleet, other):
        examiner.expect("agent-unreachable", "agent-cut-off", "single-server", saying=("with c3.", "from c2 don't reach"))


def names_that_fail_in_dns_and_a_hung_disk_are_reported(site: Site) -> None:
    fleet = Fleet(site)
    examiner, client, _ = fleet.clients
    fleet.serve()
    token = fleet.new_token(READS_ALL)
    query = {"Name": "pool", "Token": token["SecretID"], "Service": {"Service": "web"}}
    query = fleet.call(fleet.server, "POST", "query", query)
    examiner.expect("single-server")
    fleet.delete(token)
    fleet.call(client, "PUT", "agent/service/register", {"Name": "api.v2"})
    examiner.expect("query-token-refused", "name-not-in-dns", "single-server", saying=("services of c2,",))
    fleet.call(fleet.server, "DELETE", f"query/{query['ID']}")
    client.delay_syncs(HUNG_SYNC_MS)
    with contextlib.suppress(TimeoutError):
        client.request("PUT", f"/v1/agent/service/deregister/api.v2?token={TOKEN}", timeout=1)
    examiner.expect("agent-stalled", "single-server", saying=("The disk of c2 hangs",))
    client.delay_syncs(0)
    examiner.expect("single-server")


def settings_and_certificate_files_of_other_agents_are_examined(site: Site) -> None:
    server = site.server("s1", 1)
    certificate = site.lab.issue(site.directory, days=365)
    secured = site.lab.secured(certificate)
    client = site.add("c1", **secured | {"tls": secured["tls"] | {"https": certificate}}, ports={"https": 8501})
    server.start()
    client.start()
    client.back_up()
    server.expect("single-server")
    site.lab.issue(site.directory, days=365)
    texts = ("The https certificate files of c1 have changed", "The internal_rpc certificate files of c1 have changed")
    server.expect("certificate-not-loaded", "certificate-not-loaded", "single-server", saying=texts)
    client.succeed("reload")
    server.expect("single-server")
    os.remove(certificate["key_file"])
    server.expect("certificate-not-loaded", "certificate-not-loaded", "single-server", saying=("a restart would fail",))
    site.lab.issue(site.directory, days=365)
    client.set_clock(60)
    client.restart(enable_script_checks=True)
    server.expect("clock-offset", "remote-script-checks", "single-server", saying=("c1 is over a second ahead", "API of c1 accepts"))


STORIES = [
    the_doctor_is_not_silent_while_a_client_gets_a_wrong_answer,
    tokens_for_dns_are_judged_by_what_they_hide,
    agents_that_cannot_sync_are_named,
    names_that_fail_in_dns_and_a_hung_disk_are_reported,
    settings_and_certificate_files_of_other_agents_are_examined,
]
