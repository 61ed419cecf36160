"""Consul's servers, Quorate's servers and client agents in one pool, with ACLs, TLS, `auto_encrypt` and a gossip key.

Each has a loopback address of its own, in a network namespace.
"""

import json
import os
import pathlib
import re
import shutil
import subprocess

import secured
from lib.agents import HTTP_PORT, Agent, wait_until
from lib.checks import SECONDS_MAX
from secured import MANAGER, READS_CATALOG, create_token, get
from server import QUORATE_BIN

HERE = pathlib.Path(__file__).resolve().parent
RUNBOOK = HERE.parents[2] / "docs/operating/switching-servers.md"
QUORATE_SERVERS = ["127.0.1.1", "127.0.1.2", "127.0.1.3"]
STOP = 'ssh "root@$MIGRATE_HOST" systemctl disable --now consul'
# The pause between two runs of a command, each of which may take a snapshot.
RERUN_SECONDS = 0.2
AGENT_RULES = READS_CATALOG + 'node_prefix "host" { policy = "write" }'
PROGRAM_RULES = """
key_prefix "" { policy = "write" }
key_prefix "secret/" { policy = "deny" }
session_prefix "" { policy = "write" }
service_prefix "" { policy = "write" }
node_prefix "" { policy = "read" }
agent_prefix "" { policy = "read" }
"""


class Loopback:
    """The host of all agents."""

    @staticmethod
    def command(*words: str) -> list[str]:
        return list(words)


def quoted(heading: str, language: str) -> str:
    """The code in a section of the runbook."""
    section = RUNBOOK.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.search(rf"```{language}\n(.*?)```", section, re.DOTALL)[1]


def with_settings(arguments: str) -> str:
    """Names all servers to the commands that compare their settings."""
    compares = arguments.startswith(("check", "switch", "back"))
    return f"{arguments} -settings-addr={{ip}}:{HTTP_PORT}" if compares else arguments


