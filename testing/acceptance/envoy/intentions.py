"""Envoy decides as the agent does, and what is meant to be closed is."""

import os
import random
import re
import signal
from urllib.parse import urlencode

from applications import LOOPBACK, connect, echoes, is_open, name_at, request
from lib.checks import same
from lib.sidecars import SETTINGS, until
from stage import becomes, staged

SEED = int(os.environ.get("SEED", random.randrange(1 << 32)))
ROUNDS = 40 if os.environ.get("LONG") else 4
SOURCES = ["web", "w.b", "Web", "a b+(c"]
PATHS = ["/", "/admin", "/admin/a", "/administrator", "/api/1", "/api/x"]
# Each could be /admin or /admin/a to some application.
DISGUISED = ["/x/../admin", "/%61dmin", "//admin", "/admin%2Fa", "/api/..%2fadmin", "/admin;x", "/x\\..\\admin"]
ROLES = [[], ["staff"], ["guest"], ["STAFF"]]


def random_permission(dice):
    paths = [{"PathExact": "/admin"}, {"PathPrefix": "/admin/"}, {"PathPrefix": "/api"}, {"PathRegex": "/api/[0-9]+"}, {}]
    tests = [{"Present": True}, {"Exact": "staff"}, {"Prefix": "st"}, {"Suffix": "est"}, {"Regex": "g.*"}]
    http = dice.choice(paths)
    if not http or dice.random() < 0.4:
        http["Header"] = [{"Name": "X-Role", "Invert": dice.random() < 0.3} | dice.choice(tests)]
    if dice.random() < 0.3:
        http["Methods"] = ["POST"]
    return {"Action": dice.choice(["allow", "deny"]), "HTTP": http}


def overrides(first, later):
    """Whether the later of two random permissions could never apply. Such a list is refused."""
    implied = [*later["HTTP"].items()]
    if "PathRegex" in later["HTTP"]:
        implied.append(("PathPrefix", "/api"))
    if any(not it["Invert"] for it in later["HTTP"].get("Header", [])):
        implied.append(("Header", [{"Name": "X-Role", "Invert": False, "Present": True}]))
    return first["Action"] != later["Action"] and all(condition in implied for condition in first["HTTP"].items())


def random_sources(dice, has_requests):
    def source(name):
        if has_requests and dice.random() < 0.7:
            drawn = [random_permission(dice) for _ in range(dice.randint(1, 4))]
            kept = [it for at, it in enumerate(drawn) if not any(overrides(first, it) for first in drawn[:at])]
            return {"Name": name, "Permissions": kept}
        return {"Name": name, "Action": dice.choice(["allow", "deny"])}

    return [source(name) for name in dice.sample([*SOURCES, "*"], dice.randint(1, 4))]


def plainly(entries, default, source, method, path, role):
    """What Consul's documentation says about a request with an ordinary path and one value of the header."""
    named = (it for sources in entries for name in [source, "*"] for it in sources if it["Name"] == name)
    intention = next(named, {"Action": default})
    tests = {"Exact": str.__eq__, "Prefix": str.startswith, "Suffix": str.endswith, "Regex": lambda text, it: re.fullmatch(it, text)}

    def passes(fields, prefix, text):
        return all(test(text, fields[prefix + name]) for name, test in tests.items() if prefix + name in fields)

    for permission in intention.get("Permissions", []):
        http = permission["HTTP"]
        headers = all(passes(it, "", role) != it["Invert"] for it in http.get("Header", []))
        if headers and passes(http, "Path", path) and method in http.get("Methods", [method]):
            return permission["Action"] == "allow"
    return intention.get("Action", default) == "allow"


def explained(stage, source, method, path, roles):
    query = {"source": source, "destination": "l7", "method": method, "path": path, "header": [f"x-role: {it}" for it in roles]}
    [step] = [it for it in stage.api(f"explain/connection?{urlencode(query, doseq=True)}")["Steps"] if it["Text"].startswith("From")]
    assert "evaluated" not in step["Text"], step
    return not step["Problem"]


