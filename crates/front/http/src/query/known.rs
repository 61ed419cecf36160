//! Every parameter that a route reads, and what a log may show of it. The logs leave out all others.

/// What a parameter holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Nothing, a truth value, a number or a duration.
    Setting,
    /// A name or other text. Only the first value counts.
    Text,
    /// Names or other texts. Every value counts.
    Texts,
    /// The accessor of a token, which people confuse with its secret.
    Accessor,
    /// A secret.
    Secret,
}

/// The kind of a parameter; `None` if no route reads it.
pub(crate) fn kind_of(name: &str) -> Option<Kind> {
    Some(match name {
        "acls"
        | "at"
        | "before"
        | "cached"
        | "cas"
        | "config-entries"
        | "connect"
        | "consistent"
        | "dry-run"
        | "enable"
        | "epoch"
        | "expanded"
        | "flags"
        | "force"
        | "global"
        | "index"
        | "keys"
        | "leader"
        | "limit"
        | "local-only"
        | "logjson"
        | "max_stale"
        | "merge-central-config"
        | "must-exist"
        | "partial"
        | "passing"
        | "pem"
        | "pretty"
        | "prune"
        | "raw"
        | "recurse"
        | "rehearsal"
        | "relay-factor"
        | "replace-existing-checks"
        | "since"
        | "stale"
        | "until"
        | "wait"
        | "wan" => Kind::Setting,
        "access" | "acquire" | "address" | "authmethod" | "below" | "by" | "cluster" | "comment" | "compile-dc"
        | "dc" | "depth" | "destination" | "filter" | "format" | "hash" | "id" | "ignore" | "join" | "kind"
        | "loglevel" | "method" | "near" | "node" | "note" | "ns" | "owner" | "partition" | "path" | "peer"
        | "plan" | "policy" | "q" | "reason" | "release" | "resource" | "role" | "sameness-group" | "segment"
        | "separator" | "seperator" | "server" | "servicename" | "source" | "successor" => Kind::Text,
        "name" | "node-meta" | "prefix" | "service" | "source-type" | "tag" => Kind::Texts,
        "accessor" => Kind::Accessor,
        "header" => Kind::Secret,
        // An OIDC provider sends the last two to the web UI.
        "token" | "code" | "state" => Kind::Secret,
        _ => return None,
    })
}
