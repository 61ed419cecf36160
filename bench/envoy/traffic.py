"""Counts the requests that fail between real Envoys while the control plane is disturbed. Prints them as JSON.

`run` starts this with the Python of Envoy's acceptance tests, and with Quorate or Consul as its argument.
"""

# The modules of the acceptance programs are found only at run time.
# mypy: disable-error-code="import-not-found"

import collections
import contextlib
import http.client
import json
import pathlib
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator

ACCEPTANCE = pathlib.Path(__file__).resolve().parents[2] / "testing/acceptance"
sys.path += [str(ACCEPTANCE), str(ACCEPTANCE / "envoy")]

from applications import connect, echoes, is_open, name_at, request
from continuity import serials
from lib.sidecars import until
from server import exit_on_sigterm
from stage import Stage, becomes, staged

# Several, so that one request that hangs hides no others.
SENDERS = 4
REQUEST_PAUSE_SECONDS = 0.02
# How long traffic goes on after an event. These Envoys drain a replaced listener for 1 s.
AFTERMATH_SECONDS = 3


class Scene:
    """Three Envoys on a client agent: `steady` calls `busy` over HTTP, and `held` over TCP."""

    def __init__(self, stage: Stage):
        self.stage = stage
        becomes("all servers vote", lambda: [it["Voter"] for it in self._servers()], [True] * 3)
        for destination in ["busy", "held"]:
            stage.intend("steady", destination)
        self.envoys = [stage.service("busy", "http"), stage.service("held"), stage.service("steady", upstreams=["busy", "held"])]
        # Consul restores a TTL check as critical unless it has had an update.
        for instance in ["busy", "held", "steady"]:
            stage.api(f"agent/check/update/{instance}-up", {"Status": "passing", "Output": "up"})
        self.http_port, self.tcp_port = (self.envoys[-1].upstreams[name] for name in ["busy", "held"])
        becomes("HTTP passes", lambda: name_at(self.http_port), "busy")
        self.settle()

    def _servers(self) -> list[dict[str, object]]:
        return list(self.stage.api("operator/raft/configuration")["Servers"])

    def _mark(self) -> object:
        status, body, _ = request(self.http_port)
        return body["headers"].get("x-mark") if status == 200 else (status, body)

    def settle(self) -> None:
        """Waits until all Envoys have a stream, a new route has come from the servers, and both upstreams answer."""
        until("all are connected", lambda: all(it.statistics()["control_plane.connected_state"] for it in self.envoys))
        mark = str(uuid.uuid4())
        route = {"Match": {"HTTP": {"PathPrefix": "/"}}, "Destination": {"RequestHeaders": {"Set": {"x-mark": mark}}}}
        self.stage.write("service-router", "busy", Routes=[route])
        becomes("a change arrives", self._mark, mark)
        time.sleep(AFTERMATH_SECONDS)
        until("TCP passes", lambda: is_open(self.tcp_port))

    def stop_agent(self) -> None:
        agent = self.stage.agent
        # Its `stop` would end the servers, too.
        agent.process.terminate()
        agent.process.wait()
        self.stage.start()

    def kill_agent(self) -> None:
        self.stage.agent.kill()
        self.stage.start()

    def rotate_root(self) -> None:
        before = set().union(*map(serials, self.envoys))
        self.stage.rotate("ec", 384)
        # Envoy lists an old certificate for as long as a connection uses it.
        becomes("all have new certificates", lambda: [it.id for it in self.envoys if serials(it) <= before], [])

    def kill_leader(self) -> None:
        leader = next(it["Node"] for it in self._servers() if it["Leader"])
        next(it for it in self.stage.agent.others if it.node == leader).kill()


EVENTS: dict[str, Callable[[Scene], None]] = {
    "the agent restarts after SIGTERM": Scene.stop_agent,
    "the agent restarts after SIGKILL": Scene.kill_agent,
    "the root rotates": Scene.rotate_root,
    "the leader dies": Scene.kill_leader,
}


@contextlib.contextmanager
def requests(port: int) -> Iterator[list[str]]:
    """Sends requests meanwhile. The list gets the name of who answered each, or the status, or the error."""
    answers: list[str] = []
    done = threading.Event()

    def send() -> None:
        while not done.wait(REQUEST_PAUSE_SECONDS):
            try:
                answers.append(str(name_at(port)))
            except (OSError, http.client.HTTPException) as error:
                answers.append(type(error).__name__)

    with contextlib.ExitStack() as stack:
        for _ in range(SENDERS):
            sender = threading.Thread(target=send)
            sender.start()
            stack.callback(sender.join)
            stack.callback(done.set)
        yield answers


def outcome(scene: Scene, event: Callable[[Scene], None]) -> str:
    """What happens to the traffic from before an event until all has settled."""
    with connect(scene.tcp_port) as held:
        assert echoes(held)
        with requests(scene.http_port) as answers:
            event(scene)
            scene.settle()
        cut = "" if echoes(held) else "; TCP cut"
    failures = collections.Counter(it for it in answers if it != "busy")
    kinds = f" ({', '.join(sorted(failures))})" if failures else ""
    return f"{failures.total():,} of {len(answers):,}{kinds}{cut}"


def main() -> None:
    """Each event gets a new cluster, so that it is not blamed for the late effects of another."""
    exit_on_sigterm()
    outcomes = {}
    for title, event in EVENTS.items():
        with contextlib.redirect_stdout(sys.stderr), staged(is_consul=sys.argv[1] == "Consul", place="client") as stage:
            outcomes[title] = outcome(Scene(stage), event)
    print(json.dumps(outcomes))


if __name__ == "__main__":
    main()
