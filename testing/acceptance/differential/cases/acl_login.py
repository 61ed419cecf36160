"""Auth methods of the type `jwt`, their binding rules, and logging in and out."""

import functools
import time

from cases.acl import NOT_OBJECTS, READS_KEYS, at_the_server
from closed import MANAGEMENT, NOBODY, UNKNOWN, policy, shared
from lib.jwt import Issuer
from story import case

issuer = functools.cache(Issuer)


def method(name="sso", settings=None, **more):
    return {"Name": name, "Type": "jwt", "Config": issuer().settings() | (settings or {}), **more}


def rule(kind="service", name="${value.name}", **more):
    return {"AuthMethod": "sso", "BindType": kind, "BindName": name, **more}


def login(agent, bearer, **more):
    with agent.holding("none", None):
        return agent.post("/v1/acl/login", {"AuthMethod": "sso", **more, "BearerToken": bearer})


@case
def a_method_from_creation_to_deletion(both):
    with at_the_server(both) as server:
        server.put("/v1/acl/auth-method", method())
        full = {"DisplayName": "SSO", "Description": "d", "MaxTokenTTL": "90m", "TokenLocality": "global"}
        for body in (method(**full), method("", Type="", MaxTokenTTL=3600 * 10**9, TokenLocality="local")):
            server.put("/v1/acl/auth-method/sso", body)
            for path in ("auth-method/sso", "auth-method/SSO", "auth-methods"):
                server.get(f"/v1/acl/{path}")
        # Both routes create and replace.
        server.put("/v1/acl/auth-method", method(Description="again"))
        server.put("/v1/acl/auth-method/other", method("other"))
        server.watch(["/v1/acl/auth-methods", "/v1/acl/auth-method/other"], "DELETE", "/v1/acl/auth-method/other")
        for _ in range(2):
            server.delete("/v1/acl/auth-method/sso")
        server.get("/v1/acl/auth-method/sso")


@case
def methods_that_are_refused(both):
    with at_the_server(both) as server:
        bodies = NOT_OBJECTS + [method(name) for name in ("", "a b", "x" * 129)]
        bodies += [method(MaxTokenTTL=ttl) for ttl in ("1s", "25h", "x")] + [method(TokenLocality="x")]
        for body in bodies + [method(Type="x"), method(Type="")]:
            server.put("/v1/acl/auth-method", body)
        server.put("/v1/acl/auth-method", method())
        for body in (method("other"), method(Type="kubernetes")):
            server.put("/v1/acl/auth-method/sso", body)


@case
def settings_that_are_refused(both):
    changes = [{"JWTValidationPubKeys": keys} for keys in ([], ["x"], 1)]
    changes += [{"JWKSURL": "http://127.0.0.1:1"}, {"JWTSupportedAlgs": ["HS256"]}, {"Nope": 1}, {"OIDCClientID": "x"}]
    changes += [{"ClaimMappings": {"a": "same", "b": "same"}}, {"ClockSkewLeeway": "x"}, {"JWKSCACert": "x"}]
    with at_the_server(both) as server:
        for change in changes:
            with server.noting(str(change)):
                server.put("/v1/acl/auth-method", method(settings=change))
        server.put("/v1/acl/auth-method", method(Config=None))
        server.put("/v1/acl/auth-method", method(Type="kubernetes", Config={}))


@case
def a_rule_from_creation_to_deletion(both):
    with at_the_server(both) as server:
        for name in ("sso", "other"):
            server.put("/v1/acl/auth-method", method(name))
        id = server.put("/v1/acl/binding-rule", rule()).take("ID")
        server.put("/v1/acl/binding-rule", rule("node", "host", AuthMethod="other"))
        changed = rule("role", "team-${value.name}", Description="d", Selector="admins in list.groups", AuthMethod="")
        path = f"/v1/acl/binding-rule/{id}"
        server.watch(["/v1/acl/binding-rules", path], "PUT", path, changed)
        for query in ("", "?authmethod=sso", "?authmethod=SSO", "?authmethod=nothing"):
            server.get(f"/v1/acl/binding-rules{query}")
        for _ in range(2):
            server.delete(f"/v1/acl/binding-rule/{id}")
        server.put(f"/v1/acl/binding-rule/{id}", rule())
        server.delete("/v1/acl/auth-method/other")
        server.get("/v1/acl/binding-rules")


