"""Traffic into the mesh through ingress gateways, out of it through terminating ones, and across mesh gateways."""

import re
import ssl

from applications import LOOPBACK, Named, connect, echoes, is_open, name_at, name_or_closed, request, serve
from lib import tools, x509
from lib.checks import same
from lib.sidecars import until
from pods import HOST, READS
from server import CONSUL_AGENTS, IS_CONSUL, free_port
from stage import becomes

UPGRADE = b"GET / HTTP/1.1\r\nHost: %s\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n"
EVERYTHING = {"Action": "allow", "HTTP": {"PathPrefix": "/"}}


def listener(port, protocol, *services, **fields):
    """A service is a name, or its fields."""
    return {"Port": port, "Protocol": protocol, "Services": [{"Name": it} if isinstance(it, str) else it for it in services]} | fields


def name_for(host, port, path="/", **options):
    return name_or_closed((HOST, port), path, headers=[("Host", host)], **options)


def upgrades(port, host=b"any"):
    with connect(port) as connection:
        connection.sendall(UPGRADE % host)
        return connection.recv(4096).startswith(b"HTTP/1.1 101") and echoes(connection)


def identities(envoy):
    """The services whose certificates it has."""
    chains = [it["cert_chain"] for it in request(envoy.admin, "/certs")[1]["certificates"]]
    return set(re.findall(r"/svc/([\w-]+)", repr(chains)))


def certified(stage, name):
    """The files of a certificate that is its own CA, and of its key."""
    certificate, key = (str(stage.directory / f"{name}.{it}") for it in ["crt", "key"])
    subject = ["-subj", f"/CN={name}", "-addext", f"subjectAltName=DNS:{name}"]
    x509.openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", *subject, "-out", certificate, "-keyout", key)
    return certificate, key


def serving(files, client_ca=None):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*files)
    if client_ca:
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_verify_locations(client_ca)
    return context


def an_ingress_routes_by_port_and_host(stage):
    servers = [stage.service("ledger"), stage.service("site", "http"), stage.service("blog", "http")]
    tcp, web = free_port(), free_port()
    edits = {"RequestHeaders": {"Add": {"x-added": "1"}, "Remove": ["x-secret"]}, "ResponseHeaders": {"Set": {"x-door": "front"}}}
    blog = {"Name": "blog", "Hosts": ["blog.example", "*.blog.example"]} | edits
    stage.write("ingress-gateway", "front", Listeners=[listener(tcp, "tcp", "ledger"), listener(web, "http", "site", blog)])
    for name in ["ledger", "site", "blog"]:
        stage.intend("front", name)
    gateway = stage.registering_gateway("ingress", "front", stage.token("front"))
    until("TCP passes", lambda: is_open((HOST, tcp)))
    hosts = dict.fromkeys(["site.ingress.consul", f"site.ingress.dc1.consul:{web}"], "site")
    hosts |= dict.fromkeys(["blog.example", f"blog.example:{web}", "a.blog.example"], "blog")
    hosts |= dict.fromkeys(["site", "blog.ingress.consul", "ledger.ingress.consul", "blog.example:1"], 404)
    becomes("each host has its service", lambda: {host: name_for(host, web) for host in hosts}, hosts)
    _, body, headers = request((HOST, web), headers=[("Host", "blog.example"), ("x-secret", "1")])
    same((body["headers"]["x-added"], "x-secret" in body["headers"], headers["x-door"]), ("1", False, "front"))
    assert "/svc/front" in body["headers"]["x-forwarded-client-cert"], body
    same(request((HOST, web), headers=[("Host", "site.ingress.consul")])[2]["x-door"], None)
    same(upgrades((HOST, web), b"blog.example"), stage.by_agent(True, consul=False))

    registered = stage.api("agent/service/front")
    same([registered[it] for it in ["Kind", "Address", "Port"]], ["ingress-gateway", HOST, gateway.port])
    same(stage.api("agent/checks")["service:front"]["Type"], "tcp")
    becomes("it reports that it is ready", lambda: request((HOST, gateway.port), "/ready")[0], 200)

    route = {"Match": {"HTTP": {"PathPrefix": "/posts/"}}, "Destination": {"Service": "blog", "PrefixRewrite": "/"}}
    stage.write("service-router", "site", Routes=[route])
    becomes("a router applies", lambda: [name_for("site.ingress.consul", web, it) for it in ["/", "/posts/a"]], ["site", "blog"])
    for name in ["ledger", "site"]:
        stage.intend("front", name, "deny")
    becomes("the gateway itself is denied", lambda: (is_open((HOST, tcp)), name_for("site.ingress.consul", web)), (False, 403))
    same(name_for("blog.example", web), "blog")
    stage.delete("ingress-gateway", "front")
    becomes("its listeners go with the entry", lambda: name_for("blog.example", web), "closed")
    for envoy in [gateway, *servers]:
        envoy.is_content()


