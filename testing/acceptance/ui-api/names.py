"""Why an instance is not in DNS, compared with real answers; and maintenance from a different agent."""

from lib import dns
from world import ROOT, Checks, Node, World

# By node: the instance's address, its check, and a word of the reason why it is left out. Its port is its position.
INSTANCES = {
    "fine": ("", None, ""),
    "named": ("host.example", None, ""),
    "warned": ("", {"Status": "warning", "ServiceID": "web"}, "only_passing"),
    "failed": ("", {"Status": "critical", "ServiceID": "web"}, 'service check "c" is critical'),
    "down": ("", {"Status": "critical"}, 'node check "c" is critical'),
    "resting": ("", {"Status": "critical", "CheckID": "_operator_maintenance"}, "node is in maintenance"),
    "nowhere": ("a..b", None, "no IP address"),
    "hidden": ("", None, "lacks node:read"),
}
RULES = 'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" } node "hidden" { policy = "deny" }'


def ports(agent: Node, name: str) -> list[int]:
    answer = dns.read(dns.ask_tcp(agent.dns_port, dns.question(name, "SRV")))
    return sorted(int(record.data.split()[2]) for record in answer.answer)


def reasons(explanation: dict) -> dict[str, str]:
    return {it["Node"]: " ".join(it["Reasons"]) for it in explanation["Excluded"]}


def checks(world: World) -> Checks:
    server, token, path = world.server, world.token(RULES), "explain/dns/web?dc=dc1"
    for port, (node, (address, check, _)) in enumerate(INSTANCES.items(), 1):
        entry = {"Node": node, "Address": f"127.0.1.{port}", "Service": {"Service": "web", "Address": address, "Port": port}}
        server.put("catalog/register", entry | {"Checks": [{"Name": "c"} | check] if check else []})
    for agent in world.agents:
        for secret, word in [("unknown", "refuse the token"), ("", "lacks service:read")]:
            agent.put("agent/token/dns", {"Token": secret})
            found = word in reasons(agent.ask(path))["fine"], ports(agent, "web.service.dc1.consul")
            yield f"{agent.node}: {word}", found, (True, [])
        agent.put("agent/token/dns", {"Token": token})
        explanation = agent.ask(path)
        why, served = reasons(explanation), ports(agent, explanation["Name"])
        yield f"{agent.node}: as in DNS", [port for port, node in enumerate(INSTANCES, 1) if node not in why], served
        yield f"{agent.node}: included", explanation["Included"], 2 if agent is world.client else 3
        yield f"{agent.node}: reasons", [text for node, text in why.items() if INSTANCES[node][2] not in text], []
        yield f"{agent.node}: hidden from the caller", set(why) - set(reasons(agent.ask(path, token))), {"hidden"}
        yield f"{agent.node}: note", "Only SRV" in explanation["Notes"][0], True
    for name, word in [("a.b", "has a dot"), ("a" * 64, "63 bytes")]:
        server.put("catalog/register", {"Node": "fine", "SkipNodeUpdate": True, "Service": {"Service": name}})
        yield word, word in reasons(server.ask(f"explain/dns/{name}"))["fine"], True
    yield "DNS agrees about the dot", ports(server, "a.b.service.consul"), []
    yield "DNS is off", "does not serve DNS" in world.alone("no-dns", "-dns-port=-1").ask(path)["Notes"][0], True
    yield from maintenance(server, world.client)


def maintenance(server: Node, client: Node) -> Checks:
    client.put("agent/service/register", {"Name": "api", "Port": 80})
    server.wait_for(f"/v1/catalog/service/api?token={ROOT}", bool)
    session = server.put("session/create", {"Node": "client"})["ID"]
    reserved = {"_operator_maintenance": "", "_operator_maintenance:api": "api"}
    for check, service in (reserved | {"_operator_maintenance_not": ""}).items():
        entry = {"CheckID": check, "ServiceID": service, "Name": "Maintenance", "Status": "critical"}
        server.put("catalog/register", {"Node": "client", "SkipNodeUpdate": True, "Check": entry})
    yield "sessions stay", len(server.ask(f"session/info/{session}")), 1
    # An agent that starts removes the checks that it doesn't know, in the order of their ids.
    client.kill()
    client.launch()
    server.wait_for(f"/v1/health/node/client?token={ROOT}", lambda checks: "_maintenance_not" not in str(checks))
    yield "it stays", {it["CheckID"] for it in server.ask("health/node/client")}, {*reserved, "serfHealth"}
    for check in reserved:
        yield f"out of DNS with {check}", ports(server, "api.service.consul"), []
        server.put("catalog/deregister", {"Node": "client", "CheckID": check})
    yield "back in DNS", ports(server, "api.service.consul"), [80]
