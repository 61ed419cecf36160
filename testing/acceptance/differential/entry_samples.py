"""Config entries for the cases in acl_entries.py."""


def entry(kind: str, name: str = "a", **fields) -> dict:
    return {"Kind": kind, "Name": name, **fields}


def sources(name: str, *listed: dict) -> dict:
    return entry("service-intentions", name, Sources=list(listed))


def splits(name: str, *listed: tuple) -> dict:
    return entry(
        "service-splitter", name, Splits=[dict(zip(("Weight", "Service", "ServiceSubset"), it, strict=False)) for it in listed]
    )


def resolver(name: str = "a", **fields) -> dict:
    return entry("service-resolver", name, **fields)


def listener(protocol: str, *services: dict, **fields) -> dict:
    return entry("ingress-gateway", "door", Listeners=[{"Port": 80, "Protocol": protocol, "Services": services, **fields}])


READING = [{"Action": "allow", "HTTP": {"PathPrefix": "/", "Header": [{"Name": "a", "Present": True}]}}]
STICKY = {"policy": "maglev", "hash_policies": [{"field": "cookie", "field_value": "id", "cookie_config": {"ttl": "2s"}}]}
UPSTREAMS = {
    "defaults": {"limits": {"max_connections": 0}, "passive_health_check": {"interval": "1s"}},
    "overrides": {"name": "b"},
}
ROUTES = [
    {
        "match": {"http": {"path_prefix": "/c", "methods": "get"}},
        "destination": {"service": "cart", "request_timeout": 1500000000},
    },
    {
        "Match": {"HTTP": {"PathExact": "/t"}},
        "Destination": {"Service": "till", "ServiceSubset": "v2", "RetryOnStatusCodes": ["503"]},
    },
    {"Match": {}, "Destination": {"Service": "old"}},
    {"Destination": {"Service": "old"}},
]

# Each may depend on those before it.
VALID = [
    entry(
        "proxy-defaults",
        "global",
        Config=[{"protocol": "http", "deep": [{"n": 1.5, "list": [1, 2]}]}],
        mesh_gateway={"mode": "local"},
    ),
    entry("service-defaults", "shop", protocol="HTTP", upstream_config=[UPSTREAMS], Meta={"n": 1}, ModifyIndex=3),
    entry("service-defaults", "far", external_sni="far.example", Expose={"checks": "true", "paths": [{"path": "/m"}]}),
    entry("service-defaults", "out", Destination={"Addresses": ["a.example", "::1"], "Port": 443}),
    resolver("till", default_subset="v1", Subsets={"v1": {"Filter": "Service.Meta.v == 1"}, "v2": {}}, load_balancer=STICKY),
    resolver("shop", ConnectTimeout="90s", Failover={"*": {"Service": "till", "Datacenters": ["dc1", "dc2"]}}),
    resolver("old", Redirect={"Service": "shop", "Datacenter": "dc3"}),
    splits("till", (33.333, "", "v1"), (66.666, "", "v2")),
    splits("cart", (12.5, "till"), (87.5,), (0, "shop")),
    entry("service-router", "shop", Routes=ROUTES),
    sources(
        "list",
        {"Name": "*", "Action": "deny"},
        {"Name": "b", "Permissions": READING},
        {"Name": "b", "Peer": "p", "Action": "deny"},
    ),
    listener("HTTP", {"Name": "home", "Hosts": ["*.example"]}, {"Name": "*"}),
    entry("terminating-gateway", "exit", Services=[{"name": "far", "ca_file": "/ca", "sni": "far.example"}]),
    {"Kind": "mesh", "tls": {"incoming": {"tls_min_version": "TLSv1_2"}}, "http": {}},
]

# These don't fit the valid ones.
MISFITS = [
    entry("service-defaults", "list"),
    entry("service-defaults", "home", Protocol="grpc"),
    entry("service-router", "far"),
    entry("service-router", "shop", Routes=ROUTES[::-1]),
    entry("terminating-gateway", "door"),
    splits("new", (50, "shop"), (50, "far")),
    splits("new", (100, "till", "v3")),
    resolver("far", Subsets={"v1": {}}),
    sources("far", {"Name": "b", "Permissions": READING}),
    listener("tcp", {"Name": "home"}),
]

