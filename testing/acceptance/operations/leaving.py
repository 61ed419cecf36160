"""The settings for leaving and coming back, as a second agent sees them. Each is compared with its default."""

from signal import SIGINT, SIGTERM, Signals

from lib.agents import Agent, have_formed
from stage import Checks, Stage, eventually, health, pool, require, start, status


def status_after(signal: Signals, agent: Agent, observer: Agent) -> str | None:
    """Ends an agent by a signal, and returns whether it has "left" or "failed"."""
    agent.process.send_signal(signal)
    agent.wait_for_end()
    require(lambda: status(observer, agent) in ("left", "failed"), f"{agent.name} was gone")
    return status(observer, agent)


def client_signals(stage: Stage) -> Checks:
    """Client agents leave by default."""
    [server] = stage.servers(1)
    cases = [
        (SIGTERM, {}, "left", "absent"),
        (SIGINT, {}, "left", "absent"),
        (SIGTERM, {"leave_on_terminate": False}, "failed", "critical"),
        (SIGINT, {"skip_leave_on_interrupt": True}, "failed", "critical"),
    ]
    for number, (signal, settings, in_pool, in_catalog) in enumerate(cases):
        client = stage.client(f"c{number + 1}", **settings)
        case = f"{signal.name} with {settings or 'defaults'}"
        yield f"{case}: it has {in_pool}", status_after(signal, client, server) == in_pool
        yield f"{case}: its node is {in_catalog}", eventually(lambda: health(server, client) == in_catalog)


def server_signals(stage: Stage) -> Checks:
    """Servers stay by default."""
    servers = stage.servers(3)
    observer = servers[0]
    for signal, settings in [(SIGTERM, {"leave_on_terminate": True}), (SIGINT, {"skip_leave_on_interrupt": False})]:
        extra = stage.start(signal.name.lower(), server=True, retry_join=[observer.address], **settings)
        require(lambda: have_formed([*servers, extra]), f"{extra.name} voted")
        case = f"{signal.name} with {settings}"
        yield f"{case}: it has left", status_after(signal, extra, observer) == "left"
        yield f"{case}: it is no longer a peer", eventually(lambda: have_formed(servers))
    for signal, server in zip([SIGTERM, SIGINT], servers[1:]):
        yield f"{signal.name} with defaults: it has failed", status_after(signal, server, observer) == "failed"
        yield f"{signal.name} with defaults: it is still a peer", eventually(lambda: have_formed(servers))
        start(server)
        stage.wait_until_acquainted()


def rejoin_after_leave(stage: Stage) -> Checks:
    """Neither agent has an address to join in its configuration."""
    [server] = stage.servers(1)
    default, rejoining = stage.client("default"), stage.client("rejoining", rejoin_after_leave=True)
    for agent in (default, rejoining):
        stage.output(agent, "leave")
        agent.wait_for_end()
        require(lambda: status(server, agent) == "left" and health(server, agent) == "absent", f"{agent.name} had left")
    # The one that must stay away starts first, so it has more time to come back than the other one needs.
    start(default)
    start(rejoining)
    yield "with the setting, an agent comes back", eventually(lambda: health(server, rejoining) == "passing")
    yield "by default it stays away", status(server, default) == "left" and pool(default) == {"default": "alive"}


def reconnect_timeout(stage: Stage) -> Checks:
    """`advertise_reconnect_timeout`. This is the longest story: members are reaped only every 30 s."""
    [server] = stage.servers(1)
    default, brief = stage.client("default"), stage.client("brief", advertise_reconnect_timeout="1s")
    default.kill()
    brief.kill()
    yield "a failed agent with a short time-out is forgotten", eventually(lambda: status(server, brief) == "absent")
    yield "its node leaves the catalog", eventually(lambda: health(server, brief) == "absent")
    yield "by default it is remembered", eventually(lambda: (status(server, default), health(server, default)) == ("failed", "critical"))


STORIES = [client_signals, server_signals, rejoin_after_leave, reconnect_timeout]
