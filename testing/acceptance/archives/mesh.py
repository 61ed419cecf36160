"""The config entries, the intentions, the virtual IPs and the CA that go into an archive, and what must be true after a restore."""

import pathlib
import subprocess
from collections.abc import Callable
from typing import Any

from lib import dns
from lib.checks import SECONDS_MAX
from server import Server

Call = Callable[..., Any]

ENABLED = "-hcl=connect { enabled = true }"
KINDS = ["ConfigEntry", "ConnectCA", "ConnectCAProviderState", "ConnectCAConfig"]
ROUTE = {"Match": {"HTTP": {"PathPrefix": "/v2"}}, "Destination": {"ServiceSubset": "v2", "RequestTimeout": "1.5s"}}
ENTRIES = [
    {"Kind": "proxy-defaults", "Name": "global", "Config": {"limit": 7, "deep": {"list": ["a", 0.5, True]}}},
    {"Kind": "service-defaults", "Name": "web", "Protocol": "http"},
    {"Kind": "service-resolver", "Name": "web", "ConnectTimeout": "15s", "Subsets": {"v2": {"OnlyPassing": True}}},
    {"Kind": "service-splitter", "Name": "web", "Splits": [{"Weight": 66.67}, {"Weight": 33.33, "ServiceSubset": "v2"}]},
    {"Kind": "service-router", "Name": "web", "Routes": [ROUTE]},
    {"Kind": "ingress-gateway", "Name": "in", "Listeners": [{"Port": 80, "Services": [{"Name": "db"}]}]},
    {"Kind": "terminating-gateway", "Name": "out", "Services": [{"Name": "billing", "CAFile": "/ca", "SNI": "billing.test"}]},
]
PERMISSION = {"Action": "allow", "HTTP": {"PathExact": "/", "Methods": ["GET"]}}
# Consul 1.8 has none of these kinds.
NEWER_ENTRIES = [
    {"Kind": "service-intentions", "Name": "web", "Sources": [{"Name": "ui", "Permissions": [PERMISSION]}]},
    {"Kind": "mesh", "TransparentProxy": {"MeshDestinationsOnly": True}, "Meta": {"owner": "ops"}},
    {"Kind": "exported-services", "Name": "default", "Services": [{"Name": "web", "Consumers": [{"PeerName": "far"}]}]},
]
NODE = {"Node": "edge", "Address": "10.0.0.6"}
# Not in the order of their names, so a server that gave out new addresses would give different ones.
NATIVE = ["zebra", "gone", "ant"]
WITH_VIRTUAL_IPS = ["web", "billing", "zebra", "ant"]
LINKS = "/v1/catalog/gateway-services/"
QUESTIONS = [
    *(f"/v1/config/{entry['Kind']}" for entry in ENTRIES),
    "/v1/connect/ca/roots",
    "/v1/connect/ca/configuration",
    "/v1/connect/intentions/check?source=web&destination=db",
    "/v1/connect/intentions/check?source=other&destination=db",
    "/v1/health/connect/web",
    "/v1/health/connect/billing",
    "/v1/health/ingress/db",
    "/v1/catalog/node/edge",
]
NEWER_QUESTIONS = [*(f"/v1/config/{entry['Kind']}" for entry in NEWER_ENTRIES), "/v1/connect/intentions"]


def comparable(answer: Any) -> Any:
    """An answer with its roots in order, and with the name that `PeerName` has since Consul 1.14."""
    if isinstance(answer, list | tuple):
        return type(answer)(map(comparable, answer))
    if not isinstance(answer, dict):
        return answer
    if "Roots" in answer:
        return answer | {"Roots": sorted(answer["Roots"], key=lambda root: root["ID"])}
    if list(answer) == ["PeerName"]:
        return {"Peer": answer["PeerName"]}
    return {name: comparable(value) for name, value in answer.items()}


def questions(version: str) -> list[str]:
    """What a Consul of this version can be asked."""
    return QUESTIONS if version.startswith("1.8.") else QUESTIONS + NEWER_QUESTIONS


