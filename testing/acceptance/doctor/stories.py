"""Each story breaks something, expects exactly the findings that follow from that, and repairs it."""

import concurrent.futures
import contextlib
import os
import random
import re
import shutil
import subprocess
import time

import copies
import fleet
from commands import the_commands_in_remedies_work_as_typed
from invalid import restored_acl_entries_that_cannot_work_are_named
from lib import tools
from lib.agents import wait_until
from lib.checks import same
from machines import CAUSED, POLL_SECONDS, SECONDS_MAX, TOKEN, Machine, Site, quorate
from server import DIE_WITH_PARENT, QUORATE_BIN

HOUR = 3_600
DAY = 24 * HOUR
# Two looks take five seconds if servers are silent. Waiting for a leader, or for a request's timeout, would exceed this.
EXAMINATION_SECONDS_MAX = 10
READS_KEYS = 'key_prefix "app/" { policy = "read" }'
PREVIOUS_RELEASE = os.environ.get("QUORATE_BIN_424b236e")


def command_in(finding: dict, start: str) -> str:
    """A command that a remedy names, without `quorate`."""
    return re.search(rf"`quorate ({start}[^`]*)`", finding["Remedy"])[1]


def next_diagnosis(machine: Machine) -> dict:
    """One whose examination began after this call."""
    last = machine.diagnosis()["ExaminedAt"]

    def newer() -> dict | None:
        found = machine.diagnosis()
        return None if found["ExaminedAt"] == last else found

    return wait_until(newer, SECONDS_MAX, "there was a new diagnosis", POLL_SECONDS)


def secret_of_new_token(machine: Machine, policy: str, rules: str) -> str:
    machine.succeed(f"acl policy create -name={policy} -rules='{rules}'")
    return re.search(r"SecretID: +(\S+)", machine.succeed(f"acl token create -policy-name={policy}"))[1]


def only_saved_snapshots_count_and_wrong_clocks_are_named(site: Site) -> None:
    *servers, client = site.cluster()
    same(client.run("snapshot save missing/backup.snap").returncode, 1)
    same(client.request("GET", f"/v1/snapshot?token={TOKEN}")[0], 200)
    same(client.request("PUT", "/v1/operator/doctor/backup")[0], 403)
    finding, *others = next_diagnosis(client)["Findings"]
    same((finding["Code"], others), ("no-backup", []))
    client.expect_status("warning")
    client.succeed(command_in(finding, "snapshot save"))
    same(client.expect()["Examined"], ["c1", "s1", "s2", "s3"])
    same(client.succeed("doctor"), "Found no problems in dc1. Examined: c1, s1, s2, s3.\n")

    for server in servers:
        server.kill()
    for machine in site.machines:
        machine.set_clock(27 * HOUR)
    for server in servers:
        server.start()
    servers[0].expect("backup-old", saying=("27 hours ago",))
    client.await_writes()
    client.succeed("snapshot agent -stale -interval=0 -local-path=.")
    servers[2].set_clock(27 * HOUR + 30)
    client.set_clock(27 * HOUR - 20)
    client.expect("clock-offset", "clock-offset", saying=("s3 is 30 s ahead of", "c1 is 20 s behind"))
    servers[2].set_clock(27 * HOUR)
    servers[1].expect("clock-offset", saying=("c1 is over a second behind",))
    client.set_clock(27 * HOUR)
    servers[1].expect()


