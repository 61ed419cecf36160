"""Prepared queries, over HTTP and DNS."""

from cases.coordinate import coordinate, update
from cases.dns import register, three_webs
from dns_story import answer_of
from lib.dns import question
from story import case

NOBODY = "11111111-2222-4333-8444-555555555555"
PREFIX = {"Type": "name_prefix_match"}


def definition(name, service=None, **more):
    return {"Name": name, "Service": {"Service": "web", **(service or {})}, **more}


def create(both, name, service=None, **more):
    return both.request("POST", "/v1/query", definition(name, service, **more))


def by_node(body):
    """An answer without its age, which differs in a cluster, and in a fixed order: both shuffle."""
    if isinstance(body, str):
        return body
    return {**body, "LastContact": 0, "Nodes": sorted(body["Nodes"], key=lambda it: it["Node"]["Node"])}


def execute(both, name, parameters=""):
    both.get(f"/v1/query/{name}/execute{parameters}", select=by_node)


@case
def from_creation_to_deletion(both):
    both.get("/v1/query")
    id = create(both, "Site").take("ID")
    both.get(f"/v1/query/{id}")
    full = {"OnlyPassing": True, "IgnoreCheckIDs": ["c"], "Near": "_agent", "Tags": ["b", "!a"], "Connect": True}
    full |= {"NodeMeta": {"consul-x": "1"}, "ServiceMeta": {"": ""}, "Failover": {"NearestN": 2, "Datacenters": ["x"]}}
    empty = {"IgnoreCheckIDs": [], "Tags": [], "NodeMeta": {}, "Failover": {"Datacenters": [], "Targets": []}}
    for service in (full, empty, {"Failover": {"Targets": [{"Datacenter": "dc2"}]}}):
        both.put(f"/v1/query/{id}", definition("a/b", service, Token="t", DNS={"TTL": "1m"}, ID="ignored"))
        both.get("/v1/query?consistent")
        both.get("/v1/query/A/B/explain")
    both.get("/v1/query/site/explain")
    for _ in range(2):
        both.delete(f"/v1/query/{id}")
    both.put(f"/v1/query/{id}", definition("site"))
    for path in (id, f"{id}/execute", f"{id}/explain", f"{id}/execute?dc=elsewhere"):
        both.get(f"/v1/query/{path}")


@case
def what_is_refused(both):
    id = create(both, "site").take("ID")
    for name in ("", "SITE", f"{id}"):
        create(both, name)
    for more in ({"ID": NOBODY}, {"Session": NOBODY}, {"Session": "x"}, {"Token": "<hidden>"}, {"Token": 1}, {"X": 1}):
        create(both, "other", **more)
    for ttl in ("x", "-1s", 5):
        create(both, "other", DNS={"TTL": ttl})
    for template in ({"Type": "x"}, {**PREFIX, "Regexp": "("}):
        create(both, "other", Template=template)
    for service in ({"Service": ""}, {"NodeMeta": {"a b": ""}}, {"Tags": "a"}, {"IgnoreCheckIDs": 1}):
        create(both, "other", service)
    for failover in ({"NearestN": -1}, {"NearestN": 1, "Targets": [{}]}):
        create(both, "other", {"Failover": failover})
    both.request("POST", "/v1/query")
    both.put(f"/v1/query/{id}")
    for path in ("execute?limit=x", "explain?limit=x", "execute?connect=x", "execute?stale&consistent"):
        both.get(f"/v1/query/site/{path}")
    for path in ("", f"/{id}", "/site/execute", "/site/explain"):
        both.request("PATCH", f"/v1/query{path}")
        both.request("OPTIONS", f"/v1/query{path}")


@case
def parts_that_cannot_work(both):
    services = [{"PeerName": "east"}, {"Service": "${name.full}"}, {"Near": "_agnet"}, {"Failover": {"Datacenters": ["DC2"]}}]
    for number, service in enumerate(services):
        create(both, f"q{number}", service)
    create(both, "no-type", Template={"Regexp": "(.*)"})
    create(both, "no-group", {"Service": "${match(2)}"}, Template={**PREFIX, "Regexp": "(.*)"})


@case
def malformed_ids(both):
    both.get("/v1/query/x")
    both.delete("/v1/query/x")


@case
def malformed_templates(both):
    for text in ("${", "${nothing}", "${match()}"):
        create(both, "bad", {"Service": text}, Template=PREFIX)


