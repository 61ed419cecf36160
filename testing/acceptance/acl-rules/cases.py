"""Tokens whose decisions are recorded: each with its policies and identities, and the resource that is asked about."""

import itertools
from collections.abc import Iterator

NAMED = ["agent", "event", "key", "node", "query", "service", "session"]
UNNAMED = ["acl", "keyring", "mesh", "operator", "peering"]
RESOURCES = [*NAMED, "intention", *UNNAMED]
LEVELS = ["read", "write", "deny"]
# From general to specific.
SCOPES = ['_prefix ""', '_prefix "web"', ' "web"']

# Ways to write rules, valid or not.
SPELLINGS = {
    "key": [
        "",
        "# nothing",
        "{}",
        'key web { policy = "read" }',
        'KEY_Prefix "web" { Policy = "write" }',
        'key "web" { policy = "Read" }',
        'key_prefix "" { policy = "WRITE" } key "web" { policy = "Deny" }',
        'key_prefix "web" { policy = "List" }',
        'key "web" { policy = "Write" } key "web" { policy = "read" }',
        'key "web" { policy = "read" } key "web" { policy = "Write" }',
        'key "web" { policy = "Write" } key "web" { policy = "Read" }',
        'key "web" { policy = " read" }',
        '{"key": {"web": {"policy": "Write"}}}',
        'key "" { policy = "write" }',
        'key "*" { policy = "write" }',
        'key { "web" { policy = "read" } "we" { policy = "write" } }',
        'key = { "web" = { policy = "read" } }',
        'key "web" { policy = "deny" policy = "read" }',
        'key "web" { policy = "deny" } key "web" { policy = "read" }',
        'key "web" { policy = "read" unknown = 1 }',
        'keys "web" { policy = "read" }',
        'namespace "default" { key "web" { policy = "read" } }',
        'key "web" "more" { policy = "read" }',
        'key "web" { }',
        'key "web" { policy = "" }',
        'key "web" { policy = "all" }',
        'key "web" { policy = true }',
        'key "web" { policy = ["read"] }',
        'key "web" { policy = "read"',
        'key { policy = "read" }',
        'key { policy = "all" }',
        'key_prefix "" { policy = "write" } key_prefix { policy = "deny" }',
        'key = "read"',
        "key { }",
        "key = []",
        '{"key": {"web": {"policy": "read"}, "we": {"policy": "write"}}}',
        '{"key_prefix": [{"web": [{"policy": "list"}]}, {"": [{"policy": "read"}]}]}',
        '{"key": {"web": [{"policy": "deny"}, {"policy": "read"}]}}',
        '{"key": {"web": {"policy": "deny"}, "web": {"policy": "read"}}}',
        '{"key": {"web": {"policy": "deny"}}, "key": {"we": {"policy": "read"}}}',
        '{"key": {"web": {"policy": "read",},},}',
        '{"key": {"web": "read"}}',
        '{"key": {"web": []}}',
        '{"key": {}}',
        '{"key": null}',
    ],
    "operator": [
        'operator = ""',
        'operator = "Read"',
        'operator = "read" operator = "WRITE"',
        'operator = "List"',
        'operator = "deny" operator = "read"',
        'operator = "read" operator = ""',
        'operator_prefix "" { policy = "read" }',
        'operator "" { policy = "read" }',
        "operator = 1",
        '{"operator": "read"}',
        '{"operator": null}',
    ],
    "intention": [
        'ſervice "web" { policy = "deny" }',
        'service "web" { policy = "Write" }',
        'service "web" { policy = "Read" intentions = "Write" }',
        'intention "web" { policy = "write" }',
        'service "web" { intentions = "write" }',
        'service "web" { policy = "read" intentions = "list" }',
        'node "web" { policy = "read" intentions = "write" }',
        '{"service": {"web": {"policy": "read", "intentions": "write"}}}',
    ],
}


def rules(resource: str, levels: list[str]) -> list[str]:
    """A rule for each level and scope."""
    if resource in UNNAMED:
        return [f'{resource} = "{level}"' for level in levels]
    return [f'{resource}{scope} {{ policy = "{level}" }}' for scope in SCOPES for level in levels]


def case(resource: str, *policies: str, **identities: str) -> dict:
    """One token."""
    return {"resource": resource, "policies": policies, **identities}


def all_cases() -> Iterator[dict]:
    """Every rule alone and every pair of rules, then what resources inherit, identities and spellings."""
    for resource in NAMED + UNNAMED:
        yield from (case(resource, rule) for rule in rules(resource, [*LEVELS, "list"]))
        valid = rules(resource, [*LEVELS, "list"] if resource == "key" else LEVELS)
        yield from (case(resource, *pair) for pair in itertools.combinations(valid, 2))
    for resource, operator in itertools.product(["acl", "keyring", "mesh", "peering"], rules("operator", LEVELS)):
        yield from (case(resource, operator, own) for own in ["", *rules(resource, LEVELS)])
    inherited = rules("service", LEVELS)
    explicit = [rule.replace("policy", 'policy = "read" intentions') for rule in inherited]
    yield from (case("intention", *pair) for pair in itertools.combinations(["", *inherited, *explicit], 2))
    for resource in RESOURCES:
        yield from (case(resource), case(resource, service="web"), case(resource, node="web"))
    for resource, texts in SPELLINGS.items():
        yield from (case(resource, text) for text in texts)
