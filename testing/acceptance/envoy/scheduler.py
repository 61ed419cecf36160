"""Nomad runs a job with two sidecars in bridge mode. Its tasks log in with their workload identities."""

import contextlib
import json
import os
import pathlib
import subprocess
import sys
import urllib.request

from lib import network, tools
from lib.sidecars import MANAGEMENT, until
from server import DIE_WITH_PARENT, free_port
from stage import ENVOY_BIN, becomes, staged

HERE = pathlib.Path(__file__).parent
NOMAD = tools.INSTALLED / "nomad/bin/nomad"
# The host's address, on a device that leads nowhere.
ADDRESS = "10.78.0.1"
WEB_PORT = 9002
# The fingerprinters for clouds would ask metadata addresses.
OPTIONS = {
    "fingerprint.allowlist": "arch,bridge,cgroup,cni,consul,cpu,host,memory,network,nomad,plugins_cni,signal,storage",
    "fingerprint.denylist": "env_aws,env_azure,env_digitalocean,env_gce",
    "driver.allowlist": "raw_exec",
}
SERVER = {"enabled": True, "bootstrap_expect": 1}
CLIENT = {"enabled": True, "network_interface": "host", "cpu_total_compute": 4000, "cni_path": "/usr/lib/cni", "options": OPTIONS}
# Nomad and the CNI plugins write to these places. The mounts are seen only in the test's own namespace.
PRIVATE_MOUNTS = """
for place in /run /var/lib /sys/fs/cgroup; do mount -t tmpfs none $place; done
mkdir /sys/fs/cgroup/cpuset
echo 0 >/sys/fs/cgroup/cpuset/cpuset.mems
echo 0 >/sys/fs/cgroup/cpuset/cpuset.cpus
exec "$@"
"""


def install():
    tools.run(HERE.parent / "lib/conda", NOMAD.parents[1], "nomad=1.11.3")
    tools.run(HERE.parent / "lib/install", "containernetworking-plugins", "iptables")


@contextlib.contextmanager
def nomad_agent(stage, name, port, role):
    """Tasks outlive it, so it gets a PID namespace whose end kills them."""
    identity = {"aud": ["consul.io"], "ttl": "1h"}
    consul = {"address": stage.agent.address, "grpc_address": f"127.0.0.1:{stage.grpc_port}", "token": MANAGEMENT}
    base = stage.directory / f"nomad-{name}"
    settings = {
        "data_dir": str(base),
        "disable_update_check": True,
        "bind_addr": "127.0.0.1",
        "advertise": dict.fromkeys(["http", "rpc", "serf"], "127.0.0.1"),
        "ports": {"http": port, "rpc": free_port(), "serf": free_port()},
        name: role,
        "plugin": {"raw_exec": {"config": {"enabled": True}}},
        "consul": consul | {"service_identity": identity, "task_identity": identity},
    }
    base.with_suffix(".json").write_text(json.dumps(settings))
    command = [*DIE_WITH_PARENT, "unshare", "--pid", "--mount-proc", "--kill-child", "--", "sh", "-ec", PRIVATE_MOUNTS, "sh"]
    command += [NOMAD, "agent", f"-config={base}.json"]
    variables = os.environ | {"PATH": f"{stage.directory}:{os.environ['PATH']}:/usr/sbin", "CHECKPOINT_DISABLE": "1"}
    with base.with_suffix(".log").open("wb") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log, env=variables)
    try:
        yield
    finally:
        process.kill()
        process.wait()


def page():
    with urllib.request.urlopen(f"http://{ADDRESS}:{WEB_PORT}", timeout=10) as answer:
        return json.load(answer)


def nomad_runs_sidecars_in_bridge_mode():
    network.ip("link", "add", "host", "type", "veth", "peer", "name", "nowhere")
    network.ip("addr", "add", f"{ADDRESS}/32", "dev", "host")
    for device in ["host", "nowhere"]:
        network.ip("link", "set", device, "up")
    port = free_port()
    with staged() as stage, nomad_agent(stage, "server", port, SERVER), contextlib.ExitStack() as stack:
        # Nomad runs `consul connect envoy -bootstrap`.
        (stage.directory / "consul").symlink_to(stage.program)
        variables = {"NOMAD_ADDR": f"http://127.0.0.1:{port}", "CONSUL_HTTP_ADDR": stage.agent.address, "CONSUL_HTTP_TOKEN": MANAGEMENT}

        def nomad(*words):
            tools.run(NOMAD, *words, env=os.environ | variables | {"CHECKPOINT_DISABLE": "1"})

        # A client that comes before the server has a signing key pauses for half a minute.
        until("Nomad's server has a key", lambda: tools.call(port, "GET", "operator/keyring/keys"))
        # The paths of its Unix sockets must be short.
        stack.enter_context(nomad_agent(stage, "client", free_port(), CLIENT | {"alloc_dir": f"{stage.directory}/a"}))
        becomes("its client is ready", lambda: [it["Status"] for it in tools.call(port, "GET", "nodes")], ["ready"])
        nomad("setup", "consul", "-y", f"-jwks-url=http://127.0.0.1:{port}/.well-known/jwks.json")
        nomad("job", "run", "-detach", f"-var=envoy={ENVOY_BIN}", f"-var=python={sys.executable}", HERE / "shop.nomad.hcl")
        becomes("both Envoys are up to date", lambda: [it["Current"] for it in stage.api("agent/envoys")], [True, True])
        becomes("it is denied by default", page, "refused")
        for action, expected in [("allow", "api"), ("deny", "refused")]:
            stage.api("connect/intentions/exact?source=web&destination=api", {"Action": action})
            becomes(f"an intention to {action} is followed", page, expected)
        nomad("job", "stop", "-detach", "-purge", "shop")
        becomes("the Envoys go with the job", lambda: stage.api("agent/envoys"), [])


LONG_TESTS = [nomad_runs_sidecars_in_bridge_mode]
