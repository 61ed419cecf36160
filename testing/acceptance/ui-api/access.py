"""Why a token may do something. Each verdict is compared with that of the authorizer."""

import uuid

from world import Checks, World

# What is asked, and the deciding policy in dc1 and in dc2.
CASES = [
    ("key", "a/b", "write", "app", "app"),
    ("key", "a/exact", "write", "app", "app"),
    ("key", "a/secret/b", "read", "limits", "limits"),
    ("key", "b", "list", "limits", "only-dc2"),
    ("service", "web", "write", 'service identity "web"', 'service identity "web"'),
    ("intention", "web", "read", 'service identity "web"', 'service identity "web"'),
    ("intention", "web", "write", 'service identity "web"', 'service identity "web"'),
    ("intention", "db", "write", "app", "app"),
    ("intention", "*", "write", "", ""),
    ("node", "n", "write", 'node identity "n"', 'builtin/dns ""|service identity "web"'),
    ("query", "q", "read", 'builtin/dns ""', 'builtin/dns ""'),
    ("mesh", "", "write", "app", "app"),
    ("peering", "", "write", "limits", "limits"),
    ("event", "e", "read", "", ""),
    ("acl", "", "read", "", ""),
]
APP = """key_prefix "a/" { policy = "write" }  key "a/exact" { policy = "read" }
service "db" { policy = "deny"  intentions = "write" }
key_prefix "a/secret/" { policy = "write" }  operator = "write" """
LIMITS = 'key_prefix "" { policy = "read" }  key_prefix "a/secret/" { policy = "deny" }  peering = "read"'


def checks(world: World) -> Checks:
    server, app, limits = world.server, world.policy("app", APP), world.policy("limits", LIMITS)
    grants = {
        "Policies": [app, world.policy("only-dc2", 'key "b" { policy = "write" }', Datacenters=["dc2"])],
        "Roles": [world.copied("role", {"Name": "team", "Policies": [limits], "ServiceIdentities": [{"ServiceName": "web"}]})],
        "NodeIdentities": [{"NodeName": "n", "Datacenter": "dc1"}],
        "TemplatedPolicies": [{"TemplateName": "builtin/dns"}],
    }
    token = server.put("acl/token", grants)
    secret, accessor = token["SecretID"], token["AccessorID"]
    for resource, name, access, *policies in CASES:
        for datacenter, there, policy in zip(["dc1", "dc2"], [server, world.far], policies):
            asked = [{"Resource": resource, "Segment": name, "Access": access}]
            allowed = there.ask("internal/acl/authorize", secret, "POST", asked)[0]["Allow"]
            path = f"acl/explain?dc={datacenter}&resource={resource}&name={name}&access={access}"
            own = there.ask(path, secret)
            yield path, (own["Allowed"], "|".join(it["Policy"] for it in own["Rules"] if it["Decides"])), (allowed, policy)
            yield f"{path} by accessor", world.client.ask(f"{path}&accessor={accessor}"), own
    path = "acl/explain?resource=key&access=write"
    yield "rules", server.ask(f"{path}&name=a/b", secret)["Rules"], [
        {"Rule": 'key_prefix "a/" { policy = "write" }', "Policy": "app", "PolicyID": app["ID"], "Role": "", "Decides": True},
        {"Rule": 'key_prefix "" { policy = "read" }', "Policy": "limits", "PolicyID": limits["ID"], "Role": "team",
         "Decides": False},
    ]  # fmt: skip
    yield "scope", "only-dc2 does not apply in datacenter dc1" in server.ask(f"{path}&name=b", secret)["Reason"], True
    for agent in world.agents:
        yield f"{agent.node}: anonymous", agent.ask(path, "")["Reason"], "No rule matches, and the default policy is deny."
        yield f"{agent.node}: without acl:read", agent.ask(f"{path}&accessor={accessor}", secret), 403
        yield f"{agent.node}: unknown accessor", agent.ask(f"{path}&accessor={uuid.uuid4()}"), 404
        yield f"{agent.node}: login methods", [agent.ask("acl/login-methods", it) for it in ["", "unknown"]], [[], []]
    for query in ["access=read", "resource=key", "resource=node&access=list", "resource=key&access=read&accessor=x"]:
        yield query, server.ask(f"acl/explain?{query}"), 400
