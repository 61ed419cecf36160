"""/v1/acl: policies, roles and tokens from creation to deletion, what is refused, and the lesser routes."""

from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

from closed import ANONYMOUS, MANAGEMENT, MANAGEMENT_POLICY, NOBODY, RECOVERY, UNKNOWN, fresh, policy, shared, token
from story import case

READS_KEYS = 'key_prefix "" { policy = "read" }'
NOT_OBJECTS = ["", "{", "[]", '"x"', '{"Nope":1}', '{"Description":1}', '{"Namespace":"team"}', '{"Partition":"p"}']
BAD_NAMES = ["", "a b", "a.b", "é", "x" * 257]
BAD_GRANTS = [{"Policies": [link]} for link in ({"ID": NOBODY}, {"ID": "x"}, {"Name": "nothing"}, {})]
BAD_GRANTS += [{"ServiceIdentities": [{"ServiceName": name}]} for name in ("", "Web", "-a", "a b", "*")]
BAD_GRANTS += [{"NodeIdentities": [{"NodeName": name, "Datacenter": "dc1"}]} for name in ("", "Host", "a.b")]
BAD_GRANTS += [{"NodeIdentities": [{"NodeName": "host"}]}, {"Policies": "x"}]
IDENTITIES = {
    "ServiceIdentities": [
        {"ServiceName": "web", "Datacenters": ["dc2"]},
        {"ServiceName": "web", "Datacenters": ["dc1"]},
    ],
    "NodeIdentities": [{"NodeName": "host", "Datacenter": "dc1"}] * 2,
}


@contextmanager
def at_the_server(both):
    """The server of the shared cluster that denies by default; the order of index fields is compared, too."""
    with shared(both, "deny") as (server, _):
        yield server
        server.finish()


def in_hours(hours: float) -> str:
    return (datetime.now(UTC) + timedelta(hours=hours)).strftime("%Y-%m-%dT%H:%M:%SZ")


@case
def what_is_built_in(both):
    with shared(both, "deny") as agents:
        for agent in agents:
            for path in ("policies", "roles", "tokens", "auth-methods", "binding-rules", "replication", "token/self"):
                agent.get(f"/v1/acl/{path}")
            for path in (f"policy/{MANAGEMENT_POLICY}", "policy/name/global-management", f"token/{ANONYMOUS}"):
                agent.get(f"/v1/acl/{path}")
            agent.put("/v1/acl/bootstrap")
            agent.get("/v1/agent/members", select=lambda members: [member["Tags"].get("acls") for member in members])


@case
def what_is_built_in_stays(both):
    with at_the_server(both) as server:
        path = f"/v1/acl/policy/{MANAGEMENT_POLICY}"
        read = server.get(path, select=lambda body: body["Name"])
        same = {"Rules": read.take("Rules"), "Description": read.take("Description")}
        server.put(path, {"Name": "global-management", "Rules": READS_KEYS})
        server.put(path, {**same, "Name": "global-management", "Datacenters": ["dc1"]})
        for name in ("renamed", "global-management"):
            server.put(path, {**same, "Name": name}, select=lambda body: body["Name"])
        server.delete(path)
        server.delete(f"/v1/acl/token/{ANONYMOUS}")
        own = server.get("/v1/acl/token/self").take("AccessorID")
        server.delete(f"/v1/acl/token/{own}")


@case
def a_policy_from_creation_to_deletion(both):
    with at_the_server(both) as server:
        id = server.put("/v1/acl/policy", {"Name": "Site"}).take("ID")
        full = {"Description": "<é>", "Rules": '{"key": {"a": {"policy": "list"}}}', "Datacenters": ["dc2", "dc1"]}
        for body in (full, {"ID": id, "rules": READS_KEYS, "Datacenters": [], "Hash": "eA==", "CreateIndex": 1}, {}, {"Rules": ""}):
            server.put(f"/v1/acl/policy/{id}", {"Name": "Site_2", **body})
            for path in (f"policy/{id}", "policy/name/Site_2", "policy/name/site_2?stale", "policies?consistent"):
                server.get(f"/v1/acl/{path}")
        server.get("/v1/acl/policy/name/Site")
        for _ in range(2):
            server.delete(f"/v1/acl/policy/{id}")
        server.get(f"/v1/acl/policy/{id}")
        server.put(f"/v1/acl/policy/{id}", {"Name": "again"})
        server.put("/v1/acl/policy/", {"Name": "no-id"})


