"""Real agents with the UI, and nginx in front of one."""

import contextlib
import json
import os
import pathlib
import subprocess
import time
import urllib.error
import urllib.request

import server
from server import DIE_WITH_PARENT, free_port

ROOT = "0b9f3c52-6a1e-4d87-9c34-5e2f7a8d1b60"
SECONDS_MAX = 60


def eventually(condition):
    give_up = time.monotonic() + SECONDS_MAX
    while True:
        with contextlib.suppress(OSError):
            if value := condition():
                return value
        assert time.monotonic() < give_up, "the condition never held"
        time.sleep(0.05)  # polling interval


class Agent(server.Agent):
    def __init__(self, directory, node, *arguments):
        directory = pathlib.Path(directory, node)
        directory.mkdir()
        self.lan, self.wan = free_port(), free_port()
        ports = [f"-serf-lan-port={self.lan}", f"-serf-wan-port={self.wan}", f"-server-port={free_port()}"]
        ui = f"-ui-dir={os.environ['UI_DIR']}" if "UI_DIR" in os.environ else "-ui"
        quick = ["-retry-interval=1s", '-hcl=autopilot { server_stabilization_time = "0s" }']
        super().__init__(str(directory), node, False, [ui, *ports, *quick, *arguments], "")

    def __enter__(self):
        self.launch()
        return self

    def __exit__(self, *_):
        self.kill()

    def api(self, path, body=None, method=None):
        """GET, or PUT with a body. Returns the JSON, or None for a 404."""
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        method = method or ("GET" if body is None else "PUT")
        request = urllib.request.Request(f"http://{self.address}/v1/{path}", data, {"X-Consul-Token": ROOT}, method=method)
        try:
            with urllib.request.urlopen(request, timeout=SECONDS_MAX) as answer:
                return json.loads(answer.read() or "null")
        except urllib.error.HTTPError as error:
            if error.code == 404:
                return None
            raise OSError(f"{method} {path}: {error.code} {error.read().decode()}") from None

    def register(self, node, service, status="passing", output="", address="10.0.9.9", **fields):
        """An instance with a check, on a node without an agent."""
        instance = {"Service": service, "ID": service, "Port": 8080} | fields
        check = {"CheckID": f"http:{instance['ID']}", "Name": "HTTP", "ServiceID": instance["ID"]}
        check |= {"Status": status, "Output": output}
        self.api("catalog/register", {"Node": node, "Address": address, "Service": instance, "Check": check})

    def token(self, name, rules):
        self.api("acl/policy", {"Name": name, "Rules": rules})
        return self.api("acl/token", {"Description": name, "Policies": [{"Name": name}]})


def three_servers(stack, directory, *arguments):
    servers = []
    for number in (1, 2, 3):
        join = [f"-retry-join=127.0.0.1:{it.lan}" for it in servers]
        agent = Agent(directory, f"server-{number}", "-server", "-bootstrap-expect=3", *join, *arguments)
        servers.append(stack.enter_context(agent))
    eventually(lambda: servers[0].api("operator/autopilot/state")["FailureTolerance"] == 1)
    return servers


@contextlib.contextmanager
def process(*command, **options):
    with subprocess.Popen([*DIE_WITH_PARENT, *map(str, command)], **options) as running:
        try:
            yield running
        finally:
            running.kill()


@contextlib.contextmanager
def proxy(directory, agent):
    """Yields the agent's address behind nginx. This usual form of proxy_pass replaces Host and normalises paths."""
    port, file = free_port(), pathlib.Path(directory, "nginx.conf")
    paths = "".join(f"{it}_temp_path {directory};" for it in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    file.write_text(f"""daemon off; master_process off; pid {directory}/nginx.pid; events {{}}
        http {{ access_log off; {paths}
          server {{ listen 127.0.0.1:{port}; location /ops/quorate/ {{ proxy_pass http://{agent.address}/; }} }} }}""")
    with process("/usr/sbin/nginx", "-e", f"{directory}/nginx.log", "-c", file):
        address = f"http://127.0.0.1:{port}/ops/quorate"
        eventually(lambda: urllib.request.urlopen(f"{address}/v1/status/leader", timeout=SECONDS_MAX).read())
        yield address