BAD_MATCHES = [
    {"PathExact": "a"},
    {"PathPrefix": "/", "PathRegex": "."},
    {"Header": [{"Exact": "a"}]},
    {"Header": [{"Name": "a"}]},
    {"Methods": ["odd"]},
    {"Methods": ["get", "GET"]},
]
BAD_HASHES = [
    {"Field": "odd"},
    {"Field": "header"},
    {"FieldValue": "a"},
    {"SourceIP": True, "Field": "header"},
    {"CookieConfig": {}},
]
BAD_TLS = [
    {"TLSMinVersion": "1.2"},
    {"TLSMinVersion": "TLSv1_2", "TLSMaxVersion": "TLSv1_1"},
    {"TLSMinVersion": "TLSv1_3", "CipherSuites": ["a"]},
    {"CipherSuites": ["a", "TLS_RSA_WITH_AES_128_CBC_SHA"]},
]

INVALID = [
    *["", {}, {"Kind": 1}, entry("odd"), entry("mesh"), entry("exported-services"), entry("proxy-defaults")],
    *(entry("service-defaults", name) for name in ("", "*")),
    entry("service-defaults", Protocl="http"),
    entry("service-defaults", Namespace="default"),
    entry("service-defaults", Meta={"k" * 129: ""}),
    entry("service-defaults", Destination={"Addresses": ["*.a", "b", "b"]}),
    entry("service-defaults", UpstreamConfig={"Overrides": [{"Name": "*"}], "Defaults": {"Limits": {"MaxConnections": -1}}}),
    *(
        entry("service-router", Routes=[{"Match": {"HTTP": http}}])
        for http in [*BAD_MATCHES, {"QueryParam": [{"Name": "a"}]}, {"Odd": 1}]
    ),
    entry("service-router", Routes=[{"Destination": {"PrefixRewrite": "/"}}]),
    *[splits("a"), splits("a", (99.99,)), splits("a", (50,), (50, "a"))],
    *(resolver(Subsets=subsets) for subsets in ({"": {}}, {"V1": {}}, {"v1": {"Filter": "a =="}})),
    *(resolver(Redirect=to) for to in ({}, {"ServiceSubset": "v1"}, {"Service": "a", "ServiceSubset": "v1"})),
    *(resolver(Failover=rules) for rules in ({"v1": {"Service": "b"}}, {"*": {"Datacenters": [""]}})),
    *[resolver(DefaultSubset="v1"), resolver(ConnectTimeout="-1s")],
    *(resolver(LoadBalancer=it) for it in ({"Policy": "odd"}, {"RingHashConfig": {}}, {"HashPolicies": [{}]})),
    *(resolver(LoadBalancer={"Policy": "maglev", "HashPolicies": [it]}) for it in BAD_HASHES),
    *[
        sources("a"),
        sources("a*", {}),
        sources("a", {}),
        sources("a", {"Name": "b"}),
        sources("*", {"Name": "b", "Permissions": READING}),
    ],
    *(sources("a", {"Name": "b", "Action": "deny", **it}) for it in ({"Peer": "*"}, {"Type": "x"}, {"Permissions": READING})),
    sources("a", *[{"Name": "b", "Action": "deny"}] * 2),
    *(sources("a", {"Name": "b", "Permissions": [{"Action": "deny", "HTTP": http}]}) for http in [*BAD_MATCHES, {}, None]),
    *[listener("udp"), listener("tcp"), listener("tcp", {"Name": "*"}), listener("http", {"Name": "b"}, {"Name": "b"})],
    *(listener("http", {"Name": "b", "Hosts": hosts}) for hosts in (["a..b"], ["a.*"], ["a", "a"])),
    *(listener("tcp", {"Name": "b"}, TLS={"SDS": {field: "a"}}) for field in ("ClusterName", "CertResource")),
    listener("tcp", {"Name": "b", "RequestHeaders": {"Remove": ["a"]}}),
    *({"Kind": "mesh", "TLS": {"Outgoing": tls}} for tls in BAD_TLS),
    *(entry("terminating-gateway", Services=listed) for listed in ([{}], [{"Name": "b"}] * 2, [{"Name": "b", "KeyFile": "k"}])),
]
