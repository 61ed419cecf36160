"""Flags, registrations that change, and the kinds of upstreams."""

import socket
import subprocess

from application import Application, echoes, greeted, reaches
from lib import tools
from lib.checks import SECONDS_MAX, same
from lib.sidecars import LOOPBACK, MANAGEMENT, listens, started, until
from server import QUORATE_BIN, free_port


def to(name, port, **more):
    return {"DestinationName": name, "LocalBindPort": port} | more


def prepare(mesh, name, **service):
    assert tools.call(mesh.agent.http_port, "POST", "query", {"Name": name, "Service": service}, MANAGEMENT)["ID"]


def changes_take_effect_without_a_restart():
    with started() as mesh, socket.socket(type=socket.SOCK_DGRAM) as statsd:
        statsd.bind((LOOPBACK, 0))
        statsd.settimeout(SECONDS_MAX)
        mesh.intend("web", "*")
        inner, outer = mesh.directory / "inner.sock", mesh.directory / "outer.sock"
        Application("db", inner)
        telemetry = {"dogstatsd_addr": f"{LOOPBACK}:{statsd.getsockname()[1]}", "metrics_prefix": "proxy"}
        mesh.register("db", 0, {"LocalServiceSocketPath": str(inner), "Config": {"telemetry": telemetry}})
        mesh.proxy("db", "-proxy-id=db-sidecar-proxy", "-log-json").logs('"@module":"proxy"')
        own, public, first, second, moved = Application("web").port, free_port(), free_port(), free_port(), free_port()
        mesh.register("web", own, {"Upstreams": [to("db", first)]}, public)
        web = mesh.proxy("web")
        held = until("db answers", lambda: greeted(first))

        prepare(mesh, "nearest", Service="db")
        # One address is taken for a while, and one has the socket of a killed process.
        socket.create_server(str(outer), family=socket.AF_UNIX).close()
        with socket.create_server((LOOPBACK, second)):
            upstreams = [to("web", first), to("nearest", second, DestinationType="prepared_query")]
            upstreams.append(to("db", 0, LocalBindSocketPath=str(outer), LocalBindSocketMode="0600"))
            mesh.register("web", own, {"Upstreams": upstreams}, public)
            web.logs(f"Can't listen on {LOOPBACK}:{second}")
            reaches(first, "web")
        reaches(second, "db")
        reaches(outer, "db")
        same(outer.stat().st_mode & 0o777, 0o600)

        try:
            mesh.register("web", own, {"Config": {"bind_port": "many"}}, public)
        except AssertionError as refusal:
            assert "bind_port: it must be a whole number" in str(refusal), refusal
        else:
            raise AssertionError("a port that is no number was accepted")
        reaches(second, "db")

        # Consul documents these three, and its proxy ignores them.
        config = {"bind_address": "0.0.0.0", "bind_port": moved, "local_service_address": f":{Application('new').port}"}
        mesh.register("web", own, {"Config": config, "Upstreams": [to("web", first)]}, public)
        mesh.register("web", own, sidecar_port=moved, service_id="forwarded")
        reaches(first, "new")
        socket.create_connection(("127.0.0.2", moved)).close()
        same([listens(public), listens(second), outer.exists()], [False] * 3)
        echoes(held)
        until("the open connection is counted", lambda: b"proxy.inbound.conns:1|g|#dst:db" in statsd.recv(2000))


def an_upstream_can_be_in_a_different_datacenter():
    wan, local, query = free_port(), free_port(), free_port()
    both = 'connect { enabled = true } primary_datacenter = "dc1"'
    joining = f'{both} datacenter = "dc2" retry_join_wan = ["{LOOPBACK}:{wan}"] retry_interval_wan = "1s"'
    with started(settings=both, wan_port=wan) as one, started(settings=joining, wan_port=free_port()) as two:
        prepare(one, "any", Service="db", Failover={"Datacenters": ["dc2"]})
        one.register("web", 1, {"Upstreams": [to("db", local, Datacenter="dc2"), to("any", query, DestinationType="prepared_query")]})
        two.register("db", Application("far").port)
        for mesh, service in [(one, "web"), (two, "db")]:
            mesh.run(service, QUORATE_BIN, "connect", "proxy", f"-sidecar-for={service}")
        reaches(local, "far")
        reaches(query, "far")
        one.intend("web", "db", "deny")
        reaches(local, "")


def misuse_is_explained():
    with started() as mesh:
        file = mesh.directory / "file"
        file.write_text("precious")
        for words, message in [
            ("envoy -gateway=mesh", "No mesh-gateway services registered"),
            ("envoy -gateway=api", "-gateway=api is not supported"),
            ("proxy", "must be specified"),
            ("proxy -sidecar-for=web", "No sidecar proxy registered for web"),
            ("proxy -service=web -listen=:1", "-service-addr must be specified"),
            ("proxy -service=web -register", "-register may only be specified"),
            ("proxy -service=web -upstream=db:70000", "from 1 to 65535"),
            (f"proxy -service=web -upstream=db.query:unix://{file}", "Can't listen on"),
        ]:
            command = [QUORATE_BIN, "connect", *words.split(), f"-http-addr={mesh.agent.address}", f"-token={mesh.token('web')}"]
            ended = subprocess.run(command, capture_output=True, text=True, timeout=SECONDS_MAX, check=False)
            assert ended.returncode == 1 and message in ended.stderr, ended
        same(file.read_text(), "precious")


TESTS = [changes_take_effect_without_a_restart, an_upstream_can_be_in_a_different_datacenter, misuse_is_explained]
