"""Gauges and log lines for what would otherwise fail unnoticed: certificates, reloads and backups."""

import contextlib
import json
import pathlib
import re
import subprocess
import tempfile
from collections.abc import Iterator

from lib import tools
from lib.checks import call, same
from lib.monitored import eventually
from server import DIE_WITH_PARENT, QUORATE_BIN, Agent, Server, free_port

DAY = 86400


@contextlib.contextmanager
def scratch() -> Iterator[tuple[pathlib.Path, contextlib.ExitStack]]:
    """A directory, and what has to end before it is removed."""
    with tempfile.TemporaryDirectory(prefix="metrics-") as directory, contextlib.ExitStack() as stack:
        yield pathlib.Path(directory), stack


def start_server(directory: pathlib.Path, stack: contextlib.ExitStack, settings: dict) -> Server:
    (directory / "server.json").write_text(json.dumps(settings))
    server = Server(str(directory), is_consul=False, arguments=(f"-config-file={directory}/server.json",), place=None)
    stack.callback(server.stop)
    server.start()
    return server


def page(agent: Agent) -> str:
    return agent.get("/v1/agent/metrics?format=prometheus")[1].decode()


def metric(agent: Agent, name: str) -> float | None:
    found = re.search(rf"(?m)^{name} (\S+)$", page(agent))
    return float(found[1]) if found else None


def days_left(agent: Agent) -> dict[str, int]:
    found = re.findall(r'(?m)^quorate_certificate_expiry_seconds\{certificate="(\w+)"\} (\S+)$', page(agent))
    return {label: round(float(seconds) / DAY) for label, seconds in found}


def logged(agent: Agent) -> set[str]:
    """The certificates that the log warns of."""
    return set(re.findall(r'a certificate expires on .* certificate="?(\w+)', agent.log_path.read_text()))


def issue(directory: pathlib.Path, ca_days: int, days: int) -> dict[str, str]:
    """Replaces the CA and the server's certificate in a directory. Returns the keys that name them."""
    directory.mkdir(exist_ok=True)
    for file in directory.glob("*.pem"):
        file.unlink()
    tools.run(QUORATE_BIN, "tls", "ca", "create", f"-days={ca_days}", cwd=directory)
    tools.run(QUORATE_BIN, "tls", "cert", "create", "-server", f"-days={days}", cwd=directory)
    own = directory / "dc1-server-consul-0"
    return {"ca_file": f"{directory}/consul-agent-ca.pem", "cert_file": f"{own}.pem", "key_file": f"{own}-key.pem"}


def reload(agent: Agent) -> None:
    tools.run(QUORATE_BIN, "reload", f"-http-addr={agent.address}")


def certificates_in_files_are_reported_also_after_a_reload() -> None:
    with scratch() as (directory, stack):
        api, database = issue(directory / "api", 503, 303), issue(directory / "database", 504, 4)
        provider = pathlib.Path(issue(directory / "provider", 505, 305)["ca_file"]).read_text()
        static = {"jwks_url": f"https://127.0.0.1:{free_port()}/keys", "jwks_ca_cert": provider}
        settings = {
            "ports": {"https": free_port()},
            "tls": {
                "internal_rpc": issue(directory / "rpc", 501, 301) | {"verify_outgoing": True},
                "https": issue(directory / "https", 502, 302),
            },
            "auto_config": {"authorization": {"enabled": True, "static": static}},
            "failover": {
                "database": database | {"user": "quorate", "tls": "verified"},
                "api": api | {"tls": True, "port": free_port()},
                "consul": issue(directory / "consul", 506, 306) | {"address": f"https://127.0.0.1:{free_port()}"},
            },
        }
        server = start_server(directory, stack, settings)
        expected = {"auto_config_ca": 505}
        for label, ca_days, days in [
            ("internal_rpc", 501, 301),
            ("https", 502, 302),
            ("failover_api", 503, 303),
            ("failover_database", 504, 4),
            ("failover_consul", 506, 306),
        ]:
            expected |= {label: days, f"{label}_ca": ca_days}
        same({label: days for label, days in days_left(server).items() if label != "service_ca_root"}, expected)
        eventually(lambda: same(logged(server), {"failover_database"}))

        issue(directory / "rpc", 20, 10)
        same(days_left(server)["internal_rpc"], 301)
        reload(server)
        same([days_left(server)[label] for label in ("internal_rpc", "internal_rpc_ca", "https")], [10, 20, 302])
        eventually(lambda: same(logged(server), {"failover_database", "internal_rpc", "internal_rpc_ca"}))


