"""docs/reference/filters.md."""

import ast
import json
import re
from urllib.parse import quote

from lib.checks import call, same
from pages import ROOT, agree, blocks, code, read, rows, shell
from server import Server

PAGE = read("docs/reference/filters.md")
SOURCE = read("crates/foundation/filter/src/endpoints.rs") + read("crates/foundation/base/src/schema/catalog.rs")
# The heading under which the page lists each schema of the source.
HEADINGS = {
    "AGENT_MEMBERS": "Member",
    "CATALOG_NODE": "Service",
    "CATALOG_NODES": "Node",
    "CATALOG_SERVICE": "Catalog entry",
    "HEALTH_CHECKS": "Check",
    "HEALTH_SERVICE": "Health entry",
    "INTENTIONS": "Intention",
    "JWT_IDENTITY": "JWT login",
    "SERVICE_ACCOUNT_IDENTITY": "Kubernetes login",
    "SERVICE_DEFAULTS": "Service defaults",
    "UI_NODES": "Node summary",
}
TYPES = {"Text": "string", "Int": "integer", "Bool": "boolean", "TEXTS": "list of strings", "TEXT_MAP": "map of strings"}
ROUTES = {
    route.replace("NAME", "web"): re.match(r"\[(.*?)\]", link)[1]
    for routes, link in rows(PAGE, "route, after `/v1/`")
    for route in code(routes)
}
# They never end.
STREAMS = ("agent/monitor", "agent/metrics/stream", "changes")

Selectors = dict[str, str]


def below(prefix: str, selectors: Selectors) -> Selectors:
    return {prefix + selector: kind for selector, kind in selectors.items()}


def documented(heading: str) -> Selectors:
    """Every selector under a heading, nested ones too, with its type."""
    section = re.search(rf"### {heading}\n\n((?:- .*\n)+)", PAGE)[1]
    selectors = {}
    for kind, names in re.findall(r"- (.*?): (.*)", section):
        for name in code(names):
            selectors |= below(name, of_documented_type(kind))
    return selectors


def of_documented_type(kind: str) -> Selectors:
    if kind.startswith("map of "):
        values = {"strings": "string", "lists of strings": "list of strings"}.get(kind[7:], kind[7:])
        return {"": "map"} | below(".key", of_documented_type(values))
    if link := re.search(r"\[(.*?)\]", kind):
        return ({"": "list of records"} if kind.startswith("list of ") else {}) | below(".", documented(link[1]))
    return {"": kind}


def declared(name: str) -> Selectors:
    """Every selector of a schema or a constant in the source, with its type."""
    value = re.search(rf"(?s)(?:static|const) {name}: [^=]*=(.*?);", SOURCE)[1]
    # Without these, a table is an expression in Python too.
    value = re.sub(r"Schema \{\s*fields:|&|,?\s*}", "", value)
    return selectors_of(ast.parse(f"({value})", mode="eval").body)


def selectors_of(node: ast.expr) -> Selectors:
    match node:
        case ast.Name(name):
            return of_documented_type(TYPES[name]) if name in TYPES else declared(name)
        case ast.List(fields):
            return {name: kind for field in fields for name, kind in selectors_of(field).items()}
        case ast.Call(ast.Attribute(field)):
            return selectors_of(field)
        case ast.Call(ast.Name("field"), [ast.Constant(name), shape]):
            return below(name, selectors_of(shape))
        case ast.Call(ast.Name("hashed" | "tagged" | "key")):
            return {}
        case ast.Call(ast.Name("Map"), [values]):
            return {"": "map"} | below(".key", selectors_of(values))
        case ast.Call(ast.Name("Record"), [fields]):
            return below(".", selectors_of(fields))
        case ast.Call(ast.Name("List"), [record]):
            return {"": "list of records"} | selectors_of(record)
    raise ValueError(ast.unparse(node))


def filtered(server: Server, route: str, expression: str) -> tuple[int, str]:
    status, body = server.get(f"/v1/{route}?filter={quote(expression)}")
    return status, body.decode(errors="replace")


def comparison(selector: str, operator: str) -> str:
    # 1 is a valid string, pattern, integer and boolean.
    return f"{selector} {operator}" + ("" if operator == "is empty" else " 1")