def an_ingress_has_tls_and_follows_a_wildcard(stage):
    secure, plain = free_port(), free_port()
    first = stage.service("first", "http")
    named = listener(secure, "http", {"Name": "first", "Hosts": ["first.example"]}, TLS={"Enabled": True})
    stage.write("ingress-gateway", "lobby", Listeners=[named, listener(plain, "http", "*")])
    for name in ["first", "later", "raw"]:
        stage.intend("lobby", name)
    gateway = stage.gateway("ingress", "lobby", stage.token("lobby"))
    trust = ssl.create_default_context(cadata=x509.active(stage.api("connect/ca/roots"))["RootCert"])

    def over_tls(name, host="first.example", port=secure):
        return name_for(host, port, tls=Named(trust, name))

    becomes("TLS passes", lambda: over_tls("first.example"), "first")
    same(over_tls("other.example"), "closed")
    with connect((HOST, secure), Named(trust, "first.example")) as connection:
        names = {name for kind, name in connection.getpeercert()["subjectAltName"] if kind == "DNS"}
    # Consul's CA leaves a dot at the end, with which they match nothing.
    dot = "." if IS_CONSUL else ""
    same(names, {"first.example", f"*.ingress.consul{dot}", f"*.ingress.dc1.consul{dot}"})
    same(name_for("first.example", secure), "closed")
    becomes("the wildcard has the first service", lambda: name_for("first.ingress.consul", plain), "first")

    stage.add("raw")
    stage.external("unmeshed", "http")
    later = stage.service("later", "http")
    becomes("it takes in a new service", lambda: name_for("later.ingress.consul", plain), "later")
    same([name_for(f"{it}.ingress.consul", plain) for it in ["raw", "unmeshed"]], [404, 404])
    same(stage.resolve("later.ingress.consul"), [HOST])

    named["Services"][0]["Hosts"].append("new.example")
    stage.write("ingress-gateway", "lobby", TLS={"Enabled": True}, Listeners=[named, listener(plain, "http", "*")])
    becomes("a new host gets into the certificate", lambda: over_tls("new.example", "new.example"), "first")
    becomes("TLS applies to all listeners", lambda: over_tls("new.example", "later.ingress.consul", plain), "later")
    # Consul's servers keep the link if the sidecar is the last to go.
    stage.api(f"agent/service/deregister/{later.id}", {})
    becomes("the sidecar is gone", lambda: stage.api("catalog/connect/later"), [])
    stage.api("agent/service/deregister/later", {})
    becomes("a service that is gone has no route", lambda: over_tls("new.example", "later.ingress.consul", plain), 404)
    for envoy in [gateway, first, later]:
        envoy.is_content()
    stage.delete("ingress-gateway", "lobby")


def a_terminating_gateway_enforces_intentions(stage):
    for name, protocol in [("mainframe", "tcp"), ("billing", "http"), ("private", "tcp"), ("unlinked", "tcp"), ("keyless", "tcp")]:
        stage.external(name, protocol)
    linked = ["mainframe", "billing", "private", "keyless"]
    stage.write("terminating-gateway", "exit", Services=[{"Name": it} for it in linked])
    for name in ["mainframe", "unlinked", "keyless"]:
        stage.intend("clerk", name)
    stage.intend("owner", "private")
    permissions = [{"Action": "deny", "HTTP": {"PathPrefix": "/admin"}}, EVERYTHING]
    stage.write("service-intentions", "billing", Sources=[{"Name": "clerk", "Permissions": permissions}])
    gateway = stage.gateway("terminating", "exit", stage.gateway_token("exit", "mainframe", "billing", "private", "unlinked"))
    client = stage.service("clerk", upstreams=[*linked, "unlinked"])
    clerk, owner, ports = stage.identity("clerk"), stage.identity("owner"), client.upstreams

    def dial(sni, tls, **options):
        return name_or_closed((HOST, gateway.port), tls=Named(tls, sni), **options)

    becomes("the owner passes", lambda: dial(stage.sni("private"), owner), "private")
    expected = dict.fromkeys(ports, "closed") | {"mainframe": "mainframe", "billing": "billing"}
    becomes("only what is linked and allowed passes", lambda: {name: name_or_closed(port) for name, port in ports.items()}, expected)
    same(identities(gateway), {"mainframe", "billing", "private"})
    same([dial(stage.sni(it), clerk) for it in ["mainframe", "private", "unlinked", "keyless"]], ["mainframe", *["closed"] * 3])
    same([dial(it, owner) for it in [None, "private", stage.sni("v1.private"), stage.sni("private", "dc2")]], ["closed"] * 4)
    same(name_or_closed((HOST, gateway.port)), "closed")
    same([dial(stage.sni("billing"), it) for it in [clerk, owner]], ["billing", 403])
    same(dial(stage.sni("billing"), clerk, headers=[("Host", "private")]), "billing")
    same(name_at(ports["billing"], "/admin"), 403)
    disguised = {dial(stage.sni("billing"), clerk, path=it) for it in ["/x/../admin", "/%61dmin", "//admin"]}
    same(disguised, stage.by_agent({403}, consul={"billing"}))
    same(upgrades(ports["billing"]), stage.by_agent(True, consul=False))
    same(stage.resolve("billing.connect.consul"), [HOST])

    stage.intend("clerk", "private")
    becomes("a new intention applies", lambda: name_or_closed(ports["private"]), "private")
    stage.intend("clerk", "mainframe", "deny")
    becomes("a denial applies", lambda: name_or_closed(ports["mainframe"]), "closed")
    stage.write("terminating-gateway", "exit", Services=[{"Name": "unlinked"}])
    becomes("the links change", lambda: [dial(stage.sni(it), clerk) for it in ["unlinked", "private"]], ["unlinked", "closed"])
    becomes("the caller finds the new link", lambda: name_or_closed(ports["unlinked"]), "unlinked")
    for envoy in [gateway, client]:
        envoy.is_content()