def callers_need_permission_and_share_an_examination(site: Site) -> None:
    server = site.server("s1", 2)
    server.start()
    # The servers decide, even for an agent that enforces nothing itself.
    client = site.add("c1", **site.lab.secured())
    client.start(acl={})
    for machine in (server, client):
        diagnosis = machine.expect("no-leader", saying=("has not formed yet",))
        same((diagnosis["Agent"], diagnosis["Examined"], diagnosis["Findings"][0]["Nodes"]), ("", [], []))
        same(machine.run("doctor", token="").returncode, 3)
    server.restart(bootstrap_expect=1)
    server.await_writes()
    reader = secret_of_new_token(server, "reader", 'operator = "read"')
    stranger = secret_of_new_token(server, "stranger", 'node_prefix "" { policy = "read" }')
    client.restart()
    client.expect("sync-failing", "no-backup", "single-server", saying=("of c1: ACLs deny",))
    client.restart(acl={"tokens": {"agent": "deleted"}})
    client.expect("sync-failing", "no-backup", "single-server", saying=("of c1: ACL not found",))
    client.reload(acl={"tokens": {"agent": TOKEN}})
    client.expect("no-backup", "single-server")
    for machine in (server, client):
        same(machine.run("doctor", reader).returncode, 2)
        for token in ("", stranger, "d0c70400-0000-4000-8000-00000000dead"):
            ended = machine.run("doctor", token)
            assert (ended.returncode, ended.stdout) == (1, "") and "403" in ended.stderr, ended
    started = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        times = {diagnosis["ExaminedAt"] for diagnosis in pool.map(lambda _: client.diagnosis(), range(40))}
    assert len(times) <= 2 + (time.monotonic() - started) // 3, times
    ignored = client.expect_status("passing", "-ignore=acls-off,disk-low -ignore=no-backup")
    same([it["Code"] for it in ignored["Findings"]], ["single-server"])
    same([it["Code"] for it in ignored["Ignored"]], ["no-backup"])
    same(client.run("doctor -ignore=no-such-code").returncode, 1)
    client.kill()
    same(client.run("doctor").returncode, 1)


def dead_and_frozen_servers_are_reported_without_a_leader(site: Site) -> None:
    *_, client = site.cluster()
    client.back_up()
    leader, dead, last = site.by_role()
    dead.kill()
    last.expect("no-failure-tolerance", "server-unreachable", saying=("Healthy voters: 2 of 3", f"Server {dead.name} "))
    leader.freeze()
    started = time.monotonic()
    client.expect("no-leader", "server-unreachable", "server-unreachable", saying=("c1 is the one that is cut off",))
    assert time.monotonic() - started < EXAMINATION_SECONDS_MAX + 3, "the last diagnosis is used for three seconds"
    client.expect_status("critical")
    record = (last.data / "last-backup").read_text()
    assert "not in touch with a leader" in last.warning_of("snapshot save -stale old.snap")
    assert "not in touch with a leader" in last.succeed("snapshot agent -stale -interval=0 -local-path=.")
    same((last.data / "last-backup").read_text(), record)
    last.kill()
    same(client.expect("no-server")["Agent"], "")
    leader.kill()
    # It has not seen a leader since its start, and still decides about the token.
    dead.start()
    client.expect("no-leader", "server-unreachable", "server-unreachable")
    same(client.run("doctor", token="").returncode, 1)
    leader.start()
    last.start()
    last.expect()


def ports_that_are_blocked_one_way_are_named(site: Site) -> None:
    *_, client = site.cluster()
    client.back_up()
    leader, one, other = site.by_role()
    ways = [(one, other, "tcp", 8300), (other, leader, "udp", 8301), (leader, one, "tcp", 8301), (one, client, "udp", 8301)]
    with contextlib.ExitStack() as stack:
        texts = []
        for source, target, protocol, port in ways:
            stack.enter_context(source.blocked(target, protocol, port))
            texts.append(f"{source.name} can't reach {target.name} at {target.address} on {protocol.upper()} port {port} (")
        texts.append(f"Writes may stop if {leader.name} fails")
        _, *findings = client.expect("no-failure-tolerance", *["port-blocked"] * 4, saying=tuple(texts))["Findings"]
        same(sorted(it["Nodes"] for it in findings), sorted([source.name, target.name] for source, target, *_ in ways))
        same([it["Message"].count(" port ") for it in findings], [1] * 4)
    with leader.blocked(one, "tcp", 8300):
        texts = [f"Server {one.name} does not hear from the leader", f"{leader.name} can't reach {one.name}"]
        other.expect("no-failure-tolerance", "server-unhealthy", "port-blocked", saying=tuple(texts))
    with client.blocked(other, "tcp", 8300):
        client.expect("port-blocked", "not-examined", saying=(f"c1 can't reach {other.name}", f"settings of {other.name}"))
    leader.expect()


