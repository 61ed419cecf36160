//! Finds what an operation of a transaction says, but its verb would not use. A `delete` with an `Index` looks
//! conditional, and is not.

use quorate_api::TxnOperation;
use quorate_api::txn::TxnKv;

/// What would be lost.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unused {
    #[error("it has more than one of KV, Node, Service and Check; make an operation of each")]
    Part,
    #[error("the verb {verb:?} does not use {field}; that needs one of these: {}", verbs.join(", "))]
    Field { verb: &'static str, field: &'static str, verbs: &'static [&'static str] },
    #[error("its Datacenter is not that of the transaction; use ?dc")]
    Datacenter,
}

/// The verbs for keys. A different one is reported with the other errors of the transaction.
pub(in crate::routes) const KEY_VERBS: &[&str] = &[
    "set",
    "cas",
    "lock",
    "unlock",
    "get",
    "get-or-empty",
    "get-tree",
    "check-index",
    "check-session",
    "check-not-exists",
    "delete",
    "delete-cas",
    "delete-tree",
];

pub(super) fn check(operation: &TxnOperation, datacenter: &str) -> Result<(), Unused> {
    // Every verb takes a whole entry, with its `ModifyIndex`, because clients send back what they have read.
    let named = match (&operation.kv, &operation.node, &operation.service, &operation.check) {
        (None, None, None, _) => "",
        (Some(kv), None, None, None) => return check_key(kv),
        (None, Some(it), None, None) => &*it.node.datacenter,
        (None, None, Some(it), None) => &*it.service.datacenter,
        _ => return Err(Unused::Part),
    };
    if named.is_empty() || named == datacenter { Ok(()) } else { Err(Unused::Datacenter) }
}

fn check_key(kv: &TxnKv) -> Result<(), Unused> {
    const WRITES: &[&str] = &["set", "cas", "lock", "unlock"];
    let Some(verb) = KEY_VERBS.iter().copied().find(|verb| *verb == kv.verb) else { return Ok(()) };
    // Some clients fill in a value for every verb. A plain read can't be mistaken for one that compares it.
    let is_read = verb.starts_with("get");
    let fields: [(_, _, &[&str]); 4] = [
        ("Index", kv.index != 0, &["cas", "check-index", "delete-cas"]),
        ("Session", !kv.session.is_empty(), &["lock", "unlock", "check-session"]),
        ("Value", !is_read && kv.value.as_ref().is_some_and(|value| !value.0.is_empty()), WRITES),
        ("Flags", !is_read && kv.flags != 0, WRITES),
    ];
    match fields.into_iter().find(|(_, is_given, verbs)| *is_given && !verbs.contains(&verb)) {
        Some((field, _, verbs)) => Err(Unused::Field { verb, field, verbs }),
        None => Ok(()),
    }
}