def a_terminating_gateway_has_host_names_tls_and_subsets(stage):
    bank, other, own = (certified(stage, it) for it in ["bank.example", "other.example", "gateway.example"])
    till, local = certified(stage, "till"), certified(stage, "localhost")
    secure, mutual = (serve("http", "bank", tls=serving(bank, it)) for it in [None, own[0]])
    trusting = {"CAFile": bank[0], "SNI": "bank.example"}
    links = {
        "secure": (secure, trusting),
        "mutual": (mutual, trusting | {"CertFile": own[0], "KeyFile": own[1]}),
        "anonymous": (mutual, trusting),
        "misnamed": (secure, trusting | {"SNI": "other.example"}),
        "untrusted": (secure, trusting | {"CAFile": other[0]}),
        # Without SNI, the certificate must have the service's name, or the host name that is dialed.
        "unnamed": (secure, {"CAFile": bank[0]}),
        "till": (serve("http", "till", tls=serving(till)), {"CAFile": till[0]}),
        "dialed": (serve("http", "dialed", tls=serving(local)), {"CAFile": local[0]}),
    }
    for name, (port, _) in links.items():
        stage.external(name, address="localhost" if name == "dialed" else LOOPBACK, Port=port)
    stage.external("hosted", address="localhost")
    for version in ["v1", "v2"]:
        stage.external("legacy", "http", f"legacy-{version}", Meta={"version": version})
    subsets = {it: {"Filter": f"Service.Meta.version == {it}"} for it in ["v1", "v2"]}
    stage.write("service-resolver", "legacy", DefaultSubset="v1", Subsets=subsets)
    names = [*links, "hosted", "legacy"]
    stage.write("terminating-gateway", "border", Services=[{"Name": it} | links.get(it, (0, {}))[1] for it in names])
    for name in names:
        stage.intend("trader", name)
    gateway = stage.gateway("terminating", "border", stage.gateway_token("border", *names))
    client = stage.service("trader", upstreams=names)

    def answers():
        return {name: name_or_closed(port) for name, port in client.upstreams.items()}

    def failures():
        found = answers()
        statistics = gateway.statistics()
        counters = [f"{stage.sni('misnamed')}.ssl.fail_verify_san", f"{stage.sni('untrusted')}.ssl.fail_verify_error"]
        counters.append(f"{stage.sni('anonymous')}.upstream_cx_total")
        return found, [bool(statistics.get(f"cluster.{it}")) for it in counters]

    expected = dict.fromkeys(names, "closed") | {"secure": "bank", "mutual": "bank", "hosted": "hosted", "legacy": "legacy-v1"}
    expected |= {"unnamed": stage.by_agent("closed", "bank"), "till": "till", "dialed": "dialed"}
    becomes("the gateway checks who answers", failures, (expected, [True] * 3))
    for version in ["v1", "v2"]:
        stage.write("service-resolver", "legacy", DefaultSubset=version, Subsets=subsets)
        becomes("the subset applies", lambda: {name_at(client.upstreams["legacy"]) for _ in range(10)}, {f"legacy-{version}"})
    for envoy in [gateway, client]:
        envoy.is_content()


