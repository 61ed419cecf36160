//! Config entries, intentions and chains that Consul's servers hold: from their MessagePack to the API's JSON, and back.

mod copies;
mod intentions;
mod releases;
mod served;

use std::sync::Arc;

use quorate_base::msgpack::Value as Packed;
use quorate_state::{ConfigEntry, Index, Record, Stamp, State};

pub use self::copies::{pack_copies, pack_old_intentions};
pub use self::intentions::{entries_of, intention, intention_list, matches, pack_intention};
pub use self::releases::{Release, unknown_in_entry, unknown_in_intention};
pub use self::served::{
    pack_chain, pack_entries, pack_intentions, pack_matches_by_destination, pack_matches_by_source, sent_entry,
    sent_intention,
};
use crate::archived::{pack_entry, unpack};
use crate::context::Context;
use crate::encode::encode;
use crate::entry::Entry;
use crate::model::{ChainAnswer, Typed};
use crate::query::ConfigQuery;

/// An entry for a write. A check-and-set compares `modified`.
pub fn pack(entry: &Entry, modified: Index) -> Vec<u8> {
    let kind = entry.kind().word().into();
    let name = entry.name().into();
    let stamp = Stamp { created: 0, modified };
    pack_entry(&crate::stored_entry(kind, name, entry.to_json(), stamp))
}

/// The answer to [`ConfigQuery::Chain`].
pub fn chain(packed: &Packed<'_>) -> String {
    encode(&unpack(packed, ChainAnswer::SHAPE), ChainAnswer::SHAPE)
}

/// The answer to a query that depends on no other entries than these.
pub fn evaluate(query: &ConfigQuery, entries: Vec<ConfigEntry>, context: &Context<'_>) -> String {
    let mut state = State::from_records();
    entries.into_iter().for_each(|entry| state.push(Record::Config(Arc::new(entry))));
    query.evaluate(&state.finish(), context).json
}