def the_number_of_voters_is_judged(site: Site) -> None:
    first = site.server("s1", 2)
    # No token exists before there is a leader.
    first.start(acl={"enabled": False})
    first.expect("no-leader", "acls-off", saying=("has not formed yet",))
    site.server("s2", 2).start(acl={"enabled": False})
    first.back_up()
    first.expect("no-failure-tolerance", "acls-off", saying=("Healthy voters: 2 of 2",))
    for name in ("s3", "s4"):
        site.server(name, 0).start(acl={"enabled": False})
    first.expect("acls-off", "even-voters", saying=("4 voters",))
    site.machines[-1].succeed("leave")
    first.expect("acls-off")
    for server, zone in zip(site.machines, "aab", strict=False):
        server.reload(node_meta={"zone": zone})
    first.succeed("operator autopilot set-config -redundancy-zone-tag=zone -server-stabilization-time=1h")
    site.server("s5", 0).start(acl={"enabled": False})
    first.expect("no-zone-tolerance", "acls-off", "vote-pending", saying=("zone a fails", "given s5 a vote"))


def other_clusters_and_copies_are_named(site: Site) -> None:
    first, second = site.server("s1", 1), site.server("s2", 1, retry_join=[])
    for server in (first, second):
        server.start()
        server.back_up()
    second.restart(bootstrap_expect=3, retry_join=[first.address])
    second.expect("different-cluster", "servers-missing", saying=(f"s1 at {first.address}", "is 3, but"))
    first.expect("different-cluster", "single-server", saying=(f"s2 at {second.address}",))
    second.kill()
    copy = site.server("copy", 1, retry_join=[first.address])
    shutil.copytree(first.data, copy.data)
    copy.start()
    first.expect("duplicate-server", "single-server", saying=(f"copy at {copy.address}",))
    copy.kill()
    shutil.rmtree(second.data)
    second.start(bootstrap_expect=0)
    second.await_writes()
    wait_until(lambda: second.request("GET", "/v1/status/raft-health")[0] == 200, SECONDS_MAX, "s2 voted", POLL_SECONDS)
    # Open connections go on, so only the new ones of the doctor show this.
    second.reload(tls={})
    codes = ["no-failure-tolerance", "handshake-refused", "handshake-refused", "tls-unverified"]
    first.expect(*codes, saying=("s1 can reach s2", "set verify_outgoing on the calling node"))


def encryption_is_turned_on_in_the_order_of_the_remedies(site: Site) -> None:
    machines = [site.server(name, 3, encrypt="", tls={}) for name in ("s1", "s2", "s3")]
    machines.insert(0, site.add("c1", acl=site.lab.secured()["acl"]))
    for machine in site.machines:
        machine.start()
    machines[0].back_up()
    outgoing = site.lab.certificate | {"verify_outgoing": True, "verify_server_hostname": True}
    steps = [
        ({"encrypt": site.lab.gossip_key, "encrypt_verify_incoming": False, "encrypt_verify_outgoing": False}, site.lab.certificate),
        ({"encrypt_verify_outgoing": True}, outgoing),
        ({"encrypt_verify_incoming": True}, outgoing | {"verify_incoming": True}),
    ]
    # The agent that has just started has no earlier diagnosis, and tests new connections to the servers.
    examiner = machines[0]
    for number, (gossip, tls) in enumerate(steps, 1):
        for half in (machines[:2], machines[2:]):
            findings = examiner.expect("gossip-unencrypted", "tls-unverified")["Findings"]
            assert all(f"Next is step {number} on" in it["Remedy"] for it in findings), findings
            for machine in half:
                machine.stop()
                same([other.name for other in machines if other is not machine and not other.put("during")], [])
                machine.start(**gossip, tls={"internal_rpc": tls})
                machine.await_writes()
            examiner = half[-1]
    examiner.expect()


