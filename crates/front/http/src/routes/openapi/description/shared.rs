//! The headers and errors that many operations have. `docs/reference/http-api.md` explains them.

use serde_json::Value;

use super::operation::Operation;
use super::schema::{boolean, unsigned};
use crate::query::declared::Group;

/// The header that marks an operation as a blocking query.
pub(super) const INDEX: &str = "X-Consul-Index";

impl Group {
    /// The anchor of its section in `docs/reference/http-api.md`.
    pub(super) fn section(self) -> &'static str {
        match self {
            Self::Datacenter => "datacenters",
            Self::Consistency | Self::Discovery => "consistency",
            Self::Blocking => "blocking-queries",
        }
    }

    /// The headers that come with it: name, schema and meaning.
    pub(super) fn headers(self) -> Vec<(&'static str, Value, &'static str)> {
        match self {
            Self::Datacenter | Self::Discovery => Vec::new(),
            Self::Consistency => vec![
                ("X-Consul-KnownLeader", boolean(), "Whether the server that answered knows a leader."),
                ("X-Consul-LastContact", unsigned(), "How many milliseconds ago it heard from the leader."),
            ],
            Self::Blocking => vec![(INDEX, unsigned(), "The index of this answer. Send it as `index` to wait.")],
        }
    }
}

/// An error that no operation has to mention.
pub(super) struct CommonError {
    pub(super) status: u16,
    pub(super) name: &'static str,
    pub(super) meaning: &'static str,
    pub(super) applies: fn(&Operation) -> bool,
}

pub(super) const COMMON_ERRORS: &[CommonError] = &[
    CommonError { status: 400, name: "Malformed", meaning: "The request is malformed.", applies: |_| true },
    CommonError {
        status: 401,
        name: "AclsDisabled",
        meaning: "ACLs are off.",
        applies: |operation| operation.route().is_about_acls,
    },
    CommonError {
        status: 403,
        name: "Denied",
        meaning: "The token is unknown or lacks a permission, or the agent blocks the request.",
        applies: |_| true,
    },
    CommonError {
        status: 408,
        name: "TooSlow",
        meaning: "The body arrives too slowly.",
        applies: |operation| operation.body.is_some(),
    },
    CommonError {
        status: 413,
        name: "TooLarge",
        meaning: "The body is too large.",
        applies: |operation| operation.body.is_some(),
    },
    CommonError { status: 429, name: "Overloaded", meaning: "A limit was reached; retry later.", applies: |_| true },
    CommonError {
        status: 500,
        name: "Failed",
        meaning: "There is no leader, or no path to the servers or the datacenter.",
        applies: |_| true,
    },
    CommonError {
        status: 503,
        name: "RateLimited",
        meaning: "The leader is at its limit of writes; retry later.",
        applies: |operation| operation.method != "GET",
    },
];

impl Operation {
    /// Needs `connect.enabled` on the servers.
    pub(super) fn in_mesh(self) -> Self {
        self.fails(500, "The servers lack `connect.enabled`.")
    }
}
