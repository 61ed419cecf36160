//! Config entries and discovery chains. Their fields come from the tables of `quorate-mesh`.

use quorate_mesh::{Kind, schema as tables};
use serde_json::{Value, json};

use super::prelude::*;

const INTRODUCTION: &str = "
Config entries are the central settings of the service mesh. Each has a `Kind` and a `Name`. To write them, the
servers need `connect.enabled`. They are written in the primary datacenter, and copied to the others.

| kind | effect | to read | to write |
|---|---|---|---|
| `service-intentions` | says [who may connect](intentions.md) | `intentions = \"read\"` | `intentions = \"write\"` |
| `service-defaults` | is merged into the service's proxies | `service:read` | `service:write` |
| `proxy-defaults` | is merged into all proxies | anybody | `mesh:write` |
| `service-router`, `service-splitter`, `service-resolver` | shapes the discovery chain | `service:read` | `service:write`, and `service:read` for the services that it names |
| `mesh`, `sameness-group` | none | anybody | `mesh:write` |
| `ingress-gateway`, `terminating-gateway`, `api-gateway` | none | `service:read` | `mesh:write` |
| `http-route`, `tcp-route`, `inline-certificate`, `file-system-certificate`, `jwt-provider`, `exported-services` | none | `mesh:read` | `mesh:write` |
| `control-plane-request-limit`, `rate-limit` | none | `operator:read` | `operator:write` |

Most fields take effect through [Envoy](../../operating/envoy.md); a write warns of those that don't.
The tables below just name them, and the OpenAPI document has their types.
Requests may also spell fields in snake_case.";

const BY_KIND: &str = "It depends on the kind; see the table of kinds.";
const WARNING: (&str, &str) = ("X-Quorate-Warning", "Names each part of the entry that has no effect.");

/// The fields that all kinds have, and that mean the same in their parts.
const COMMON: Notes = &[
    ("Meta", "Pairs for your own use."),
    ("Service", "The service to go to; by default the entry's own."),
    ("ServiceSubset", "A subset from that service's resolver."),
];

/// The meanings of fields.
pub(super) type Notes = &'static [(&'static str, &'static str)];

pub(super) fn topic() -> Topic {
    let operations = [entries(), chains()].into_iter().flatten().collect();
    Topic { name: "config-entries", title: "Config entries", introduction: INTRODUCTION, operations }
}

fn by_kind(operation: Operation) -> Operation {
    operation.needs(BY_KIND).path("kind", one_of(&Vec::from_iter(Kind::all().map(Kind::word))), "The kind.")
}

fn by_name(operation: Operation) -> Operation {
    operation.with(by_kind).path("name", text(), "The entry's name.")
}

fn entries() -> Vec<Operation> {
    vec![
        put("/v1/config", "write_config_entry", "Write an entry")
            .about("This replaces the entry with the same kind and name. An entry takes at most 1 MiB.")
            .needs(BY_KIND)
            .body(any_entry())
            .answers(boolean(), "Whether it was written.")
            .header(WARNING.0, WARNING.1)
            .fails(400, "A field is unknown, or its value can't work.")
            .fails(500, "The entry is incomplete, or doesn't fit the others.")
            .in_mesh(),
        get("/v1/config/{kind}/{name}", "read_config_entry", "Read an entry")
            .with(by_name)
            .answers(any_entry(), "The entry.")
            .header(WARNING.0, WARNING.1)
            .fails(404, "There is no such entry.")
            .fails(500, "The kind is unknown."),
        get("/v1/config/{kind}", "list_config_entries", "List entries")
            .with(by_kind)
            .answers(list(any_entry()), "The entries.")
            .fails(500, "The kind is unknown."),
        delete("/v1/config/{kind}/{name}", "delete_config_entry", "Delete an entry")
            .with(by_name)
            .answers(either([boolean(), empty_object()]), "`{}`, or with `cas` whether it was deleted.")
            .fails(500, "Other entries depend on it.")
            .in_mesh(),
    ]
}