@case
def policies_that_are_refused(both):
    with at_the_server(both) as server:
        server.put("/v1/acl/policy", {"Name": "taken"})
        id = policy(server, "")
        for body in NOT_OBJECTS + [{"Name": name} for name in [*BAD_NAMES, "x" * 129, "taken", "TAKEN"]]:
            server.put("/v1/acl/policy", body)
        server.put("/v1/acl/policy", {"Name": "new", "ID": NOBODY})
        for body in ({"Name": "taken"}, {"Name": "new", "ID": NOBODY}, {}):
            server.put(f"/v1/acl/policy/{id}", body)


@case
def rules_that_are_refused(both):
    with at_the_server(both) as server:
        for rules in ("key {", 'key "a" { policy = "x" }', 'node "a" { policy = "list" }', 'acl = "x"', 'key "a" {}'):
            server.put("/v1/acl/policy", {"Name": "bad", "Rules": rules})


@case
def rules_without_effect(both):
    with at_the_server(both) as server:
        texts = ('key_prefx "a" { policy = "deny" }', 'namespace "default" { acl = "deny" }', 'acl = "deny" acl = "read"')
        for number, rules in enumerate(texts):
            server.put("/v1/acl/policy", {"Name": f"flawed-{number}", "Rules": rules})


@case
def a_role_from_creation_to_deletion(both):
    with at_the_server(both) as server:
        reader = server.put("/v1/acl/policy", {"Name": "reader", "Rules": READS_KEYS}).take("ID")
        id = server.put("/v1/acl/role", {"Name": "Team"}).take("ID")
        links = [{"Name": "READER"}, {"ID": reader, "Name": "ignored"}]
        for body in ({"Policies": []}, {"ID": id, "Description": "d", "Policies": links, **IDENTITIES}):
            server.put(f"/v1/acl/role/{id}", {"Name": "Team-2", **body})
            for path in (f"role/{id}", "role/name/team-2", "roles", f"roles?policy={reader}", f"roles?policy={NOBODY}"):
                server.get(f"/v1/acl/{path}")
        server.put(f"/v1/acl/policy/{reader}", {"Name": "renamed", "Rules": ""})
        server.get(f"/v1/acl/role/{id}")
        server.delete(f"/v1/acl/policy/{reader}")
        server.get(f"/v1/acl/role/{id}")
        for _ in range(2):
            server.delete(f"/v1/acl/role/{id}")
        for path in (f"role/{id}", "role/name/Team-2"):
            server.get(f"/v1/acl/{path}")
        server.put(f"/v1/acl/role/{id}", {"Name": "again"})


@case
def roles_that_are_refused(both):
    with at_the_server(both) as server:
        server.put("/v1/acl/role", {"Name": "taken"})
        id = server.put("/v1/acl/role", {"Name": "other"}).take("ID")
        for body in NOT_OBJECTS + [{"Name": name} for name in [*BAD_NAMES, "taken", "TAKEN"]]:
            server.put("/v1/acl/role", body)
        for more in [*BAD_GRANTS, {"ID": NOBODY}, {"Roles": []}]:
            server.put("/v1/acl/role", {"Name": "new", **more})
        for body in ({"Name": "taken"}, {"Name": "new", "ID": NOBODY}, {}):
            server.put(f"/v1/acl/role/{id}", body)


@case
def a_token_from_creation_to_deletion(both):
    with at_the_server(both) as server:
        reader = server.put("/v1/acl/policy", {"Name": "reader", "Rules": READS_KEYS}).take("ID")
        role = server.put("/v1/acl/role", {"Name": "team", "Policies": [{"ID": reader}]}).take("ID")
        created = server.put("/v1/acl/token", {})
        id, secret = created.take("AccessorID"), created.take("SecretID")
        full = {"Description": "d", "Policies": [{"Name": "reader"}] * 2, "Roles": [{"Name": "TEAM"}], **IDENTITIES}
        same = {"AccessorID": id, "SecretID": secret, "Hash": "eA==", "CreateTime": in_hours(-1), "Policies": []}
        for body in (same, full):
            server.put(f"/v1/acl/token/{id}", body)
            server.get(f"/v1/acl/token/{id}")
            with server.holding("its own", secret):
                server.get("/v1/acl/token/self")
        for body in ({}, {"Description": "copy"}, {"Local": True, "Policies": []}, None):
            server.put(f"/v1/acl/token/{id}/clone", body)
        server.put(f"/v1/acl/role/{role}", {"Name": "renamed", "Policies": []})
        server.get(f"/v1/acl/token/{id}")
        server.delete(f"/v1/acl/role/{role}")
        server.delete(f"/v1/acl/policy/{reader}")
        server.get("/v1/acl/tokens")
        for _ in range(2):
            server.delete(f"/v1/acl/token/{id}")
        server.get(f"/v1/acl/token/{id}")
        server.put(f"/v1/acl/token/{id}", {})
        server.put(f"/v1/acl/token/{id}/clone", {})


