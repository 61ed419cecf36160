"""The UI's files and its page: headers, relative addresses, and the settings of `ui_config`."""

import gzip
import html
import json
import re
from urllib.parse import urljoin

from world import ROOT, Checks, Node, World


def checks(world: World) -> Checks:
    yield "off by default", b"-ui" in world.client.send("GET", "/").body, True
    yield "no files while off", world.client.send("GET", "/ui/assets/icon.svg").status, 404
    yield from addresses(world.server, "/ui/")
    yield from addresses(world.alone("at-root", "-ui-content-path=/"), "/")
    yield from headers(world.server)
    yield from directory(world)


def settings(page: bytes) -> dict:
    return json.loads(html.unescape(re.search(r'content="(\{[^"<>]*)"', page.decode())[1]))


def addresses(agent: Node, root: str) -> Checks:
    """Resolves each address as a browser would behind a proxy that strips a prefix."""
    for path in {"/", root[:-1]} - {root, ""}:
        location = agent.send("GET", f"{path}?a=b").header("Location")
        yield f"redirect of {path}", urljoin(f"/proxy{path}", location), f"/proxy{root}?a=b"
    for rest in ["", "dc1/", "dc1/kv/a/b.json/edit", "dc1/kv/a%2F%0Ab/edit", "dc1/services/a.js", "assets/services"]:
        page = agent.send("GET", root + rest).body
        icon = re.search(r'href="([^"]*icon.svg)"', page.decode())[1]
        yield f"icon of {root}{rest}", urljoin(f"/proxy{root}{rest}", icon), f"/proxy{root}assets/icon.svg"
    yield f"API of {root}", urljoin(f"/proxy{root}", settings(page)["API"]), "/proxy/v1/"
    for path in [f"{root}assets/missing.js", "/v1/missing"]:
        yield path, agent.send("GET", path).status, 404


def headers(agent: Node) -> Checks:
    for path, kind in [("/ui/", "text/html; charset=utf-8"), ("/ui/assets/icon.svg", "image/svg+xml")]:
        plain = agent.send("GET", path)
        found = [plain.header(name) for name in ["Content-Type", "X-Content-Type-Options", "Referrer-Policy"]]
        yield f"headers of {path}", found, [kind, "nosniff", "no-referrer"]
        yield f"policy of {path}", plain.header("Content-Security-Policy").split(";")[0], "default-src 'none'"
        found = [agent.send("GET", path, If_None_Match=tag).status for tag in [plain.header("ETag"), '"old"']]
        yield f"ETag of {path}", found, [304, 200]
        yield f"methods of {path}", [agent.send(method, path).status for method in ["HEAD", "POST"]], [200, 405]
    page = agent.send("GET", "/ui/").body
    yield "gzip", gzip.decompress(agent.send("GET", "/ui/", Accept_Encoding="gzip").body), page
    expected = {"Datacenter": "dc1", "NodeName": "server", "ACLsEnabled": True, "Domain": "consul"}
    yield "settings", {name: settings(page)[name] for name in expected}, expected
    for site, status in [("same-origin", 200), ("cross-site", 403)]:
        answer = agent.send("PUT", "/v1/kv/a", b"", Origin="https://proxy.example", Sec_Fetch_Site=site, X_Consul_Token=ROOT)
        yield f"a {site} write with a rewritten Host", answer.status, status


def directory(world: World) -> Checks:
    files, config = world.directory / "files", world.directory / "ui.json"
    files.mkdir()
    (files / "index.html").write_text('<meta content="{{SETTINGS}}"><link href="{{ROOT}}assets/icon.svg">')
    for name, text in [("a.js", "script"), ("other.html", "page"), (".hidden", "private"), ("../outside", "private")]:
        (files / name).write_text(text)
    config.write_text("{}")
    agent = world.alone("from-disk", f"-ui-dir={files}", "-ui-content-path=a/b", f"-config-file={config}")
    yield from addresses(agent, "/a/b/")
    yield "files", [agent.send("GET", f"/a/b/{name}").body for name in ["a.js", "assets/a.js"]], [b"script"] * 2
    yield "no policy for a different UI", agent.send("GET", "/a/b/other.html").header("Content-Security-Policy"), None
    for name in [".hidden", "../outside", "assets/..%2Foutside", "%2e%2e/outside", f"{world.directory}/outside"]:
        yield f"{name} is not served", b"private" in agent.send("GET", f"/a/b/{name}").body, False
    good = {"service": 'https://dash.example/?s={{Service.Name}}&"><{{ROOT}}'}
    config.write_text(json.dumps({"ui_config": {"dashboard_url_templates": good | {"bad": "javascript://a"}}}))
    yield "a dashboard that runs a script is refused", agent.send("PUT", "/v1/agent/reload").status, 500
    config.write_text(json.dumps({"ui_config": {"dashboard_url_templates": good}}))
    agent.put("agent/reload")
    yield "dashboards after a reload", settings(agent.send("GET", "/a/b/").body)["DashboardURLTemplates"], good