def certificates_that_the_cluster_issues_are_reported() -> None:
    with scratch() as (directory, stack):
        files = issue(directory / "rpc", 501, 301)
        verified = {"verify_outgoing": True, "verify_server_hostname": True}
        settings = {"tls": {"internal_rpc": files | verified}, "auto_encrypt": {"allow_tls": True}}
        server = start_server(directory, stack, settings | {"connect": {"enabled": True}})
        [member] = call(server.http_port, "agent/members")
        port, gossip = int(member["Tags"]["port"]), member["Port"]
        (directory / "client").mkdir()
        settings = {"tls": {"internal_rpc": {"ca_file": files["ca_file"]} | verified}, "auto_encrypt": {"tls": True}}
        settings |= {"retry_join": [f"127.0.0.1:{gossip}"], "ports": {"server": port, "serf_lan": free_port()}}
        (directory / "client.json").write_text(json.dumps(settings))
        client = Agent(str(directory / "client"), "client", False, [f"-config-file={directory}/client.json"], "")
        stack.callback(client.stop)
        client.launch()
        eventually(lambda: same(days_left(client), {"internal_rpc_ca": 501, "issued": 3}))
        expected = {"internal_rpc": 301, "internal_rpc_ca": 501, "agent_ca": 3650, "service_ca_root": 3650}
        eventually(lambda: same(days_left(server), expected))
        same(logged(server) | logged(client), set())


def the_cas_of_auth_methods_are_reported() -> None:
    with scratch() as (directory, stack):
        tokens = {"initial_management": "secret", "default": "secret"}
        server = start_server(directory, stack, {"acl": {"enabled": True, "tokens": tokens}})
        ca = pathlib.Path(issue(directory / "provider", 20, 10)["ca_file"]).read_text()
        config = {"Host": f"https://127.0.0.1:{free_port()}", "CACert": ca, "ServiceAccountJWT": "eyJhbGciOiJSUzI1NiJ9.e30.c2ln"}
        method = {"Name": "pods", "Type": "kubernetes", "Config": config}
        call(server.http_port, "acl/auth-method", method)
        same(days_left(server).get("auth_method_ca"), 20)


def a_refused_reload_shows_until_one_is_accepted() -> None:
    with scratch() as (directory, stack):
        server = start_server(directory, stack, {})
        for text, expected in (("{", [1, 1]), ("{}", [0, 1])):
            (directory / "server.json").write_text(text)
            with contextlib.suppress(tools.ToolError):
                reload(server)
            same([metric(server, f"quorate_config_{name}") for name in ("last_reload_refused", "reloads_refused")], expected)


def failing_backups_show_until_one_succeeds() -> None:
    with scratch() as (directory, stack):
        server = start_server(directory, stack, {})
        same(metric(server, "quorate_backups_failing"), 0)
        # A file is in the way of the directory.
        (directory / "backups").touch()
        flags = [f"-http-addr={server.address}", "-interval=1s", "-service=backup", f"-local-path={directory}/backups/dc1"]
        flags += [f"-local-scratch-path={directory}", "-max-failures=1000"]
        command = [*DIE_WITH_PARENT, QUORATE_BIN, "snapshot", "agent", *flags]
        process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL))
        stack.callback(process.kill)
        eventually(lambda: same(metric(server, "quorate_backups_failing"), 1))
        (directory / "backups").unlink()
        eventually(lambda: same(metric(server, "quorate_backups_failing"), 0))


TESTS = [
    certificates_in_files_are_reported_also_after_a_reload,
    certificates_that_the_cluster_issues_are_reported,
    the_cas_of_auth_methods_are_reported,
    a_refused_reload_shows_until_one_is_accepted,
    failing_backups_show_until_one_succeeds,
]
