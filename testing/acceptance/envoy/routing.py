"""Traffic through two sidecars, and what config entries do to it."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor

import grpc
from applications import LOOPBACK, connect, echoes, grpc_name, is_open, name_at, request, serve
from lib.checks import same
from lib.sidecars import until
from server import free_port
from stage import becomes, text, typed


def names(port, count=20):
    return {name_at(port) for _ in range(count)}


def each_protocol_is_carried(stage):
    protocols = ["tcp", "http", "http2", "grpc"]
    servers = [stage.service(f"p-{protocol}", protocol) for protocol in protocols]
    path = stage.directory / "upstream.sock"
    for protocol in protocols:
        stage.intend("p-client", f"p-{protocol}")
    client = stage.service("p-client", upstreams=[f"p-{protocol}" for protocol in protocols])
    ports = client.upstreams
    until("TCP passes", lambda: is_open(ports["p-tcp"]))
    becomes("HTTP passes", lambda: name_at(ports["p-http"]), "p-http")
    assert "/svc/p-client" in request(ports["p-http"])[1]["headers"]["x-forwarded-client-cert"]
    for name in ["p-http2", "p-grpc"]:
        with grpc.insecure_channel(f"{LOOPBACK}:{ports[name]}") as channel:
            becomes("HTTP/2 passes", lambda channel=channel: grpc_name(channel), name)
    with connect(ports["p-http"]) as connection:
        connection.sendall(b"GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
        assert connection.recv(4096).startswith(b"HTTP/1.1 101") and echoes(connection)
    for envoy in [client, *servers]:
        envoy.is_content()

    upstream = {"DestinationName": "p-tcp", "LocalBindSocketPath": str(path), "LocalBindSocketMode": "0600"}
    proxy = {"DestinationServiceName": "p-client", "LocalServicePort": 1, "Upstreams": [upstream]}
    stage.api("agent/service/register", {"Kind": "connect-proxy", "Name": client.id, "Port": client.port, "Proxy": proxy})

    def passes_the_socket():
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(path))
            return echoes(connection)

    until("a new registration applies", passes_the_socket)
    same(path.stat().st_mode & 0o777, 0o600)
    becomes("the other clusters go", lambda: client.statistics()["cluster_manager.active_clusters"], 3)


def config_entries_steer_requests(stage):
    servers = [stage.service("shop", "http", instance=f"shop-{it}", Meta={"version": it}) for it in ["v1", "v2"]]
    servers.append(stage.service("spare", "http"))
    for destination in ["shop", "spare"]:
        stage.intend("buyer", destination)
    client = stage.service("buyer", upstreams=["shop"])
    port = client.upstreams["shop"]
    becomes("both instances answer", lambda: names(port), {"shop-v1", "shop-v2"})
    stage.set_health("shop-v2", "critical")
    becomes("a critical one gets nothing", lambda: names(port), {"shop-v1"})
    stage.set_health("shop-v2", "warning")
    becomes("a warning is no reason", lambda: names(port), {"shop-v1", "shop-v2"})

    subsets = {it: {"Filter": f"Service.Meta.version == {it}", "OnlyPassing": True} for it in ["v1", "v2"]}
    stage.write("service-resolver", "shop", DefaultSubset="v2", Subsets=subsets, Failover={"*": {"Service": "spare"}})
    becomes("it fails over", lambda: names(port), {"spare"})
    stage.set_health("shop-v2", "passing")
    becomes("it comes back", lambda: names(port), {"shop-v2"})

    marked = {"Weight": 50, "ServiceSubset": "v1", "ResponseHeaders": {"Set": {"x-split": "one"}}}
    stage.write("service-splitter", "shop", Splits=[marked, {"Weight": 50, "ServiceSubset": "v2"}])

    def splits():
        return {(body["name"], headers["x-split"]) for status, body, headers in (request(port) for _ in range(30)) if status == 200}

    becomes("it splits", splits, {("shop-v1", "one"), ("shop-v2", None)})

    def route(match, **destination):
        return {"Match": {"HTTP": match}, "Destination": {"Service": "spare"} | destination}

    routes = [
        route({"PathRegex": "("}),
        route({"PathPrefix": "/old/"}, PrefixRewrite="/new/", RequestHeaders={"Add": {"x-added": "1"}, "Remove": ["x-secret"]}),
        route({"Header": [{"Name": "x-debug", "Exact": "1"}], "Methods": ["POST", "PUT"]}),
        route({"QueryParam": [{"Name": "beta", "Present": True}]}),
        route({"PathExact": "/flaky"}, NumRetries=1, RetryOnStatusCodes=[503]),
        route({"PathRegex": "/ha.g"}, RequestTimeout="100ms"),
    ]
    stage.restore("service-router", "shop", Routes=routes)
    becomes("it routes", lambda: request(port, "/old/a")[1]["path"], "/new/a")
    headers = request(port, "/old/a", headers=[("x-secret", "1")])[1]["headers"]
    same((headers["x-added"], "x-secret" in headers), ("1", False))
    debug = [("x-debug", "1")]
    same([name_at(port, "/", method, debug) == "spare" for method in ["POST", "GET"]], [True, False])
    same([name_at(port, path) for path in ["/?beta", "/flaky", "/flaky", "/hang"]], ["spare", "spare", "spare", 504])
    assert "a route of shop" in stage.status(client)["Problems"][0]

    balancer = {"Policy": "ring_hash", "HashPolicies": [{"Field": "header", "FieldValue": "x-user"}]}
    for kind in ["service-router", "service-splitter"]:
        same(stage.command("config", "delete", f"-kind={kind}", "-name=shop")[0], 0)
    stage.write("service-resolver", "shop", LoadBalancer=balancer)

    def by_user():
        chosen = [{name_at(port, headers=[("x-user", str(user))]) for _ in range(4)} for user in range(24)]
        return {len(it) for it in chosen}, set().union(*chosen)

    becomes("users stick to instances", by_user, ({1}, {"shop-v1", "shop-v2"}))
    for envoy in [client, *servers]:
        envoy.is_content()


def limits_and_timeouts_apply(stage):
    server = stage.service("slow", "http", proxy={"Config": {"local_request_timeout_ms": "300", "max_inbound_connections": 9}})
    stage.intend("eager", "slow")
    limits = {"limits": [{"max_connections": 1, "max_pending_requests": 1}], "passive_health_check": {"max_failures": 100}}
    client = stage.service("eager", upstreams=[{"DestinationName": "slow", "Config": limits}])
    port = client.upstreams["slow"]
    becomes("it passes", lambda: name_at(port), "slow")
    with ThreadPoolExecutor(6) as pool:
        becomes("some time out, and the rest is refused", lambda: set(pool.map(name_at, [port] * 6, ["/hang"] * 6)), {503, 504})
    for envoy in [client, server]:
        envoy.is_content()


def a_prepared_query_is_an_upstream(stage):
    server = stage.service("geo")
    stage.intend("asker", "geo")
    stage.api("acl/policy", {"Name": "queries", "Rules": 'query_prefix "" { policy = "read" }'})
    token = stage.api("acl/token", {"ServiceIdentities": [{"ServiceName": "asker"}], "Policies": [{"Name": "queries"}]})
    query = text({"Name": "nearest", "Service": {"Service": "geo"}})
    url = f"http://{stage.agent.address}/v1/query"
    stage.run("curl", "curl", "-sf", "-H", f"X-Consul-Token: {stage.api('acl/token/self')['SecretID']}", "-d", query, url).wait()
    upstream = {"DestinationType": "prepared_query", "DestinationName": "nearest"}
    client = stage.launch(stage.add("asker", upstreams=[upstream]), token["SecretID"])
    until("it passes", lambda: is_open(client.upstreams["nearest"]))
    for envoy in [client, server]:
        envoy.is_content()


def paths_are_exposed_and_requests_are_logged(stage):
    exposed, metrics, log = free_port(), free_port(), stage.directory / "access.json"
    proxy = {
        "Expose": {"Paths": [{"Path": "/health", "ListenerPort": exposed, "LocalPathPort": serve("http", "other")}]},
        "AccessLogs": {"Enabled": True, "Type": "file", "Path": str(log)},
        "Config": {"envoy_prometheus_bind_addr": f"{LOOPBACK}:{metrics}", "envoy_stats_tags": ["team=a"]},
    }
    envoy = stage.service("watched", "http", upstreams=["shop"], proxy=proxy)
    becomes("the path is open", lambda: name_at(exposed, "/health"), "other")
    same([name_at(exposed, path) for path in ["/", "/health/", "/health/../admin"]], [404] * 3)
    until("it is logged", lambda: any(json.loads(line)["path"] == "/health" for line in log.read_text().splitlines(keepends=True) if line.endswith("\n")))
    labelled = [line for line in request(metrics, "/metrics")[1].splitlines() if 'consul_destination_service="shop"' in line]
    assert labelled and 'team="a"' in labelled[0] and 'consul_source_service="watched"' in labelled[0], labelled[:1]
    same(request(metrics, "/config_dump")[0], 404)
    envoy.is_content()


def a_custom_listener_keeps_tls_and_intentions(stage):
    port = free_port()
    relay = {"name": "relay", "typedConfig": typed("extensions.filters.network.tcp_proxy.v3.TcpProxy", statPrefix="own", cluster="local_app")}
    address = {"socketAddress": {"address": LOOPBACK, "portValue": port}}
    listener = typed("config.listener.v3.Listener", name="own", address=address, filterChains=[{"filters": [relay]}])
    stage.intend("friend", "custom")
    envoy = stage.service("custom", proxy={"Config": {"envoy_public_listener_json": text(listener)}})
    friend = stage.identity("friend")
    until("a friend passes", lambda: is_open(port, friend))
    same([is_open(port, stage.identity("stranger")), is_open(port)], [False, False])
    envoy.is_content()


TESTS = [
    each_protocol_is_carried,
    config_entries_steer_requests,
    limits_and_timeouts_apply,
    a_prepared_query_is_an_upstream,
    paths_are_exposed_and_requests_are_logged,
    a_custom_listener_keeps_tls_and_intentions,
]
