"""Intentions, config entries, a proxy and a native service for the shop."""

HTTP_RULES = [{"Action": "allow", "HTTP": {"PathPrefix": "/v2/", "Methods": ["GET"]}}]


def intend(agent, destination, *sources, **fields):
    assert agent.api("config", {"Kind": "service-intentions", "Name": destination, "Sources": sources} | fields)


def speak_http(agent, name):
    return agent.api("config", {"Kind": "service-defaults", "Name": name, "Protocol": "http"})


def fill(agent):
    speak_http(agent, "search")
    agent.api("config", {"Kind": "service-splitter", "Name": "search", "Splits": [{"Weight": 100}]})
    intend(agent, "*", {"Name": "*", "Action": "deny", "Description": "Closed unless allowed"})
    intend(agent, "search", {"Name": "web", "Permissions": HTTP_RULES})
    intend(agent, "ledger", {"Name": "billing", "Action": "allow", "Description": "Books invoices"})
    intend(agent, "billing", {"Name": "checkout", "Action": "allow"})
    upstreams = [
        {"DestinationName": "ledger", "LocalBindPort": 9191},
        {"DestinationName": "web", "Datacenter": "west", "LocalBindPort": 9192},
    ]
    proxy = {"DestinationServiceName": "billing", "DestinationServiceID": "billing", "Upstreams": upstreams}
    agent.register("books-1", "ledger", Connect={"Native": True})
    agent.register("books-1", "billing")
    agent.register("books-1", "billing-sidecar-proxy", Kind="connect-proxy", Port=21000, Proxy=proxy)