def random_intentions_are_decided_alike(stage, default="deny"):
    dice = random.Random(SEED)
    tcp, web = stage.service("l4"), stage.service("l7", "http")
    identities = {name: stage.identity(name) for name in [*SOURCES, "other", "marker"]}
    callers, outcomes = [*SOURCES, "other"], set()
    for number in range(ROUNDS):
        wildcard, of_tcp, of_web = (random_sources(dice, has_requests) for has_requests in [False, False, True])
        now = [{"Action": "allow", "HTTP": {"PathExact": f"/{number}"}}, {"Action": "deny", "HTTP": {"PathPrefix": "/"}}]
        for name, sources in [("*", wildcard), ("l4", of_tcp), ("l7", [*of_web, {"Name": "marker", "Permissions": now}])]:
            stage.write("service-intentions", name, Sources=sources)
        what = f"SEED={SEED}, round {number}"
        becomes(what, lambda number=number: name_at(web.port, f"/{number}", tls=identities["marker"]), "l7")
        checks = [stage.api(f"connect/intentions/check?{urlencode({'source': it, 'destination': 'l4'})}")["Allowed"] for it in callers]
        becomes(what, lambda: [is_open(tcp.port, identities[it]) for it in callers], checks)
        for _ in range(25):
            case = source, method, path, roles = [dice.choice(it) for it in [callers, ["GET", "POST"], PATHS * 2 + DISGUISED, ROLES]]
            found = name_at(web.port, path, method, [("x-role", it) for it in roles], identities[source])
            assert found == ("l7" if explained(stage, *case) else 403), (what, case, found, of_web)
            if path in PATHS and len(roles) == 1:
                assert (found == "l7") == plainly([of_web, wildcard], default, source, method, path, *roles), (what, case, of_web)
            outcomes.add(found)
    same(outcomes, {"l7", 403})
    same(stage.command("config", "delete", "-kind=service-intentions", "-name=*")[0], 0)
    for envoy in [tcp, web]:
        envoy.is_content()


def known_holes_are_closed(stage):
    envoy = stage.service("vault", "http")
    identities = {name: stage.identity(name) for name in ["web", "wxb", "w.b", "lone", "jwt", "broken"]}
    everything, admin = {"Action": "allow", "HTTP": {"PathPrefix": "/"}}, {"Action": "deny", "HTTP": {"PathPrefix": "/admin"}}
    guests = {"Action": "deny", "HTTP": {"Header": [{"Name": "x-role", "Regex": "^guest$"}]}}
    stage.write("jwt-provider", "sso", Issuer="https://sso.example", JSONWebKeySet={"Local": {"JWKS": "e30="}})
    sources = [
        {"Name": "w.b", "Permissions": [admin, guests, everything]},
        {"Name": "lone", "Permissions": [admin]},
        {"Name": "jwt", "Permissions": [everything | {"JWT": {"Providers": [{"Name": "sso"}]}}]},
        {"Name": "broken", "Permissions": [{"Action": "deny", "HTTP": {"PathRegex": "("}}, everything]},
        {"Name": "*", "Action": "deny"},
    ]
    stage.intend("web", "*")
    stage.restore("service-intentions", "vault", Sources=[it | {"Precedence": 8 if it["Name"] == "*" else 9} for it in sources])

    def answers():
        return {name: name_at(envoy.port, tls=tls) for name, tls in identities.items()}

    becomes("only one is allowed", answers, dict.fromkeys(identities, 403) | {"w.b": "vault"})
    same({name_at(envoy.port, path, tls=identities["w.b"]) for path in [*DISGUISED, "/api/..;/admin"]}, {403})
    same(name_at(envoy.port, headers=[("x-role", "staff"), ("x-role", "guest")], tls=identities["w.b"]), 403)
    upgrade = [("Connection", "upgrade"), ("Upgrade", "websocket")]
    same(name_at(envoy.port, "/admin", headers=upgrade, tls=identities["w.b"]), 403)
    is_oldest = "/1.36." in request(envoy.admin, "/server_info")[1]["version"]
    scope = "extension_config_discovery.http_filter.envoy.filters.http.rbac" if is_oldest else "http.public_listener"
    assert envoy.statistics()[f"{scope}.rbac.denied"] > 0
    code, output = stage.command("explain", "connection", "-path=/%61dmin", "w.b", "vault")
    assert code == 2 and "this request is denied" in output and '"broken" is denied' in output, output
    same(stage.command("config", "delete", "-kind=service-intentions", "-name=*")[0], 0)
    envoy.is_content()


