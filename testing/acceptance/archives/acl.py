"""The ACLs that go into an archive, and what must be true of them after a restore."""

import json

from lib import jwt

# The other stories need no token, since all is allowed that no rule forbids. Only managing ACLs never is.
ENABLED = '-hcl=acl { enabled = true default_policy = "allow" }'
KINDS = ["ACLToken", "ACLPolicy", "ACLRole", "ACLAuthMethod", "ACLBindingRule"]
LISTS = ["tokens", "policies", "roles", "auth-methods", "binding-rules"]
SINGLES = ["policy/name/global-management", "policy/name/no-a", "policy/name/no-b", "auth-method/ci"]
QUESTIONS = [f"/v1/acl/{route}" for route in LISTS + SINGLES]
NO_A, NO_B = "aaaaaaaa-1111-4111-8111-111111111111", "aaaaaaaa-2222-4222-8222-222222222222"


def bootstrap(server, call) -> None:
    """Gives the server a management token, which `call` sends from then on."""
    server.wait_for("/v1/acl/token/self?token=anonymous", bool)
    server.token = call(server, "PUT", "/v1/acl/bootstrap")["SecretID"]


def fill(server, call) -> str:
    """Writes one of each kind. Returns a JWT for the auth method."""

    def create(kind: str, **fields) -> dict:
        return call(server, "PUT", f"/v1/acl/{kind}", fields)

    for name, datacenters in (("a", None), ("b", ["dc1", "dc2"])):
        create("policy", Name=f"no-{name}", Description="d", Rules=f'key "{name}" {{ policy = "deny" }}', Datacenters=datacenters)
    gone = create("policy", Name="gone")["ID"]
    identities = {
        "ServiceIdentities": [{"ServiceName": "web", "Datacenters": ["dc1"]}],
        "NodeIdentities": [{"NodeName": "shelf", "Datacenter": "dc1"}],
    }
    create("role", Name="ops", Description="r", Policies=[{"Name": "no-b"}, {"ID": gone}], **identities)
    create("token", SecretID=NO_A, Description="a", Policies=[{"ID": gone}, {"Name": "no-a"}], Local=True, ExpirationTTL="1h")
    create("token", SecretID=NO_B, Description="b", Roles=[{"Name": "ops"}], **identities)
    # Consul keeps the links to it.
    call(server, "DELETE", f"/v1/acl/policy/{gone}")
    call(server, "PUT", "/v1/acl/token/00000000-0000-0000-0000-000000000002", {"Description": "Nobody"})
    issuer = jwt.Issuer()
    bearer_token = issuer.token(team="ops")
    config = issuer.settings() | {"ClaimMappings": {"team": "team"}, "ClockSkewLeeway": 5_000_000_000}
    create("auth-method", Name="ci", Type="jwt", DisplayName="CI", Description="m", MaxTokenTTL="2h", TokenLocality="local", Config=config)
    create("binding-rule", AuthMethod="ci", Description="b", Selector="value.team == ops", BindType="role", BindName="${value.team}")
    call(server, "POST", "/v1/acl/login", {"AuthMethod": "ci", "BearerToken": bearer_token})
    return bearer_token


def without_hashes(answer):
    """Keeps only whether there is one."""
    if isinstance(answer, (list, tuple)):
        return type(answer)(map(without_hashes, answer))
    if isinstance(answer, dict):
        return {name: bool(value) if name == "Hash" else value for name, value in answer.items()}
    return answer


def comparable(question: str, answer: tuple) -> tuple:
    """The answer to a question, without what each server may choose: hashes, and the order of lists of ACLs."""
    status, body = without_hashes(answer)
    if question in QUESTIONS and isinstance(body, list):
        # Quorate adds this policy after restoring an archive that lacks it.
        body = [entry for entry in body if entry.get("Name") != "builtin/global-read-only"]
        body = sorted(body, key=lambda entry: entry["CreateIndex"])
    return status, body


def afterwards(old, new, ask, bearer_token: str, replaced_token: str) -> list[tuple[bool, str, object]]:
    """The restored tokens have the rights that they had, and the rest works."""
    statuses = [ask(new, "GET", f"/v1/kv/{key}", token=token)[0] for token in (NO_A, NO_B) for key in "ab"]
    replaced = ask(new, "GET", "/v1/acl/tokens", token=replaced_token)
    again = [ask(server, "PUT", "/v1/acl/bootstrap") for server in (old, new)]
    login = ask(new, "POST", "/v1/acl/login", {"AuthMethod": "ci", "BearerToken": bearer_token})
    return [
        (statuses == [403, 404, 404, 403], "each token has its own rules", statuses),
        (replaced[0] == 403, "the token from before the restore is gone", replaced),
        (again[0] == again[1] and b"reset index" in again[0][1], "a second bootstrap needs the same reset index", again),
        (login[0] == 200 and json.loads(login[1])["Roles"][0]["Name"] == "ops", "a login works", login),
    ]
