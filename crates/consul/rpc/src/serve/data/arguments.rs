//! The arguments that several methods have.

use quorate_archive::structs::{Wire, field};
use quorate_base::msgpack::Value;
use quorate_protocol::{FilterText, NODE_META_MAX, NodeMeta, Refusal, TAGS_MAX, Tags};

/// A text that must not be empty. The error calls it `what`.
pub(super) fn required(arguments: &Value<'_>, name: &str, what: &str) -> Result<Box<str>, Refusal> {
    match field(arguments, name).text() {
        text if text.is_empty() => Err(Refusal::Rejected(format!("Must provide {what}"))),
        text => Ok(text.into()),
    }
}

pub(super) fn filter(arguments: &Value<'_>) -> FilterText {
    FilterText::new(field(arguments, "Filter").bytes())
}

pub(super) fn node_meta(arguments: &Value<'_>) -> Result<NodeMeta, Refusal> {
    let pairs = field(arguments, "NodeMetaFilters");
    refuse_many("pairs of node metadata", pairs.fields().count(), NODE_META_MAX)?;
    Ok(NodeMeta(Wire::read(pairs)))
}

/// The tags count only with `TagFilter`: DNS sends an empty one without it. The older field has precedence.
pub(super) fn tags(arguments: &Value<'_>) -> Result<Tags, Refusal> {
    let tags = match field(arguments, "ServiceTag").text() {
        _ if !field(arguments, "TagFilter").is_true() => Vec::new(),
        tag if tag.is_empty() => field(arguments, "ServiceTags").texts(),
        tag => vec![tag],
    };
    refuse_many("tags", tags.len(), TAGS_MAX)?;
    Ok(Tags::new(tags.iter().map(String::as_str)))
}

/// Whether the call is about a peered cluster. There are none, so its lists are empty.
pub(super) fn names_peer(arguments: &Value<'_>) -> bool {
    !field(arguments, "PeerName").bytes().is_empty()
}

pub(super) fn refuse_many(what: &str, count: usize, most: usize) -> Result<(), Refusal> {
    if count > most {
        return Err(Refusal::Rejected(format!("{count} {what} were given; the limit is {most}")));
    }
    Ok(())
}
