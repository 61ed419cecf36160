"""`event` and `exec`: what is fired at one agent reaches the others that it is meant for."""

import base64

from lib.agents import Agent
from stage import Checks, Stage, eventually, logs, require

# `exec` ends after this long without news, so it is both the agents' deadline and the least that a command takes.
EXEC_WAIT = "-wait=6s"


def payloads(agent: Agent, name: str) -> list[bytes]:
    """The payloads of the events with this name that an agent has received."""
    return [base64.b64decode(event["Payload"]) for event in agent.get(f"/v1/event/list?name={name}")]


def event_filters(stage: Stage) -> Checks:
    """Each agent applies an event's filters to itself."""
    [server] = stage.servers(1)
    blue, green = (stage.client(tag, service={"name": "web", "tags": [tag]}) for tag in ("blue", "green"))
    agents = [server, blue, green]
    cases = [
        ("node", green, ["-node=^bl"], [blue]),
        ("service", server, ["-service=web"], [blue, green]),
        ("tag", blue, ["-service=web", "-tag=green"], [green]),
        # This goes last: when it has arrived everywhere, the others have had their chance to go astray.
        ("no", blue, [], agents),
    ]
    for name, sender, filters, audience in cases:
        stage.output(sender, "event", f"-name={name}", *filters, "v2")
        require(lambda: all(payloads(agent, name) for agent in audience), f"the event with {name} filter arrived")
    for name, _, _, audience in cases:
        expected = [[b"v2"] if agent in audience else [] for agent in agents]
        received = [payloads(agent, name) for agent in agents]
        yield f"an event with {name} filter reaches exactly its audience, once", received == expected


def remote_exec(stage: Stage) -> Checks:
    """Commands run only on agents that allow them."""
    [server] = stage.servers(1)
    stage.client("enabled", disable_remote_exec=False)
    default = stage.client("default")
    runs = stage.directory / "runs"
    printed = stage.output(default, "exec", EXEC_WAIT, f"echo ran >>'{runs}'; echo $((6 * 7))")
    yield "the output of a different agent comes back", "enabled: 42\n" in printed
    yield "agents ignore the command by default", all(logs(agent, "ignoring remote exec") for agent in (server, default))
    yield "it ran only once", runs.read_text() == "ran\n" and "1 / 1 node(s) completed" in printed
    code, printed = stage.command(server, "exec", EXEC_WAIT, "exit 3")
    yield "a failure is reported", code == 2 and "enabled: finished with exit code 3" in printed
    yield "no session is left", eventually(lambda: server.get("/v1/session/list") == [])
    yield "no key is left", eventually(lambda: server.request("GET", "/v1/kv/?recurse")[0] == 404)


STORIES = [event_filters, remote_exec]
