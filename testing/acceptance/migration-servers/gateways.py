"""The links of gateways and the virtual IPs, which every move must keep."""

from lib import dns
from lib.agents import DNS_PORT, Agent, wait_until
from lib.checks import SECONDS_MAX, same
from secured import get, put

NODE = {"Node": "edge", "Address": "127.0.4.1"}
ENTRIES = [
    {"Kind": "terminating-gateway", "Name": "out", "Services": [{"Name": "billing"}]},
    {"Kind": "ingress-gateway", "Name": "in", "Listeners": [{"Port": 1, "Services": [{"Name": "web"}]}]},
]


def register(address: str) -> None:
    for entry in ENTRIES:
        put(address, "catalog/register", NODE | {"Service": {"Service": entry["Name"], "Kind": entry["Kind"], "Port": 443}})


def add_native(address: str, name: str) -> str | None:
    """Registers a service, and returns its virtual IP."""
    put(address, "catalog/register", NODE | {"Service": {"Service": name, "Port": 443, "Connect": {"Native": True}}})
    [instance] = get(address, f"catalog/service/{name}")
    return (instance.get("ServiceTaggedAddresses") or {}).get("consul-virtual", {}).get("Address")


def assign_virtual_ips(address: str) -> dict[str, str]:
    """The names are out of order, so servers that gave out new addresses would give different ones."""
    return {name: add_native(address, name) for name in ("zebra", "ant")}


def resolve(agent: Agent, name: str) -> list[str]:
    answer = dns.ask_udp(DNS_PORT, dns.question(f"{name}.consul"), SECONDS_MAX, agent.address)
    return [record.data for record in dns.read(answer).answer]


def assert_kept(agent: Agent, virtual_ips: dict[str, str]) -> None:
    """Also adds a service to `virtual_ips`, to show that these servers give out no address twice."""
    links = [link for entry in ENTRIES for link in agent.get(f"/v1/catalog/gateway-services/{entry['Name']}")]
    same([(it["Gateway"]["Name"], it["Service"]["Name"]) for it in links], [("out", "billing"), ("in", "web")])
    same([resolve(agent, name) for name in ("web.ingress", "billing.connect")], [[NODE["Address"]]] * 2)
    if not virtual_ips:
        return
    name = f"later-{len(virtual_ips)}"
    address = add_native(agent.address, name)
    assert address and address not in virtual_ips.values(), (address, virtual_ips)
    virtual_ips[name] = address
    # DNS may ask a follower.
    wait_until(lambda: resolve(agent, f"{name}.virtual"), SECONDS_MAX, f"{name} was in DNS")
    same({it: resolve(agent, f"{it}.virtual") for it in virtual_ips}, {it: [ip] for it, ip in virtual_ips.items()})