@case
def rules_that_are_refused(both):
    with at_the_server(both) as server:
        for name in ("sso", "other"):
            server.put("/v1/acl/auth-method", method(name))
        bodies = NOT_OBJECTS + [rule(kind) for kind in ("", "x")] + [rule(ID=NOBODY)]
        bodies += [rule(name=name) for name in ("", "A B", "${", "${value.nothing}", "${list.groups}")]
        bodies += [rule(AuthMethod=name) for name in ("", "nothing")]
        for body in bodies + [rule(Selector=text) for text in ("==", "nothing == x")]:
            server.put("/v1/acl/binding-rule", body)
        id = server.put("/v1/acl/binding-rule", rule()).take("ID")
        for body in (rule(ID=NOBODY), rule(AuthMethod="other")):
            server.put(f"/v1/acl/binding-rule/{id}", body)
        server.put("/v1/acl/binding-rule", rule(Selector="value.nothing == x"))


@case
def logging_in_and_out(both):
    with shared(both, "deny") as (server, client):
        server.put("/v1/acl/role", {"Name": "team-web", "Policies": [{"ID": policy(server, READS_KEYS)}]})
        server.put("/v1/acl/auth-method", method())
        rules = [rule(), rule("role", "team-${value.name}", Selector="admins in list.groups"), rule("role", "missing")]
        for body in [*rules, rule("node", "host", Selector='value.name matches "^d"')]:
            server.put("/v1/acl/binding-rule", body)
        for agent in (server, client):
            login(agent, issuer().token(sub="DB", groups=[]))
            login(agent, issuer().token(sub="db", groups=[]), Meta={"pod": "a"})
            session = login(agent, issuer().token(sub="web", groups=["admins"]))
            id = session.take("AccessorID")
            agent.put(f"/v1/acl/token/{id}/clone", {})
            agent.put(f"/v1/acl/token/{id}", {"Local": True, "Roles": [{"Name": "team-web"}], "Description": "kept"})
            agent.get("/v1/acl/tokens?authmethod=sso")
            with agent.holding("from the login", session.take("SecretID")):
                agent.get("/v1/kv/a")
                agent.put("/v1/kv/a", "x")
                for _ in range(2):
                    agent.post("/v1/acl/logout")
                agent.get("/v1/kv/a")
        server.delete("/v1/acl/auth-method/sso")
        server.get("/v1/acl/tokens")


@case
def global_tokens_that_expire(both):
    with at_the_server(both) as server:
        server.put("/v1/acl/auth-method", method(MaxTokenTTL="1h", TokenLocality="global"))
        server.put("/v1/acl/binding-rule", rule())
        login(server, issuer().token(sub="web"))
        server.delete("/v1/acl/auth-method/sso")
        server.get("/v1/acl/tokens")


@case
def logins_that_are_refused(both):
    with at_the_server(both) as server:
        server.put("/v1/acl/auth-method", method())
        valid = issuer().token(sub="web")
        login(server, valid)
        server.put("/v1/acl/binding-rule", rule(Selector="value.name != nobody"))
        for name in ("nobody", "a b", None):
            login(server, issuer().token(sub=name))
        for name in ("", "nothing"):
            login(server, valid, AuthMethod=name)
        server.post("/v1/acl/login", {"AuthMethod": "sso", "BearerToken": valid})
        with server.holding("none", None):
            for body in NOT_OBJECTS:
                server.post("/v1/acl/login", body)
        for name, secret in (("none", None), ("unknown", UNKNOWN), ("management", MANAGEMENT)):
            with server.holding(name, secret):
                server.post("/v1/acl/logout")


@case
def credentials_that_are_refused(both):
    now = int(time.time())
    claims = [{"iss": "x"}, {"aud": "x"}, {"aud": None}, {"exp": now - 3600, "nbf": now - 7200}, {"nbf": now + 3000}]
    claims += [{"exp": None, "nbf": None}, {"sub": {"a": 1}}]
    bearers = {str(more): issuer().token(**{"sub": "web"} | more) for more in claims}
    bearers |= {"empty": "", "no JWT": "x", "another key": Issuer().token(sub="web")}
    bearers["unsigned"] = f"eyJhbGciOiJub25lIn0.{issuer().token(sub='web').split('.')[1]}."
    with at_the_server(both) as server:
        server.put("/v1/acl/auth-method", method())
        server.put("/v1/acl/binding-rule", rule())
        for name, bearer in bearers.items():
            with server.noting(name):
                login(server, bearer)