def a_disk_fills_up(site: Site) -> None:
    server = site.server("s1", 1)
    server.data.mkdir()
    tools.run("mount", "-t", "tmpfs", "-o", "size=12m,nr_inodes=10000", "small", server.data)
    server.start()
    server.back_up()
    server.expect("disk-low", "single-server", saying=("of 12 MiB free",))
    with contextlib.suppress(OSError), (server.data / "filler").open("wb", buffering=0) as filler:
        while True:
            filler.write(bytes(65_536))
    wait_until(lambda: not server.put("large", random.randbytes(400_000)), SECONDS_MAX, "a write was refused")
    server.expect("disk-full", "single-server")
    tools.run("mount", "-o", "remount,size=4g", server.data)
    server.expect("single-server")
    server.expect_status("passing")
    # A snapshot that found the disk full is still being retried. It would stop the server once its directory is gone.
    server.restart()
    server.await_writes()
    server.expect("single-server")
    inodes = os.statvfs(server.data)
    tools.run("mount", "-o", f"remount,nr_inodes={inodes.f_files - inodes.f_ffree}", server.data)
    shutil.rmtree(server.data / "raft")
    for number in range(os.statvfs(server.data).f_ffree):
        (server.data / f"filler{number}").touch()
    finding, *_ = server.expect("log-deleted", "disk-full", "single-server", saying=("no free inodes",))["Findings"]
    server.succeed(command_in(finding, "snapshot save"))
    server.kill()
    tools.run("umount", server.data)
    server.start()
    server.await_writes()
    # That wrote a key, and only an empty cluster takes a different one's snapshot.
    server.succeed("kv delete ready")
    server.succeed(command_in(finding, "snapshot restore"))
    assert server.get(f"/v1/kv/large?keys&token={TOKEN}")


def single_files_are_deleted(site: Site) -> None:
    server = site.server("s1", 1)
    server.start()
    server.back_up()
    (server.data / "node-id").unlink()
    finding, _ = server.expect("node-id-deleted", "single-server")["Findings"]
    (server.data / "node-id").write_text(re.search(r"Write (\S+) into", finding["Remedy"])[1])
    server.restart()
    server.await_writes()
    while len(logs := sorted(server.data.glob("raft/*.log"))) < 2:
        assert server.put("large", random.randbytes(400_000))
    server.expect("single-server")
    logs[0].unlink()
    server.expect("log-deleted", "single-server", saying=(logs[0].name,))


def a_disk_slows_down_and_hangs(site: Site) -> None:
    server = site.server("s1", 1)
    server.start()
    server.back_up()
    server.delay_syncs(120)
    assert all(server.put("slow") for _ in range(20))
    server.expect("disk-slow", "single-server")
    server.delay_syncs(0)
    assert all(server.put("quick") for _ in range(20))
    server.expect("single-server")
    server.delay_syncs(HOUR * 1_000)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(server.put, "stuck")
        server.expect("server-stalled", "single-server", saying=("does not finish writing the log",))
        server.delay_syncs(0)
    server.expect("single-server")


def a_certificate_runs_out(site: Site) -> None:
    # A rotation has left an old CA in the bundle.
    quorate("tls", "ca", "create", "-days=2", cwd=site.directory)
    bundle = site.directory / "consul-agent-ca.pem"
    bundle.write_text(bundle.read_text() + (site.lab.directory / bundle.name).read_text())
    server = site.server("s1", 1, **site.lab.secured(site.lab.issue(site.directory, days=20) | {"ca_file": str(bundle)}))
    server.start()
    server.back_up()
    server.expect("single-server")
    server.set_clock(16 * DAY)
    server.expect("certificate-expiring", "backup-old", "single-server", saying=("internal_rpc certificate of s1", "in 4 days"))
    server.set_clock(19 * DAY)
    server.expect("certificate-nearly-expired", "backup-old", "single-server", saying=("in 24 hours",))
    server.set_clock(23 * DAY)
    server.expect("certificate-expired", "backup-old", "single-server", saying=("expired 3 days ago",))
    # The new certificate outlives its CA, and needs it although the bundle has a valid one.
    renewed = site.directory / "renewed"
    renewed.mkdir()
    quorate("tls", "ca", "create", "-days=60", cwd=renewed)
    quorate("tls", "cert", "create", "-server", cwd=renewed)
    bundle.write_text(bundle.read_text() + (renewed / bundle.name).read_text())
    for file in renewed.glob("dc1-*"):
        file.replace(site.directory / file.name)
    server.reload()
    server.expect("backup-old", "single-server")
    server.set_clock(63 * DAY)
    server.expect("certificate-expired", "backup-old", "single-server", saying=("internal_rpc_ca certificate of s1",))