@case
def expanded_tokens(both):
    with shared(both, "deny") as (server, client):
        role = {"Name": "team", "Policies": [{"ID": policy(server, READS_KEYS)}]}
        server.put("/v1/acl/role", role)
        grants = [{}, {"Roles": [{"Name": "team"}]}, {"ServiceIdentities": [{"ServiceName": "web"}]}]
        grants += [{"NodeIdentities": [{"NodeName": "host", "Datacenter": "dc1"}]}]
        for ids in [token(server, 'acl = "read"'), *(token(server, **more) for more in grants)]:
            server.get(f"/v1/acl/token/{ids.accessor}?expanded=true", unordered=True)
        client.get(f"/v1/acl/token/{token(server).accessor}?expanded")
        server.get(f"/v1/acl/token/{NOBODY}?expanded")
        server.forget_ids()
        server.get("/v1/acl/token/self?expanded")


@case
def tokens_that_expire_or_are_local(both):
    with at_the_server(both) as server:
        until = in_hours(1)
        for more in ({"ExpirationTTL": "90m"}, {"ExpirationTTL": 3600 * 10**9}, {"Local": True}):
            ids = token(server, **more)
            is_local = "Local" in more
            for change in ({}, {"Local": not is_local}, {"ExpirationTTL": "2h"}, {"ExpirationTime": until}):
                server.put(f"/v1/acl/token/{ids.accessor}", {"Local": is_local} | change)
            server.put(f"/v1/acl/token/{ids.accessor}/clone", {})
        ids = token(server, ExpirationTime=until)
        server.put(f"/v1/acl/token/{ids.accessor}", {"Description": "the same time", "ExpirationTime": until})
        server.get(f"/v1/acl/token/{ids.accessor}", select=lambda body: body["ExpirationTime"] == until)
        server.get("/v1/acl/tokens")
        for ttl in ("59s", "25h", "-1s", "x", True):
            server.put("/v1/acl/token", {"ExpirationTTL": ttl})
        for more in ({"ExpirationTime": "2001-01-01T00:00:00Z"}, {"ExpirationTime": "x"}):
            server.put("/v1/acl/token", more)
        server.put("/v1/acl/token", {"ExpirationTime": until, "ExpirationTTL": "1h"})
        server.put("/v1/acl/token", {"Local": True, **IDENTITIES})


@case
def tokens_that_are_refused(both):
    with at_the_server(both) as server:
        ids = token(server)
        bodies = NOT_OBJECTS + BAD_GRANTS + [{"Roles": [link]} for link in ({"ID": NOBODY}, {"Name": "nothing"})]
        for id in ("x", ids.accessor, ids.secret, "00000000-0000-0000-0000-000000000009"):
            bodies += [{"AccessorID": id}, {"SecretID": id}]
        for body in bodies + [{"AuthMethod": "x"}, {"Rules": READS_KEYS}, {"Type": "client"}]:
            server.put("/v1/acl/token", body)
        for body in ({"AccessorID": NOBODY}, {"SecretID": fresh().secret}, {"AuthMethod": "x"}, {"Rules": READS_KEYS}):
            server.put(f"/v1/acl/token/{ids.accessor}", body)
        server.get(f"/v1/acl/token/{ids.secret}")


@case
def filters_of_the_token_list(both):
    with at_the_server(both) as server:
        reader = policy(server, READS_KEYS)
        role = server.put("/v1/acl/role", {"Name": "team", "Policies": [{"ID": reader}]}).take("ID")
        token(server, Policies=[{"ID": reader}])
        token(server, Roles=[{"ID": role}], Local=True)
        filters = [f"policy={id}" for id in (reader, MANAGEMENT_POLICY, NOBODY, "")]
        for query in filters + [f"role={role}", f"role={NOBODY}", "authmethod=x", f"policy={reader}&role={role}"]:
            server.get(f"/v1/acl/tokens?{query}")


@case
def missing_ids(both):
    with at_the_server(both) as server:
        for kind in ("policy", "role", "token", "binding-rule", "auth-method"):
            for method in ("GET", "DELETE"):
                server.request(method, f"/v1/acl/{kind}/")
                server.request(method, f"/v1/acl/{kind}/{NOBODY}")
        for path in ("policy/name/", "role/name/", "unknown"):
            server.get(f"/v1/acl/{path}")


