#!/usr/bin/env python3
"""The data directories of three servers of 090f572, which abort at every start.

As a command it makes the fixture, with that release's binary in QUORATE_BIN. Fixtures are never rewritten.
"""

import contextlib
import json
import pathlib
import signal
import sys
import tarfile
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))

from generate import layered
from lib import reference
from lib.agents import wait_until
from lib.checks import SECONDS_MAX, call, same
from lib.wire import Connection
from server import Agent, free_port, role

FIXTURE = pathlib.Path(__file__).with_name("crash-loop-090f572.tar.gz")
# The directories remember these addresses, which no other program uses.
ADDRESSES = {"first": "127.0.45.1", "second": "127.0.45.2", "third": "127.0.45.3"}
# Enough for the 8 MB stack of the main thread.
LAYERS = 300
CHECK = {"TCP": "127.0.0.1:1", "Interval": "10s"}
# The last one is what stops the servers.
SERVICES = {
    "port": {"Connect": {"Native": True, "SidecarService": {"Port": "80", "Tags": ["t"]}}},
    "interval": {"Connect": {"SidecarService": {"Check": CHECK}}},
    "config": {"Proxy": {"Config": {"x": layered()}}},
    "meta": {"Connect": {"PeerMeta": layered(LAYERS)}},
}


@contextlib.contextmanager
def servers(directory):
    with contextlib.ExitStack() as stack:
        started = []
        for name, address in ADDRESSES.items():
            (directory / name).mkdir(parents=True, exist_ok=True)
            arguments = ["-server", "-bootstrap-expect=3", f"-bind={address}", "-server-port=18300", "-serf-lan-port=18301"]
            arguments += [f"-retry-join={other}:18301" for other in ADDRESSES.values()] + ["-retry-interval=1s"]
            started.append(Agent(str(directory / name), name, False, arguments, ""))
            stack.callback(started[-1].stop)
            started[-1].launch()
        yield started


def have_crashed(agents):
    return [agent for agent in agents if agent.process.poll() in (-signal.SIGABRT, -signal.SIGSEGV)]


def record(directory):
    with servers(directory) as agents:
        for agent in agents:
            agent.wait_for("/v1/catalog/service/consul", lambda instances: len(instances) == len(agents))
        call(agents[0].http_port, "kv/before", "kept")
        for name, parts in SERVICES.items():
            with contextlib.suppress(Exception) if name == "meta" else contextlib.nullcontext():
                call(agents[0].http_port, "catalog/register", {"Node": "n", "Address": "a", "Service": {"Service": name} | parts})
        wait_until(lambda: have_crashed(agents), SECONDS_MAX, "a server has crashed")
    with servers(directory) as agents:
        wait_until(lambda: have_crashed(agents), SECONDS_MAX, "a server has crashed again")
    with tarfile.open(FIXTURE, "x:gz", format=tarfile.USTAR_FORMAT) as tar:
        for name in ADDRESSES:
            tar.add(directory / name / "data", f"{name}/data")


def assert_services(agent):
    agent.wait_for("/v1/catalog/node/n", lambda node: node and node["Services"].keys() == SERVICES.keys())
    found = call(agent.http_port, "catalog/node/n")["Services"]
    same(found["meta"]["Connect"]["PeerMeta"], layered(LAYERS))
    same(found["config"]["Proxy"]["Config"], {"x": layered()})
    same(found["interval"]["Connect"]["SidecarService"], {"Name": "", "Check": CHECK})
    same(found["port"]["Connect"], {"Native": True, "SidecarService": {"Name": "", "Tags": ["t"]}})


def restore(directory, is_consul, archive):
    directory.mkdir()
    agent = Agent(str(directory), "restored", is_consul, role(None, free_port()), reference.VERSION)
    agent.launch()
    try:
        agent.wait_for("/v1/health/node/restored", bool)
        with contextlib.closing(Connection("127.0.0.1", agent.http_port, SECONDS_MAX)) as connection:
            same(connection.request("PUT", "/v1/snapshot", archive, []).status, 200)
        same(call(agent.http_port, "catalog/node/n")["Services"].keys(), SERVICES.keys())
        if not is_consul:
            assert_services(agent)
    finally:
        agent.stop()


def check(directory):
    """The servers start, twice, show all that was stored, take writes, and save an archive that Consul restores too."""
    with tarfile.open(FIXTURE) as tar:
        tar.extractall(directory)
    for start in ["first", "second"]:
        with servers(directory) as agents:
            for agent in agents:
                assert_services(agent)
                same(json.loads(agent.get("/v1/kv/before?raw")[1]), "kept")
                same(call(agent.http_port, f"kv/{start}/{agent.node}", "new"), True)
            status, archive = agents[0].get("/v1/snapshot")
            same((status, [agent.process.poll() for agent in agents]), (200, [None] * len(agents)))
    for name, is_consul in [("quorate", False), ("consul", True)]:
        restore(directory / name, is_consul, archive)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="crash-loop-") as scratch:
        record(pathlib.Path(scratch))
