"""docs/reference/dns.md, and the examples of docs/operating/prepared-queries.md."""

import re

from lib import dns
from lib.checks import call, same
from pages import agree, blocks, code, open_server, read, rows, shell
from server import Server

PAGE = read("docs/reference/dns.md")
NAMES = [name for row in rows(PAGE, "name", "finds") for name in code(row[0])]


def ask(server: Server, name: str, kind: str = "A", **options) -> dns.Message:
    return dns.read(dns.ask_udp(server.dns_port, dns.question(name, kind, **options), seconds=30))


def register(server: Server, node: str, address: str, **service) -> None:
    call(server.http_port, "catalog/register", {"Node": node, "Address": address, "Service": service})


def the_page_has_the_kinds_of_names_of_the_code(_: Server) -> None:
    function = re.search(r"(?s)fn of_kind.*?\n\}", read("crates/front/dns/src/name.rs"))[0]
    served = "".join(line for line in function.splitlines() if "=> Lookup::Nothing" not in line)
    agree(re.findall(r"\.([a-z]+)", " ".join(NAMES)), re.findall(r'"(\w+)"', served))


def the_page_has_the_dns_settings_of_the_code(_: Server) -> None:
    # A test of the crate `cli` keeps that list equal to the code.
    served = re.findall(r"(?m)^dns_config\.([\w.]+) \|", read("crates/program/config/keys.txt"))
    agree((key for row in rows(PAGE.split("In `dns_config`:")[1], "key") for key in code(row[0])), served)


def the_queries_get_the_answers_of_the_page(server: Server) -> None:
    first, registrations = blocks(PAGE, "sh")
    shell(server, registrations)
    assert "1 1 80 n1.node.dc1.consul." in shell(server, first)
    for query, expected in rows(PAGE, "query", "answer"):
        message = ask(server, *code(query)[0].split())
        same((query, [record.data for record in message.answer] or message.rcode), (query, code(expected) or expected))
        if expected in ("NOERROR", "NXDOMAIN"):
            same([record.kind for record in message.authority], ["SOA"])


def each_form_of_name_is_answered(server: Server) -> None:
    ports = [{"Name": "http", "Port": 80, "Default": True}]
    register(server, "n3", "10.0.0.3", Service="api", Tags=["v1"], Ports=ports)
    register(server, "n3", "10.0.0.3", Service="proxy", Kind="connect-proxy", Port=1, Proxy={"DestinationServiceName": "api"})
    register(server, "n3", "10.0.0.3", Service="door", Kind="ingress-gateway")
    listener = {"Port": 80, "Services": [{"Name": "api"}]}
    call(server.http_port, "config", {"Kind": "ingress-gateway", "Name": "door", "Listeners": [listener]})
    virtual = call(server.http_port, "catalog/connect/api")[0]["ServiceTaggedAddresses"]["consul-virtual"]["Address"]
    shell(server, """curl -f localhost:8500/v1/query -d '{"Name": "q", "Service": {"Service": "api"}}'""")
    words = {"SERVICE": "api", "TAG": "v1", "PORT": "http", "QUERY": "q", "PROTOCOL": "udp", "NODE": "n3", "HEX": "0a000003"}
    for form in NAMES:
        address = virtual if "virtual" in form else "10.0.0.3"
        for datacenter in ["", ".dc1", ".dc1.dc"] + ([] if "QUERY" in form or "virtual" in form else [".all-dcs"]):
            name = re.sub("[A-Z]+", lambda word: words[word[0]], form) + f"{datacenter}.consul"
            same((name, [record.data for record in ask(server, name).answer]), (name, [address]))


def answers_are_cut_and_cached_as_the_page_says(server: Server) -> None:
    (ttls,) = re.findall(r'`(\{"\*".*?)`', PAGE)
    (limit,) = (int(row[1]) for row in rows(PAGE, "key") if row[0] == "`udp_answer_limit`")
    with open_server(f"dns_config {{ enable_truncate = true, service_ttl = {ttls.replace(':', ' =')} }}") as tuned:
        for agent, is_marked, ttl in ((server, False, 0), (tuned, True, 5)):
            for number in range(10):
                register(agent, f"many-{number}", f"10.0.1.{number}", Service="many")
            message = ask(agent, "many.service.consul")
            same((len(message.answer), "tc" in message.flags, message.answer[0].ttl), (limit, is_marked, ttl))
            same(len(ask(agent, "many.service.consul", edns=1232).answer), 10)
        register(tuned, "db", "10.0.2.1", Service="db-main")
        same(ask(tuned, "db-main.service.consul").answer[0].ttl, 0)


def prepared_queries_work_as_their_page_says(_: Server) -> None:
    plain, template = blocks(read("docs/operating/prepared-queries.md"), "sh")
    with open_server() as server:
        register(server, "old", "10.0.0.1", Service="web", Port=80)
        register(server, "new", "10.0.0.2", Service="web", Port=80, Tags=["canary"])
        printed = shell(server, plain)
        assert '"Node":"old"' in printed and '"Node":"new"' not in printed, printed
        same(re.findall(r"(\w+)\.node\.dc1", printed), ["old"])
        same(sorted(re.findall(r"(\w+)\.node\.dc1", shell(server, template))), ["new", "old"])


TESTS = [
    the_page_has_the_kinds_of_names_of_the_code,
    the_page_has_the_dns_settings_of_the_code,
    the_queries_get_the_answers_of_the_page,
    each_form_of_name_is_answered,
    answers_are_cut_and_cached_as_the_page_says,
    prepared_queries_work_as_their_page_says,
]