def the_page_has_the_selectors_of_the_code(_: Server) -> None:
    agree([*HEADINGS, "NO_FIELDS"], re.findall(r"pub static (\w+): Schema", SOURCE))
    for schema, heading in HEADINGS.items():
        agree(below(f"{heading}: ", documented(heading)).items(), below(f"{heading}: ", declared(schema)).items())


def add_config_entry(server: Server) -> None:
    """An empty list of config entries is returned without parsing the filter."""
    call(server.http_port, "config", {"Kind": "service-defaults", "Name": "web"})


def each_route_takes_its_selectors_and_no_others(server: Server) -> None:
    add_config_entry(server)
    operator = {kind: code(operators)[0] for kind, operators in rows(PAGE, "type", "operators")}
    everything = {name: kind for heading in HEADINGS.values() for name, kind in documented(heading).items()}
    for route, heading in ROUTES.items():
        own = documented(heading)
        answer = filtered(server, route, " or ".join(comparison(name, operator[kind]) for name, kind in own.items()))
        assert answer[0] == 200, (route, answer)
        for name in {name.split(".")[0] for name in everything} - {name.split(".")[0] for name in own}:
            answer = filtered(server, route, f"{name} == 1")
            assert f'Selector "{name}" is not valid' in answer[1], (route, name, answer)


def other_routes_ignore_filters(server: Server) -> None:
    add_config_entry(server)
    source = "".join(path.read_text() for path in (ROOT / "crates/front/http/src").rglob("table*.rs"))
    routes = {re.sub(r"(?<=/)$|\*", "web", route) for route in re.findall(r'"/v1/([\w/*-]+)"', source)}
    routes = routes - {*STREAMS, "health/state/web"} | {"health/state/any", "config/service-defaults"}
    agree(ROUTES, (route for route in routes if "no match found" in filtered(server, route, "?")[1]))


def each_type_has_its_operators(server: Server) -> None:
    selector = {kind: name for name, kind in documented("Health entry").items()}
    table = {kind: code(operators) for kind, operators in rows(PAGE, "type", "operators")}
    agree(table, selector)
    for kind, operators in table.items():
        candidates = ("==", "contains", "matches", "is empty")
        statuses = {it: filtered(server, "health/service/web", comparison(selector[kind], it))[0] for it in candidates}
        agree(operators, (operator for operator, status in statuses.items() if status == 200))


def the_filters_select_what_the_page_says(server: Server) -> None:
    for instance, tags, meta, statuses in rows(PAGE, "ID", "tags"):
        (name,) = code(instance)
        service = {"ID": name, "Service": "web", "Tags": code(tags), "Meta": dict(pair.split("=") for pair in code(meta))}
        checks = [{"Name": status, "ServiceID": name, "Status": status} for status in code(statuses)]
        call(server.http_port, "catalog/register", {"Node": name, "Address": "10.0.0.1", "Service": service, "Checks": checks})

    def ids(body: str) -> list[str]:
        return sorted(entry["Service"]["ID"] for entry in json.loads(body))

    same(ids(shell(server, blocks(PAGE, "sh")[0])), ["b"])
    for expression, selected in rows(PAGE, "filter", "selects"):
        same((expression, ids(filtered(server, "health/service/web", code(expression)[0])[1])), (expression, code(selected)))


def invalid_filters_get_the_errors_of_the_page(server: Server) -> None:
    for expression, reason in rows(PAGE, "filter", "reason"):
        status, body = filtered(server, "health/service/web", code(expression)[0])
        assert status == 500 and code(reason)[0] in body, (expression, status, body)


def filters_have_the_limits_of_the_page(server: Server) -> None:
    levels, patterns = map(int, re.search(r"(\d+) levels of nesting and (\d+) regular", PAGE).groups())
    for excess, status in ((0, 200), (1, 500)):
        nested = "(" * (levels + excess) + "ID == a" + ")" * (levels + excess)
        same(filtered(server, "catalog/nodes", nested)[0], status)
        same(filtered(server, "catalog/nodes", " or ".join(["ID matches a"] * (patterns + excess)))[0], status)


TESTS = [
    the_page_has_the_selectors_of_the_code,
    each_route_takes_its_selectors_and_no_others,
    other_routes_ignore_filters,
    each_type_has_its_operators,
    the_filters_select_what_the_page_says,
    invalid_filters_get_the_errors_of_the_page,
    filters_have_the_limits_of_the_page,
]