def an_open_server_is_secured_step_by_step(site: Site) -> None:
    secured = site.lab.secured()
    server = site.add("s1", server=True, bootstrap_expect=1, enable_script_checks=True, ports={"dns": -1})
    server.start()
    server.back_up()
    server.expect("anyone-can-run-commands", "gossip-unencrypted", "acls-off", "tls-unverified", "single-server")
    server.reload(http_config={"allow_write_http_from": ["127.0.0.0/8"]})
    server.expect("gossip-unencrypted", "acls-off", "tls-unverified", "single-server", saying=("can read everything",))
    assert "won't count this snapshot as a backup" in server.warning_of("snapshot save backup.snap")
    server.restart(**secured | {"acl": secured["acl"] | {"default_policy": "allow"}, "http_config": {}})
    server.expect("anyone-can-run-commands", "acls-allow-by-default", "single-server")
    server.restart(**secured)
    server.expect("remote-script-checks", "single-server")
    (server.data.parent / "db.json").write_text('{"service": {"name": "db", "check": {"args": ["true"], "interval": "1s"}}}')
    server.succeed(f"services register {server.data.parent / 'db.json'}")
    server.restart(enable_script_checks=False, enable_local_script_checks=True)
    server.expect("sync-failing", "single-server", saying=("may look healthy when it is not",))
    assert "check=service:db" in server.log.read_text().replace('"', "")
    same([server.request("PUT", f"/v1/agent/check/deregister/service:db?token={token}")[0] for token in ("", TOKEN)], [403, 200])
    server.restart(acl=secured["acl"] | {"down_policy": "allow"})
    server.expect("acls-allow-when-down", "single-server")
    forgetful = secured["acl"] | {"enable_token_persistence": False}
    server.restart(acl=forgetful)
    server.expect("single-server")
    server.succeed(f"acl set-agent-token dns {TOKEN}")
    server.expect("tokens-not-saved", "single-server", saying=("at a restart: dns",))
    server.reload(acl=forgetful | {"tokens": secured["acl"]["tokens"] | {"dns": TOKEN}})
    server.expect("single-server")
    server.restart(acl=secured["acl"] | {"enable_token_persistence": True})
    server.await_writes()

    writer = secret_of_new_token(server, "writer", 'key_prefix "app/" { policy = "write" }')
    reader = secret_of_new_token(server, "reader", 'service_prefix "" { policy = "read" }')
    server.succeed("acl token update -id=anonymous -policy-name=writer")
    server.succeed(f"acl set-agent-token default {writer}")
    finding, _ = server.expect("writes-without-token", "single-server", saying=("anonymous token has key:write",))["Findings"]
    server.succeed(command_in(finding, "acl").replace("POLICY", "reader"))
    finding, _ = server.expect("writes-without-token", "single-server", saying=("default token has key:write",))["Findings"]
    server.succeed(command_in(finding, "acl").replace("TOKEN", reader))
    server.expect("single-server")

    server.succeed(f"acl set-agent-token default {secret_of_new_token(server, 'keys', READS_KEYS)}")
    server.expect("reads-without-token", "single-server", saying=("default token has key:read",))
    server.succeed("acl token update -id=anonymous -policy-name=builtin/global-read-only")
    server.expect("anyone-can-read-secrets", "single-server", saying=("anonymous token has keyring:read",))


def a_secondary_loses_its_replication_token(site: Site) -> None:
    federated = {"primary_datacenter": "dc1", "ports": {}, "tls": {}}
    primary = site.server("s1", 1, **federated)
    primary.start()
    primary.await_writes()
    secret = secret_of_new_token(primary, "replication", 'acl = "write"')
    acl = primary.settings["acl"] | {"enable_token_replication": True, "tokens": {"agent": TOKEN, "replication": secret}}
    acl["enable_token_persistence"] = True
    secondary = site.server("s2", 1, **federated, acl=acl, datacenter="dc2", retry_join=[], retry_join_wan=[primary.address])
    secondary.start()
    secondary.back_up()
    secondary.expect("tls-unverified", "single-server")
    primary.succeed(f"acl token delete -id={primary.get(f'/v1/acl/token/self?token={secret}')['AccessorID']}")
    finding, *_ = secondary.expect("replication-failing", "tls-unverified", "single-server", saying=("ACLs from dc1",))["Findings"]
    secondary.succeed(command_in(finding, "acl").replace("TOKEN", TOKEN))
    secondary.expect("tls-unverified", "single-server")


