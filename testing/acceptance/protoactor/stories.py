"""What two nodes do to each other. Each story yields (what, found, expected).

In the stories of `BOTH_WAYS`, `caller` acts on `host`. They run from Go to us and from us to Go, and from Go to Go,
which shows that they expect nothing but what Proto.Actor does itself.
"""

import os
import signal
import time

from nodes import Node

PING_PONGS = int(os.environ.get("PING_PONGS", 1_000_000))
IN_FLIGHT = 1_000
# A member joins or leaves within a few seconds.
SETTLE_SECONDS_MAX = 20


def spawned(caller: Node, host: Node, name: str = "-") -> str:
    """Spawns an echo and returns the name that the host has given it."""
    return caller("spawn", host, "echo", name).removeprefix("spawned ")


def watched(caller: Node, host: Node) -> str:
    """Spawns an echo and watches it. The request after the watch shows that the watch has arrived."""
    name = spawned(caller, host)
    caller("watch", host, name)
    caller("ask", host, name, "there")
    return name


def eventually(ask, expected):
    """Repeats `ask` until it returns what is expected, and returns its last answer."""
    give_up = time.monotonic() + SETTLE_SECONDS_MAX
    while (found := ask()) != expected and time.monotonic() < give_up:
        time.sleep(0.05)  # polling interval; the loop ends on a condition
    return found


def messages(caller: Node, host: Node):
    yield "a request", caller("ask", host, "echo", "hello"), "hello trace= notes=0"
    yield "a header", caller("ask", host, "echo", "hello", "t-1"), "hello trace=t-1 notes=0"
    caller("note", host, "echo", 5_000, 100)
    yield "messages stay in order", caller("ask", host, "echo", "after"), "after trace= notes=5000"
    caller("note", host, "echo", 1, 3_000_000)
    yield "a message of 3 MB", caller("ask", host, "echo", "after"), "after trace= notes=5001"
    yield "a touch", caller("touch", host, "echo"), f"{host.address} echo"
    yield "a request to nobody", caller("ask", host, "nobody", "hello"), "undelivered"
    yield "a touch of nobody", caller("touch", host, "nobody"), "undelivered"


def spawning(caller: Node, host: Node):
    name = spawned(caller, host, "first")
    yield "a spawned actor answers", caller("ask", host, name, "hello"), "hello trace= notes=0"
    yield "its name is taken", caller("spawn", host, "echo", "first"), f"taken {name}"
    yield "unnamed actors differ", spawned(caller, host) != spawned(caller, host), True
    yield "an unknown kind", caller("spawn", host, "unknown", "-"), "refused"


def watching(caller: Node, host: Node):
    for command in ["stop", "poison"]:
        name = watched(caller, host)
        caller(command, host, name)
        yield f"the watch after a {command}", caller("terminated"), f"{name} stopped"
        yield f"a request after a {command}", caller("ask", host, name, "hello"), "undelivered"
    name = watched(caller, host)
    caller("unwatch", host, name)
    caller("ask", host, name, "there")
    caller("stop", host, name)
    yield "it has stopped", eventually(lambda: caller("touch", host, name), "undelivered"), "undelivered"
    caller("watch", host, "nobody")
    # The reason is left out: protoactor-go turns every reason that comes over the wire into "stopped".
    yield "a watch of nobody ends, one that was taken back does not", caller("terminated").split()[0], "nobody"


def kills(caller: Node, host: Node):
    name = watched(caller, host)
    host.kill()
    yield "the watch of a killed node", caller("terminated"), f"{name} addressterminated"
    host.start()
    yield "the host is back", caller("ask", host, "echo", "again"), "again trace= notes=0"
    name = watched(caller, host)
    caller.kill()
    caller.start()
    yield "the caller is back", caller("ask", host, name, "again"), "again trace= notes=0"


def leaving(caller: Node, host: Node):
    caller("watch", host, "echo")
    caller("ask", host, "echo", "there")
    yield "the host leaves", host("leave"), "ok"
    yield "the watch of a node that has left", caller("terminated"), "echo addressterminated"


BOTH_WAYS = [messages, spawning, watching, kills, leaving]