@case
def malformed_ids(both):
    with at_the_server(both) as server:
        for kind in ("policy", "role", "token", "binding-rule"):
            server.get(f"/v1/acl/{kind}/x")
            server.put(f"/v1/acl/{kind}/x", {"Name": "x"} if kind in ("policy", "role") else {})
            server.delete(f"/v1/acl/{kind}/x")
        for path in ("tokens?policy=x", "tokens?role=x", "roles?policy=x"):
            server.get(f"/v1/acl/{path}")


@case
def verbs_and_parameters(both):
    with at_the_server(both) as server:
        paths = ["bootstrap", "login", "logout", "replication", "token/self", "policy/name/x", "role/name/x", "tokens"]
        for kind in ("policy", "role", "token", "binding-rule", "auth-method"):
            paths += [kind, f"{kind}/{NOBODY}"]
        for path in paths:
            server.request("PATCH", f"/v1/acl/{path}")
        for query in ("pretty", "dc=dc1", "dc=elsewhere", "ns=team", "index=x", "stale&consistent"):
            server.get(f"/v1/acl/roles?{query}")


@case
def routes_of_the_removed_system(both):
    with at_the_server(both) as server:
        for path in ("create", "update", "destroy/x", "clone/x"):
            server.put(f"/v1/acl/{path}", "{}")
        for path in ("list", "info/x", "rules/translate/x"):
            server.get(f"/v1/acl/{path}")
        server.post("/v1/acl/rules/translate", 'key "a" { policy = "read" }')


@case
def ways_to_send_a_token(both):
    with at_the_server(both) as server:
        one, other = token(server).secret, token(server).secret
        with server.holding("as shown", None):
            for query in ("", "?token=", f"?token={one}", "?token=anonymous", f"?token={one.upper()}", "?token=x"):
                server.get(f"/v1/acl/token/self{query}")
            values = [f"Bearer {one}", f"bearer  {one}", f"Basic {one}", one, "Bearer", f"Bearer {one} x"]
            headers = [[("Authorization", value)] for value in values]
            headers += [[("X-Consul-Token", value), ("Authorization", f"Bearer {one}")] for value in (other, "")]
            for sent in headers:
                with server.noting(str(sent)):
                    server.get("/v1/acl/token/self", headers=sent)
            server.get(f"/v1/acl/token/self?token={one}", headers=[("X-Consul-Token", other)])
            for name in ("allow", "deny", "manage"):
                server.get(f"/v1/kv/a?token={name}")


@case
def authorize(both):
    path = "/v1/internal/acl/authorize"
    resources = ["acl", "agent", "event", "intention", "key", "keyring", "mesh", "node", "operator", "peering", "query"]
    asked = [
        {"Resource": resource, "Segment": "a", "Access": access}
        for resource in [*resources, "service", "session"]
        for access in ("read", "write")
    ]
    asked += [{"Resource": "key", "Access": access} for access in ("list", "write-prefix")]
    with shared(both, "deny") as (server, client):
        some = token(server, 'operator = "read"\nservice "a" { policy = "write" }\nkey_prefix "" { policy = "list" }')
        secrets = {"none": None, "unknown": UNKNOWN, "management": MANAGEMENT, "recovery": RECOVERY}
        for agent in (server, client):
            for name, secret in (secrets | {"some": some.secret}).items():
                with agent.holding(name, secret):
                    agent.post(path, asked)
        for body in ("", "{}", "[]", "null", [{}], [{"Resource": "x", "Access": "read"}], asked[:1] * 65):
            server.post(path, body)
        for resource, access in (("key", "x"), ("node", "list"), ("acl", "deny")):
            server.post(path, [{"Resource": resource, "Access": access}])
        server.post(f"{path}?dc=elsewhere", asked[:1])


@case
def waiting_for_changes(both):
    with at_the_server(both) as server:
        id, ids = policy(server, ""), token(server)
        role = server.put("/v1/acl/role", {"Name": "team"}).take("ID")
        questions = ["policies", f"policy/{id}", "roles", f"role/{role}", "tokens", f"token/{ids.accessor}"]
        questions = [f"/v1/acl/{question}" for question in questions]
        # Each write changes what its questions return, so that none has to wait until its time is up.
        server.watch(questions[:2], "PUT", f"/v1/acl/policy/{id}", {"Name": "renamed"})
        server.watch(questions[2:4], "PUT", f"/v1/acl/role/{role}", {"Name": "team", "Description": "d"})
        server.watch(questions[4:], "PUT", f"/v1/acl/token/{ids.accessor}", {"Description": "d"})
        server.watch(questions[4:], "DELETE", f"/v1/acl/token/{ids.accessor}")
        server.watch([*questions[:5], "/v1/acl/auth-methods", "/v1/acl/binding-rules"], "PUT", "/v1/kv/other", "x")