@case
def selectors(both):
    three_webs(both)
    register(both, "n4", "10.0.0.4", {"Service": "web", "Meta": {"v": "2"}})
    selectors = [{}, {"OnlyPassing": True}, {"IgnoreCheckIDs": ["c", "w"], "OnlyPassing": True}]
    selectors += [{"IgnoreCheckIDs": ["C"]}]
    selectors += [{"Tags": tags} for tags in (["V1"], ["v1", "!PRIMARY"], ["!v1"], [""], ["!"])]
    selectors += [{"NodeMeta": {"env": "prod"}}, {"ServiceMeta": {"v": "2"}}, {"ServiceMeta": {"v": ""}}]
    selectors += [{"Service": "WEB"}, {"Connect": True}]
    selectors += [{"Service": "db", "Failover": {"NearestN": 3, "Datacenters": ["dc1", "dc2"]}}]
    for number, selector in enumerate(selectors):
        execute(both, create(both, f"q{number}", selector).take("ID"))
    for parameters in ("?limit=-1", "?limit=9", "?connect=1", "?stale", "?consistent", "?index=999999"):
        execute(both, "q0", parameters)
    for _ in range(2):
        execute(both, "q0", "?cached")


@case
def templates(both):
    three_webs(both)
    tags = ["${match(2)}", "${agent.segment}"]
    template = {**PREFIX, "Regexp": r"^geo-(?P<service>\w+)(?:-(.*))?$", "RemoveEmptyTags": True}
    id = create(both, "geo-", {"Service": "${match(1)}", "Tags": tags}, Template=template).take("ID")
    texts = ["${name.full}|${ name.prefix }|${name.suffix}", "$${x} $$ $ }"]
    texts += ['${name.suffix == "x" ? "yes" : name.full}', '${name.suffix != "x" ? "" : "no"}']
    everywhere = {"Tags": texts, "Near": texts[0], "NodeMeta": {"a": texts[0]}, "ServiceMeta": {texts[0]: texts[0]}}
    create(both, "ge", {**everywhere, "IgnoreCheckIDs": texts, "Failover": {"Datacenters": texts[:1]}}, Template=PREFIX)
    create(both, "geo-plain", {"Service": "$plain"})
    for _ in range(2):
        create(both, "", {"Service": "${name.full}"}, Template={**PREFIX, "RemoveEmptyTags": True})
    for name in ("geo-web", "geo-web-primary", "gex", "GEx", "ge", "geo-plain", "geo-plainer", "web"):
        both.get(f"/v1/query/{name}/explain")
        execute(both, name)
    both.get(f"/v1/query/{id}/execute")
    both.get("/v1/query/geo-/execute")


@case
def the_nearest_come_first(both):
    for node, address, place in (("a", "10.0.0.1", 1), ("b", "10.0.0.2", 2), ("c", "10.0.0.3", 2.5)):
        register(both, node, address, {"Service": "web"})
        update(both, node, coordinate(place))
    for node in "abc":
        both.get(f"/v1/coordinate/node/{node}", until=bool)
    create(both, "fixed", {"Near": "a"})
    create(both, "mine", {"Near": "_ip"})
    for parameters in ("", "?near=B", "?near=c&limit=2"):
        both.get(f"/v1/query/fixed/execute{parameters}")
    both.get("/v1/query/mine/execute", headers=[("X-Forwarded-For", "10.0.0.3, 10.0.0.1")])
    subnet = (1, 32, bytes([10, 0, 0, 2]))
    both.dns("mine.query.consul", subnet=subnet)
    asked = question("mine.query.consul", subnet=subnet)
    both.agree("the order in DNS", lambda side: [record.data for record in answer_of(side, asked, False).answer])
    both.put("/v1/agent/service/register", {"Name": "web"})
    nodes = lambda body: [instance["Node"]["Node"] for instance in body["Nodes"]]  # noqa: E731
    own = [both.own_node()]
    both.get("/v1/query/fixed/execute?near=_agent&limit=1", until=lambda body: nodes(body) == own, select=nodes)


@case
def waiting_and_the_end_of_a_session(both):
    session = both.put("/v1/session/create").take("ID")
    id = create(both, "", Session=f"{session}").take("ID")
    questions = ["/v1/query", f"/v1/query/{id}"]
    both.watch(questions, "PUT", f"/v1/query/{id}", definition("named", Session=f"{session}"))
    both.watch(questions, "PUT", f"/v1/session/destroy/{session}")


@case
def in_dns(both):
    three_webs(both)
    register(both, "alias", "site.query.consul")
    create(both, "Site", DNS={"TTL": "90.9s"})
    create(both, "geo.", {"Service": "${name.suffix}", "OnlyPassing": True}, Template=PREFIX)
    create(both, "lenient", {"IgnoreCheckIDs": ["c"]})
    for name in ("site.query", "SITE.query.dc1", "geo.web.query", "geo.db.query", "no.query", "site.query.dc2"):
        for kind in ("A", "AAAA", "SRV"):
            both.dns(f"{name}.consul", kind)
    both.dns("lenient.query.consul", "SRV", tcp=True)
    both.dns("no.query.consul", subnet=(1, 8, b"\x0a"))
    both.dns("alias.node.consul")
    both.dns("query.consul")
    both.dns("_site._tcp.query.consul", "SRV")
