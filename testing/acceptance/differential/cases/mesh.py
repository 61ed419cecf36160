"""The routes of the service mesh and of peering. The reference has both switched off, which is its default."""

from story import case

INTENTION = "connect/intentions/11111111-2222-3333-4444-555555555555"
PAIR = "?source=a&destination=b"
VIEWS = ["catalog/connect", "catalog/gateway-services", "health/connect", "health/ingress"]


def last_words(text: str) -> str:
    """What clients look for. Before it, Quorate says that it has no such feature, and Consul may name a gRPC code."""
    return text.split(": ")[-1].split(" = ")[-1] if isinstance(text, str) else text


@case
def what_is_refused(both):
    reads = ["agent/connect/ca/roots", "agent/connect/ca/leaf/web", "connect/ca/roots", "connect/ca/configuration"]
    reads += ["connect/intentions", INTENTION, f"connect/intentions/check{PAIR}", f"connect/intentions/exact{PAIR}"]
    reads += ["connect/intentions/match?by=source&name=a", "discovery-chain/web", "peerings", "peering/other"]
    for route in reads:
        both.get(f"/v1/{route}", select=last_words)
    for method, route, body in [
        ("POST", "agent/connect/authorize", {"Target": "a", "ClientCertURI": "spiffe://a/ns/default/dc/dc1/svc/b"}),
        ("PUT", "connect/ca/configuration", {"Provider": "consul"}),
        ("POST", "connect/intentions", {"SourceName": "a", "DestinationName": "b", "Action": "allow"}),
        ("DELETE", INTENTION, None),
        ("PUT", "config", {"Kind": "service-intentions", "Name": "b", "Sources": [{"Name": "a", "Action": "allow"}]}),
        ("POST", "peering/token", {"PeerName": "other"}),
        ("DELETE", "peering/other", None),
    ]:
        both.request(method, f"/v1/{route}", body, select=last_words)


@case
def what_is_empty(both):
    both.put("/v1/catalog/register", {"Node": "host", "Address": "10.0.0.1", "Service": {"Service": "web"}})
    for view in VIEWS:
        for rest in ["", "web", "web?stale", "web?tag=a&passing&near=_agent", "web?ns=a", "web?dc=dc9", "web?index=x"]:
            both.get(f"/v1/{view}/{rest}")
    both.get("/v1/catalog/connect/web?filter=ServicePort==0")
    both.get("/v1/health/connect/web?filter=Service.Port==0")
    both.get("/v1/config/service-defaults")
    both.get("/v1/config/service-defaults/web", select=lambda text: text.startswith("Config entry not found"))


@case
def empty_lists_wait(both):
    # With `near`, Consul answers both requests from the same backend, so that the first one's index counts.
    for route in [*(f"{view}/web" for view in VIEWS), "config/service-defaults"]:
        index = both.get(f"/v1/{route}?near=_agent").take_header("X-Consul-Index")
        both.get(f"/v1/{route}?near=_agent&index={index}&wait=300ms").took(0.3, 5)