fn chains() -> Vec<Operation> {
    let compile = |operation: Operation| {
        operation
            .path("service", text(), "The service's name.")
            .answers(chain(), "The chain.")
            .fails(500, "The chain can't be compiled.")
            .in_mesh()
    };
    let notes = &[
        ("OverrideConnectTimeout", "Replaces the timeout of every resolver."),
        ("OverrideMeshGateway", "Replaces the `Mode` of gateways: `none`, `local` or `remote`."),
        ("OverrideProtocol", "Replaces the protocol."),
    ];
    let overrides =
        record("ChainOverrides", "Settings that replace those of the entries.", &tables::chain_overrides(), notes);
    vec![
        compile(get("/v1/discovery-chain/{service}", "read_discovery_chain", "Read a discovery chain")).about(
            "A chain leads from a service's name through its router, splitters and resolvers to sets of instances.",
        ),
        compile(post("/v1/discovery-chain/{service}", "compile_discovery_chain", "Read a chain with overrides"))
            .body(overrides),
    ]
}

/// Names a record of the tables, and gives its fields their meanings. A field without one is only stored.
pub(super) fn record(name: &str, meaning: &str, table: &Value, notes: Notes) -> Value {
    let mut definition = described(table.clone(), meaning);
    assert!(notes.iter().all(|(field, _)| table["properties"].get(field).is_some()), "{name} lacks a field");
    for (field, schema) in definition["properties"].as_object_mut().expect(name) {
        if let Some((_, note)) = notes.iter().chain(COMMON).find(|it| it.0 == field) {
            schema["description"] = prose(note).into();
        }
    }
    named(name, definition)
}

/// The table of a field's record, or of the records in its list or map.
pub(super) fn inside<'a>(table: &'a Value, field: &str) -> &'a Value {
    let schema = &table["properties"][field];
    schema.get("items").or(schema.get("additionalProperties")).unwrap_or(schema)
}

fn any_entry() -> Value {
    let choices = Vec::from_iter(Kind::all().map(entry));
    let mapping = Value::from_iter(Kind::all().zip(&choices).map(|(kind, it)| (kind.word(), it["$ref"].clone())));
    let union = json!({"oneOf": choices, "discriminator": {"propertyName": "Kind", "mapping": mapping}});
    named("ConfigEntry", described(union, "A config entry. Its `Kind` decides which fields it has."))
}

fn entry(kind: Kind) -> Value {
    let table = tables::entry(kind);
    let capitalized = kind.word().split('-').map(|word| word[..1].to_uppercase() + &word[1..]);
    let name = format!("{}Entry", String::from_iter(capitalized));
    let (meaning, notes, parts): (_, Notes, _) = match kind {
        Kind::Intentions => ("The intentions with one destination.", &[], super::intentions::entry_fields(&table)),
        Kind::ServiceDefaults => {
            ("The protocol of a service, and defaults for its proxies.", SERVICE_DEFAULTS, Vec::new())
        }
        Kind::ProxyDefaults => ("Defaults for all proxies.", PROXY_DEFAULTS, Vec::new()),
        Kind::Router => ("Routes the HTTP requests for a service.", &[], vec![routes(&table)]),
        Kind::Splitter => ("Splits the HTTP requests for a service by weight.", &[], vec![splits(&table)]),
        Kind::Resolver => ("The subsets of a service, and where else to look.", RESOLVER, vec![subsets(&table)]),
        _ => ("It is validated and stored, but has no effect.", &[], Vec::new()),
    };
    let own_name = match kind {
        Kind::Mesh => None,
        Kind::ProxyDefaults => Some(optional("Name", one_of(&["global"]), "There is only one such entry.")),
        Kind::Intentions => Some(field("Name", text(), "The destination: a service's name, or `*` for all.")),
        Kind::ServiceDefaults | Kind::Router | Kind::Splitter | Kind::Resolver => {
            Some(field("Name", text(), "The service's name."))
        }
        _ => Some(field("Name", text(), "Its name.")),
    };
    let common = [
        field("Kind", one_of(&[kind.word()]), "Its kind."),
        optional("CreateIndex", unsigned(), "The index of its creation. Ignored in requests."),
        optional("ModifyIndex", unsigned(), "The index of its last change. Ignored in requests."),
    ];
    extended(record(&name, meaning, &table, notes), common.into_iter().chain(own_name).chain(parts))
}