def ping_pong(caller: Node, host: Node):
    started = time.monotonic()
    yield "all have come back", caller("ping-pong", host, "echo", PING_PONGS, IN_FLIGHT), "ok"
    print(f"{PING_PONGS} ping-pongs from {caller.name} to {host.name}: {time.monotonic() - started:.1f} s")


def crashes(caller: Node, host: Node):
    """Both are Go. This shows that the hazards below are real."""
    for command in [("send-unknown", host, "echo"), ("list", host, "MatchPartOfString", "echo")]:
        caller(*command)
        yield f"{command[0]} ends the process with a panic", eventually(host.process.poll, 2), 2
        host.kill()
        host.start()


def hazards(go: Node, ours: Node):
    """Each of these would end the process of protoactor-go, or its stream, if we sent it."""
    yield "we keep an unknown type from Go", ours("ask-unknown", go, "echo"), "undelivered"
    yield "we don't ask old Go for its processes", "old dialect" in ours("list", go), True
    ours("note", go, "echo", 1, 5_000_000)
    ours("note", go, "echo", 20, 1_000_000)
    yield "no batch is too long for Go", ours("ask", go, "echo", "hello"), "hello trace= notes=20"
    yield "we have learned its dialect", ours("dialect", go), "Old"
    yield "a type that we don't know", go("ask-unknown", ours, "echo"), "undelivered"
    go("note", ours, "echo", 20, 1_000_000)
    yield "we take Go's long batches", go("ask", ours, "echo", "hello"), "hello trace= notes=20"


def listing(go: Node, ours: Node):
    name = spawned(go, ours, "first")
    yield "by a part", go("list", ours, "MatchPartOfString", "irs"), f"{ours.address}/{name}"
    yield "by the name", go("list", ours, "MatchExactString", "echo"), f"{ours.address}/echo"
    yield "by a pattern", go("list", ours, "MatchRegex", "^e.*o$"), f"{ours.address}/echo"
    yield "by a broken pattern", "InvalidArgument" in go("list", ours, "MatchRegex", "("), True
    yield "diagnostics", "Echo" in go("diagnose", ours, "echo"), True
    yield "diagnostics of nobody", "NotFound" in go("diagnose", ours, "nobody"), True


def blocks(go: Node, ours: Node):
    name = watched(go, ours)
    ours("block", go)
    yield "Go loses a node that blocks it", go("terminated"), f"{name} addressterminated"
    yield "we send nothing to a blocked node", ours("ask", go, "echo", "hello"), "undelivered"
    ours("unblock", go)
    yield "the block is lifted", ours("ask", go, "echo", "hello"), "hello trace= notes=0"
    ours.kill()
    ours.start()
    go("block", ours("id"))
    yield "we send nothing to a node that blocks us", ours("ask", go, "echo", "hello"), "undelivered"


def freezing(go: Node, ours: Node):
    name = watched(ours, go)
    go.process.send_signal(signal.SIGSTOP)
    yield "the watch of a frozen node", ours("terminated"), f"{name} addressterminated"
    go.process.send_signal(signal.SIGCONT)
    answer = "hello trace= notes=0"
    yield "it has thawed", eventually(lambda: ours("ask", go, name, "hello"), answer), answer


GO_AND_OURS = [hazards, listing, blocks, freezing]


def members(node: Node) -> dict[str, set[str]]:
    """The kinds of each member that the node sees."""
    entries = (entry.partition("=") for entry in node("members").split())
    return {address: set(kinds.split(",")) for address, _, kinds in entries}


def membership(go: Node, ours: Node):
    """Both are members of one cluster."""
    alone = {go.address: {"go-echo", "prototopic"}}
    both = alone | {ours.address: {"echo"}}
    yield "Go sees us", eventually(lambda: members(go), both), both
    yield "we see Go", eventually(lambda: members(ours), both), both
    yield "Go gossips to us by itself", eventually(lambda: ours("dialect", go), "Old"), "Old"
    yield "we answer gossip", go("gossip", ours), "*cluster.GossipResponse"
    yield "Go asks us", go("ask", ours, "echo", "hello"), "hello trace= notes=0"
    yield "we ask Go", ours("ask", go, "echo", "hello"), "hello trace= notes=0"
    yield "no gossip of Go has failed", "sendGossipForMember" in go.log(), False
    ours("leave")
    yield "Go sees us leave", eventually(lambda: members(go), alone), alone