def an_impostor_gets_no_traffic(stage):
    stage.intend("payer", "thief")
    thief, payer = stage.service("thief"), stage.service("payer", upstreams=["bank"])
    until("the thief is there", lambda: is_open(thief.port, stage.identity("payer")))
    proxy = {"Kind": "connect-proxy", "Service": "bank-proxy", "Port": thief.port, "Proxy": {"DestinationServiceName": "bank"}}
    stage.api("catalog/register", {"Node": "elsewhere", "Address": LOOPBACK, "Service": proxy})

    def is_found_out():
        assert not is_open(payer.upstreams["bank"])
        return any(value for name, value in payer.statistics().items() if name.endswith("ssl.fail_verify_san"))

    until("its name is checked", is_found_out)


def a_denial_applies_although_the_listener_is_rejected(stage):
    stage.intend("guest", "hotel")
    envoy, guest = stage.service("hotel"), stage.identity("guest")
    until("it passes", lambda: is_open(envoy.port, guest))
    with connect(envoy.port, guest) as connection:
        assert echoes(connection)
        stage.intend("guest", "hotel", "deny")
        until("the open connection is drained", lambda: not echoes(connection))
    stage.intend("guest", "hotel")
    until("it passes again", lambda: is_open(envoy.port, guest))

    registered = stage.api(f"agent/service/{envoy.id}")
    proxy = registered["Proxy"] | {"AccessLogs": {"Enabled": True, "TextFormat": "%NO_SUCH_FIELD%"}}
    body = {"Kind": "connect-proxy", "Name": envoy.id, "Address": LOOPBACK, "Port": envoy.port, "Proxy": proxy}
    stage.api("agent/service/register", body)
    until("it is rejected", lambda: stage.status(envoy)["Rejections"])
    code, output = stage.command("explain", "connection", "guest", "hotel")
    assert code == 2 and "NO_SUCH_FIELD" in output, output
    code, output = stage.command("doctor")
    assert "xds-failing" in output and "has rejected" in output, output
    stage.intend("guest", "hotel", "deny")
    until("it is denied", lambda: not is_open(envoy.port, guest))


def an_envoy_without_a_token_admits_nobody(stage):
    caller = stage.identity("tenant")

    def start(name):
        stage.intend("tenant", name)
        token = stage.api("acl/token", {"ServiceIdentities": [{"ServiceName": name}]})
        envoy = stage.launch(stage.add(name), token["SecretID"])
        until("it passes", lambda: is_open(envoy.port, caller))
        return envoy, f"-id={token['AccessorID']}"

    envoy, token = start("flat")
    with connect(envoy.port, caller) as connection:
        assert echoes(connection)
        same(stage.command("acl", "token", "delete", token)[0], 0)
        until("the open connection is drained", lambda: not echoes(connection))
    same(is_open(envoy.port, caller), False)

    # This one learns it only when it comes back.
    envoy, token = start("loft")
    envoy.process.send_signal(signal.SIGSTOP)
    try:
        stage.agent.stop()
        stage.agent.launch()
        until("the token is deleted", lambda: stage.command("acl", "token", "delete", token)[0] == 0)
    finally:
        envoy.process.send_signal(signal.SIGCONT)
    until("it is closed", lambda: not is_open(envoy.port, caller))


def a_name_in_the_wrong_case_is_explained(stage):
    stage.add("shop")
    stage.add("buyer", upstreams=["Shop"])
    until("it says so", lambda: 'knows "Shop" as "shop"' in stage.command("explain", "connection", "buyer", "Shop")[1])
    assert 'knows "Buyer" as "buyer"' in stage.command("explain", "connection", "Buyer", "shop")[1]
    assert "case must match" not in stage.command("explain", "connection", "buyer", "shop")[1]


def the_same_holds_when_the_default_allows():
    with staged(SETTINGS + '\ndefault_intention_policy = "allow"') as stage:
        random_intentions_are_decided_alike(stage, "allow")


TESTS = [
    random_intentions_are_decided_alike,
    known_holes_are_closed,
    an_impostor_gets_no_traffic,
    a_denial_applies_although_the_listener_is_rejected,
    a_name_in_the_wrong_case_is_explained,
    an_envoy_without_a_token_admits_nobody,
]