def a_development_agent_has_only_a_note(site: Site) -> None:
    host = site.lab.add_host()

    def ask() -> subprocess.CompletedProcess | None:
        ended = subprocess.run(host.command(QUORATE_BIN, "doctor"), capture_output=True, text=True, check=False)
        return None if ended.returncode == 1 else ended

    with subprocess.Popen(host.command(*DIE_WITH_PARENT, QUORATE_BIN, "agent", "-dev"), stdout=subprocess.DEVNULL) as agent:
        try:
            ended = wait_until(ask, SECONDS_MAX, "the agent answered", POLL_SECONDS)
        finally:
            agent.kill()
    same((ended.returncode, re.findall(r"(?m)^[A-Z]+ [a-z-]+$", ended.stdout)), (0, ["NOTE dev-mode"]))
    CAUSED.add("dev-mode")


def the_servers_of_consul_are_not_taken_for_healthy(site: Site) -> None:
    server = site.add("s1", is_consul=True, server=True, bootstrap=True, performance={"raft_multiplier": 1})
    server.environment = {}
    server.start()
    client = site.add("c1")
    client.start()
    codes = ["gossip-unencrypted", "not-examined", "not-examined", "acls-off", "tls-unverified", "mixed-builds", "single-server"]
    client.expect(*codes, saying=("Consul's servers can't be examined", "the other client agents", "Consul 1."))
    client.back_up()
    same(server.warning_of("snapshot save backup.snap"), "")


def a_cluster_is_upgraded_and_goes_back(site: Site) -> None:
    servers = [site.server(name, 3) for name in ("s1", "s2", "s3")]
    client = site.add("c1", **site.lab.secured())
    for server in servers[1:]:
        server.use_binary(PREVIOUS_RELEASE)
    for machine in site.machines:
        machine.start()
    client.back_up()
    for machine in (servers[0], client):
        machine.expect("not-examined", "mixed-builds", saying=("some servers run an older release",))
    same(servers[1].warning_of("snapshot save backup.snap"), "")
    for server in servers[1:]:
        server.use_binary(QUORATE_BIN)
        server.restart()
        client.await_writes()
    client.expect("upgrade-not-finalized")
    client.back_up()
    for server in servers:
        assert (server.data / "last-backup").exists()
        server.use_binary(PREVIOUS_RELEASE)
        server.restart()
    client.back_up()
    client.expect("not-examined", "mixed-builds")
    for server in servers:
        server.use_binary(QUORATE_BIN)
        server.restart()
        client.await_writes()
    client.expect("upgrade-not-finalized")
    assert "Finalized the upgrade" in client.succeed("operator upgrade finalize")
    client.expect()


def a_datacenter_of_the_previous_release_is_examined(site: Site) -> None:
    here = site.add("a1", server=True, bootstrap_expect=1)
    wan = {"datacenter": "dc2", "retry_join": [], "retry_join_wan": [here.address], "retry_interval_wan": "1s"}
    there = site.add("b1", server=True, bootstrap_expect=1, **wan)
    there.use_binary(PREVIOUS_RELEASE)
    here.start()
    there.start()
    wait_until(lambda: here.get("/v1/catalog/nodes?dc=dc2"), SECONDS_MAX, "dc2 answered", POLL_SECONDS)
    assert "b1" in here.get("/v1/operator/doctor?dc=dc2")["Examined"]


ALL = [
    *fleet.STORIES,
    *copies.STORIES,
    only_saved_snapshots_count_and_wrong_clocks_are_named,
    callers_need_permission_and_share_an_examination,
    dead_and_frozen_servers_are_reported_without_a_leader,
    ports_that_are_blocked_one_way_are_named,
    the_number_of_voters_is_judged,
    other_clusters_and_copies_are_named,
    encryption_is_turned_on_in_the_order_of_the_remedies,
    the_commands_in_remedies_work_as_typed,
    a_disk_fills_up,
    single_files_are_deleted,
    a_disk_slows_down_and_hangs,
    a_certificate_runs_out,
    an_open_server_is_secured_step_by_step,
    restored_acl_entries_that_cannot_work_are_named,
    a_secondary_loses_its_replication_token,
    a_development_agent_has_only_a_note,
    the_servers_of_consul_are_not_taken_for_healthy,
    *([a_cluster_is_upgraded_and_goes_back, a_datacenter_of_the_previous_release_is_examined] if PREVIOUS_RELEASE else []),
]