def a_service_fails_over_to_one_behind_a_terminating_gateway(stage):
    server = stage.service("modern", "http")
    stage.external("fallback", "http")
    stage.write("terminating-gateway", "rear", Services=[{"Name": "fallback"}])
    stage.write("service-resolver", "modern", Failover={"*": {"Service": "fallback"}})
    for name in ["modern", "fallback"]:
        stage.intend("teller", name)
    gateway = stage.gateway("terminating", "rear", stage.gateway_token("rear", "fallback"))
    client = stage.service("teller", upstreams=["modern"])
    gateway.wait()

    def names():
        return {name_or_closed(client.upstreams["modern"]) for _ in range(5)}

    becomes("the first choice answers", names, {"modern"})
    stage.set_health("modern", "critical")
    # Consul's agent asks the gateway for the first choice's server name, which it doesn't have.
    becomes("it fails over", names, stage.by_agent({"fallback"}, consul={503}))
    stage.set_health("modern", "passing")
    becomes("it comes back", names, {"modern"})
    for envoy in [gateway, client, server]:
        envoy.is_content()


def a_terminating_gateway_follows_a_wildcard(stage):
    stage.external("any-old")
    stage.write("terminating-gateway", "any", Services=[{"Name": "*"}])
    try:
        token = stage.token_with('service_prefix "any" { policy = "write" }\nnode_prefix "" { policy = "read" }')
        gateway, visitor = stage.registering_gateway("terminating", "any", token), stage.identity("visitor")
        for name in ["any-old", "any-new"]:
            stage.intend("visitor", name)

        def answers():
            return [name_or_closed((HOST, gateway.port), tls=Named(visitor, stage.sni(it))) for it in ["any-old", "any-new"]]

        becomes("it has the first service", answers, ["any-old", "closed"])
        stage.external("any-new")
        becomes("it takes in a new one", answers, ["any-old", "any-new"])
        stage.api("catalog/deregister", {"Node": "outside", "ServiceID": "any-old"})
        becomes("it drops one that is gone", answers, ["closed", "any-new"])
        becomes("it drops its key", lambda: identities(gateway), {"any-new"})
        gateway.is_content()
    finally:
        # The wildcard would make it an instance of each later service.
        stage.delete("terminating-gateway", "any")


def a_mesh_gateway_routes_by_name_without_keys(stage):
    servers = [stage.service("depot", "http", instance=f"depot-{it}", Meta={"version": it}) for it in ["v1", "v2"]]
    stage.write("service-resolver", "depot", Subsets={"v2": {"Filter": "Service.Meta.version == v2"}})
    stage.intend("courier", "depot")
    if not (IS_CONSUL or CONSUL_AGENTS):
        weak = stage.token_with('service "depot" { policy = "write" } node "outside" { policy = "write" }')
        impostor = {"Kind": "mesh-gateway", "ID": "impostor", "Port": 1}
        in_catalog = {"Node": "outside", "Address": HOST, "Service": impostor | {"Service": "depot"}}
        for path, body in [("agent/service/register", impostor | {"Name": "depot"}), ("catalog/register", in_catalog)]:
            same(tools.call(stage.agent.http_port, "PUT", path, body, weak), 403)
    gateway = stage.gateway("mesh", "bridge", stage.token_with(READS + 'service "bridge" { policy = "write" } mesh = "write"'))
    courier, stranger = stage.identity("courier"), stage.identity("stranger")

    def dial(sni, tls=courier):
        return name_or_closed((HOST, gateway.port), tls=Named(tls, sni))

    def names(sni):
        return {dial(sni) for _ in range(10)}

    becomes("both instances answer", lambda: names(stage.sni("depot")), {"depot-v1", "depot-v2"})
    becomes("a subset has its own name", lambda: names(stage.sni("v2.depot")), {"depot-v2"})
    same(dial(stage.sni("depot"), stranger), 403)
    same(identities(gateway), set())
    same([dial(it) for it in [None, stage.sni("absent"), stage.sni("depot", "dc9")]], ["closed"] * 3)
    # The name of a static cluster must not lead to the agent's gRPC port.
    connections = gateway.statistics()["cluster.local_agent.upstream_cx_total"]
    dial("local_agent")
    same(gateway.statistics()["cluster.local_agent.upstream_cx_total"] > connections, stage.by_agent(False, consul=True))
    stage.set_health("depot-v2", "critical")
    becomes("a critical instance gets nothing", lambda: names(stage.sni("depot")), {"depot-v1"})
    for envoy in [gateway, *servers]:
        envoy.is_content()


TESTS = [
    an_ingress_routes_by_port_and_host,
    a_terminating_gateway_enforces_intentions,
    a_mesh_gateway_routes_by_name_without_keys,
]
LONG_TESTS = [
    an_ingress_has_tls_and_follows_a_wildcard,
    a_terminating_gateway_has_host_names_tls_and_subsets,
    a_service_fails_over_to_one_behind_a_terminating_gateway,
    a_terminating_gateway_follows_a_wildcard,
]