def register(server: Server, call: Call, name: str, **fields: Any) -> None:
    call(server, "PUT", "/v1/catalog/register", NODE | {"Service": {"Service": name, "Port": 443} | fields})


def virtual_ips(server: Server, names: list[str]) -> list[str]:
    answers = (dns.ask_udp(server.dns_port, dns.question(f"{name}.virtual.consul"), SECONDS_MAX) for name in names)
    return [record.data for answer in answers for record in dns.read(answer).answer]


def links(server: Server, call: Call) -> list[tuple]:
    found = call(server, "GET", f"{LINKS}in") + call(server, "GET", f"{LINKS}out")
    return [(it["Gateway"]["Name"], it["Service"]["Name"], it.get("Port"), it.get("SNI")) for it in found]


def of_gateways(old: Server, new: Server, call: Call, version: str) -> list[tuple[bool, str, object]]:
    """The links and the virtual IPs are back, and a new service gets an address that nobody has."""
    linked, before, after = links(new, call), *(virtual_ips(it, WITH_VIRTUAL_IPS) for it in (old, new))
    register(new, call, "later", Connect={"Native": True})
    later = virtual_ips(new, ["later"])
    return [
        (linked == [("in", "db", 80, None), ("out", "billing", None, "billing.test")], "gateways have their services", linked),
        # Consul has them since 1.11.
        (before == after or version.startswith(("1.8.", "1.9.", "1.10.")), "virtual IPs are the same", (before, after)),
        (len({*after, *later}) == len(WITH_VIRTUAL_IPS) + 1, "each service has a virtual IP of its own", (after, later)),
    ]


def fill(server: Server, call: Call, version: str) -> None:
    """Writes the entries, their gateways and two intentions with ids, and rotates the root."""
    server.wait_for("/v1/connect/ca/roots", lambda found: found["Roots"])
    for entry in ENTRIES if version.startswith("1.8.") else ENTRIES + NEWER_ENTRIES:
        call(server, "PUT", "/v1/config", entry if version.startswith("1.13.") else comparable(entry))
    for name in NATIVE:
        register(server, call, name, Connect={"Native": True})
    call(server, "PUT", "/v1/catalog/deregister", NODE | {"ServiceID": "gone"})
    register(server, call, "in", Kind="ingress-gateway")
    register(server, call, "out", Kind="terminating-gateway")
    for source, action in (("*", "deny"), ("web", "allow")):
        intention = {"SourceName": source, "DestinationName": "db", "Action": action, "Meta": {"by": "ops"}}
        call(server, "POST", "/v1/connect/intentions", intention)
    settings = {"PrivateKeyType": "ec", "PrivateKeyBits": 384, "LeafCertTTL": "48h", "IntermediateCertTTL": "8760h"}
    call(server, "PUT", "/v1/connect/ca/configuration", {"Provider": "consul", "Config": settings})


def afterwards(old: Server, new: Server, call: Call, directory: pathlib.Path) -> list[tuple[bool, str, object]]:
    """The restored CA signs certificates that both of the old cluster's roots vouch for."""
    before = call(old, "GET", "/v1/connect/ca/roots")
    new.wait_for("/v1/agent/connect/ca/roots", lambda found: found["ActiveRootID"] == before["ActiveRootID"])
    leaf = call(new, "GET", "/v1/agent/connect/ca/leaf/web")
    (directory / "leaf.pem").write_text(leaf["CertPEM"])
    outcomes: list[tuple[bool, str, object]] = [
        (len(before["Roots"]) == 2, "the root was rotated", before),
        (before["TrustDomain"] in leaf["ServiceURI"], "the trust domain is the same", leaf["ServiceURI"]),
    ]
    for root in before["Roots"]:
        (directory / "root.pem").write_text(root["RootCert"])
        command = ["openssl", "verify", "-CAfile", "root.pem", "-untrusted", "leaf.pem", "leaf.pem"]
        done = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
        which = "active" if root["Active"] else "former"
        outcomes.append((done.returncode == 0, f"the {which} root vouches for a new leaf", done.stderr))
    return outcomes