class Stage:
    """The processes, and the operator's shell."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.directory, self.everyone, self.agents = directory, [], []
        # By service, as they were given out.
        self.virtual_ips: dict[str, str] = {}
        for words in (["ca", "create"], ["cert", "create", "-server"]):
            subprocess.run([QUORATE_BIN, "tls", *words], cwd=directory, check=True, stdout=subprocess.DEVNULL)
        (directory / "quorate").symlink_to(pathlib.Path(QUORATE_BIN).resolve())
        self.environment = os.environ | {
            "PATH": f"{directory}:{HERE / 'bin'}:{os.environ['PATH']}",
            "PID_FILES": str(directory),
            "CONSUL_HTTP_ADDR": f"{QUORATE_SERVERS[0]}:{HTTP_PORT}",
            "CONSUL_HTTP_TOKEN": MANAGER,
            "CONSUL_SERVER": f"{secured.SERVERS[0]}:{HTTP_PORT}",
        }
        server = secured.SERVER | {key: str(directory / secured.SERVER[key]) for key in ("cert_file", "key_file")}
        self.waiting = directory / "waiting.hcl"
        self.waiting.write_text(quoted("Start Quorate's servers", "hcl"))
        waiting = f"-config-file={self.waiting}"
        self.consul = [self.add(f"s{n}", address, server, is_consul=True) for n, address in enumerate(secured.SERVERS, 1)]
        self.servers = [self.add(f"q{n}", address, server, waiting) for n, address in enumerate(QUORATE_SERVERS, 1)]

    def add(self, name: str, address: str, settings: dict, *flags: str, is_consul: bool = False) -> Agent:
        common = {"ca_file": str(self.directory / "consul-agent-ca.pem"), "retry_join": secured.SERVERS + QUORATE_SERVERS}
        file = self.directory / f"{name}.json"
        file.write_text(json.dumps(settings | common | {"gossip_lan": {}}))
        self.everyone.append(Agent(Loopback, self.directory, [f"-config-file={file}", *flags], is_consul, name, address))
        return self.everyone[-1]

    def start(self, agents: int) -> None:
        self.start_consul()
        self.tokens = {"agent": create_token("agent", AGENT_RULES), "default": create_token("program", PROGRAM_RULES)}
        for server in self.servers:
            server.start()
        self.agents = [self.start_agent() for _ in range(agents)]
        for agent in self.agents:
            self.await_agent(agent)
        wait_until(lambda: self.migrate("status").returncode == 0, SECONDS_MAX, "Quorate's servers had a leader")

    def start_agent(self, *, is_consul: bool = False) -> Agent:
        number = len(self.everyone)
        settings = {"acl": secured.ACL | {"tokens": self.tokens}, "auto_encrypt": {"tls": True}, "service": {"name": "web"}}
        agent = self.add(f"host{number}", f"127.0.2.{number}", secured.EVERYWHERE | settings, is_consul=is_consul)
        agent.start()
        return agent

    def await_agent(self, agent: Agent) -> None:
        def is_registered() -> bool:
            instances = agent.get("/v1/health/service/web?passing") or []
            return any(instance["Node"]["Node"] == agent.name and instance["Checks"] for instance in instances)

        wait_until(is_registered, SECONDS_MAX, f"{agent.name} was registered")

    def start_server(self, server: Agent) -> None:
        server.start()
        (self.directory / f"{server.address}.pid").write_text(str(server.process.pid))

    def start_consul(self) -> None:
        """Starts those of Consul's servers that don't run."""
        for server in self.consul:
            if not server.is_running():
                self.start_server(server)
        for server in self.consul:
            wait_until(lambda it=server: get(it.address, "health/node/s1?consistent"), SECONDS_MAX, "Consul had a leader")
            wait_until(lambda it=server: get(it.address, "acl/policies"), SECONDS_MAX, "Consul had left its legacy ACL mode")

    def start_empty_consul(self) -> None:
        for server in self.consul:
            server.wait_for_end()
            shutil.rmtree(server.data)

        def has_noticed(observer: Agent) -> bool:
            alive = {member["Name"] for member in get(observer.address, "agent/members?filter=Status==1") or []}
            return bool(alive) and alive.isdisjoint(server.name for server in self.consul)

        # Otherwise the new servers may hear the ids of the old ones, and each form a different cluster from them.
        wait_until(lambda: all(map(has_noticed, filter(Agent.is_running, self.servers))), SECONDS_MAX, "the old servers had failed", RERUN_SECONDS)
        self.start_consul()

    def shell(self, commands: str) -> subprocess.CompletedProcess:
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        return subprocess.run(["bash", "-ec", commands], env=self.environment, timeout=3 * SECONDS_MAX, check=False, **output)

    def migrate(self, arguments: str) -> subprocess.CompletedProcess:
        return self.shell(f"quorate migrate {with_settings(arguments)}")

    def expect(self, arguments: str, code: int, *parts: str) -> None:
        ended = self.migrate(arguments)
        assert ended.returncode == code and all(part in ended.stdout for part in parts), ended

    def follow(self, heading: str) -> str:
        """Runs the commands of a section of the runbook, and returns what they print."""
        ended = self.shell(quoted(heading, "sh"))
        print(ended.stdout, flush=True)
        ended.check_returncode()
        return ended.stdout

    def await_output(self, arguments: str, text: str) -> None:
        wait_until(lambda: text in self.migrate(arguments).stdout, SECONDS_MAX, f"{arguments} said {text!r}", RERUN_SECONDS)

    def await_ready(self) -> None:
        try:
            wait_until(lambda: self.migrate("check").returncode == 0, SECONDS_MAX, "nothing was in the way", RERUN_SECONDS)
        finally:
            self.follow("Check")

    def prune(self, agent: Agent) -> None:
        """Makes Quorate's servers forget a member. Gossip doesn't always take that to all of them."""
        for server in self.servers:

            def is_forgotten(address: str = server.address) -> bool:
                self.shell(f"quorate force-leave -prune -http-addr={address}:{HTTP_PORT} {agent.name}")
                return all(member["Name"] != agent.name for member in get(address, "agent/members"))

            wait_until(is_forgotten, SECONDS_MAX, f"{server.name} had forgotten {agent.name}", RERUN_SECONDS)

    def kill(self) -> None:
        for agent in self.everyone:
            if agent.is_running():
                agent.kill()