const SERVICE_DEFAULTS: Notes = &[
    ("Protocol", "`tcp`, `http`, `http2` or `grpc`. Routers and splitters need one of the last three."),
    ("Mode", "The `Mode` of its proxies: `direct` or `transparent`."),
    ("LocalConnectTimeoutMs", "How long its proxies wait for a connection to the instance, in milliseconds."),
    (
        "UpstreamConfig",
        "`Defaults` for all its upstreams, and a list of `Overrides` by `Name`, such as `ConnectTimeoutMs`.",
    ),
];

const PROXY_DEFAULTS: Notes = &[
    ("Config", "Merged into the `Config` of each proxy. Its `protocol` is the default for all services."),
    ("Mode", "The `Mode` of each proxy: `direct` or `transparent`."),
];

const RESOLVER: Notes = &[
    ("ConnectTimeout", "How long a connection to an instance may take; 5 s by default."),
    ("RequestTimeout", "How long a request may take."),
    ("DefaultSubset", "The subset for requests that name none."),
    ("Redirect", "Resolves a different `Service`, `ServiceSubset` or `Datacenter` instead."),
    ("Failover", "For each subset, or `*`: the `Targets`, each with a `Service`, `ServiceSubset` or `Datacenter`."),
    ("LoadBalancer", "Passed on in the chain, for a proxy that balances."),
];

fn routes(router: &Value) -> Field {
    let notes = &[
        (
            "Match",
            "Its `HTTP` has `PathExact`, `PathPrefix` or `PathRegex`, and lists of `Methods`,
                `Header` and `QueryParam`.",
        ),
        ("Destination", "The `Service` and `ServiceSubset` to go to, with timeouts and retries."),
    ];
    let route = record("Route", "A route of a router.", inside(router, "Routes"), notes);
    optional("Routes", or_null(list(route)), "The first that matches counts. Other requests go to the service itself.")
}

fn splits(splitter: &Value) -> Field {
    let split =
        record("Split", "A share of the requests.", inside(splitter, "Splits"), &[("Weight", "The share in percent.")]);
    field("Splits", list(split), "The shares, which add up to 100.")
}

fn subsets(resolver: &Value) -> Field {
    let notes = &[
        ("Filter", "A [filter](../filters.md) over instances, as in `/v1/health/service/{service}`."),
        ("OnlyPassing", "Whether instances with a warning are left out."),
    ];
    let subset = record("Subset", "Some of the instances of a service.", inside(resolver, "Subsets"), notes);
    optional("Subsets", map(subset), "The subsets by name.")
}

fn chain() -> Value {
    let notes = &[
        ("ServiceName", "The service."),
        ("Datacenter", "The datacenter that it was compiled for."),
        ("CustomizationHash", "Tells apart the chains of one service that differ by their overrides."),
        ("Default", "Whether no router, splitter or resolver has shaped it."),
        ("Protocol", "The protocol of all its services."),
        ("ServiceMeta", "The `Meta` of the service's `service-defaults`."),
        ("StartNode", "The key in `Nodes` at which it starts."),
        (
            "Nodes",
            "The steps by key. By its `Type`, each has `Routes` or `Splits` with a `NextNode`,
                or a `Resolver` with a `Target`.",
        ),
        ("Targets", "The sets of instances by id, each with its `Service`, `Subset` and `Datacenter`."),
        ("Namespace", "Always `default`."),
        ("Partition", "Always `default`."),
    ];
    let chain = record("DiscoveryChain", "A compiled chain.", inside(&tables::chain(), "Chain"), notes);
    object("ChainAnswer", "The answer with a chain.", [field("Chain", chain, "The chain.")])
}
