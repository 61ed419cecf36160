//! What narrows a list down: `filter`, `node-meta`, `tag`, `passing` and `peer`.

use std::collections::BTreeMap;

use quorate_filter::literal;
use quorate_protocol::{FilterText, NODE_META_MAX, NodeMeta, TAGS_MAX, Tags};

use crate::call::Call;
use crate::reply::Refused;

/// Which instances of a service are asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Instances {
    /// Those that are registered here.
    Own,
    /// The instances of a peer. There are none.
    Unserved,
}

/// Which instances `peer` asks for.
pub(super) fn instances(call: &Call) -> Instances {
    if call.parameters.first("peer").is_empty() { Instances::Own } else { Instances::Unserved }
}

/// The filter as the client wrote it. It is parsed when the query is answered.
pub(super) fn filter(call: &Call) -> FilterText {
    FilterText::new(call.parameters.first_bytes("filter"))
}

/// The filter of a list of checks or of service names, with `passing` and each `tag` if the route declares them.
pub(super) fn extended_filter(call: &Call) -> Result<FilterText, Refused> {
    let tags = call.parameters.all("tag").filter(|tag| !tag.is_empty());
    let mut conditions = Vec::from_iter(tags.map(|tag| format!("{} in ServiceTags", literal(tag.as_bytes()))));
    refuse_many("tag", conditions.len(), TAGS_MAX)?;
    conditions.extend(call.parameters.has("passing").then(|| r#"Status == "passing""#.to_owned()));
    let mut text = call.parameters.first_bytes("filter").to_vec();
    for (position, condition) in conditions.into_iter().enumerate() {
        if position == 0 && !text.is_empty() {
            text = [b"(", &*text, b")"].concat();
        }
        if !text.is_empty() {
            text.extend(b" and ");
        }
        text.extend(condition.bytes());
    }
    Ok(FilterText::new(&text))
}

/// All `node-meta=KEY:VALUE`.
pub(super) fn node_meta(call: &Call) -> Result<NodeMeta, Refused> {
    let mut meta = BTreeMap::new();
    for pair in call.parameters.all("node-meta") {
        let (key, value) = pair.split_once(':').unwrap_or((&*pair, ""));
        if meta.insert(key.to_owned(), value.to_owned()).is_some_and(|earlier| earlier != value) {
            return Err(Refused::bad_request(format!("node-meta has two values for {key:?}")));
        }
    }
    refuse_many("node-meta", meta.len(), NODE_META_MAX)?;
    Ok(NodeMeta(meta))
}

/// All `tag=`, without regard to case.
pub(super) fn tags(call: &Call) -> Result<Tags, Refused> {
    let tags: Vec<_> = call.parameters.all("tag").collect();
    refuse_many("tag", tags.len(), TAGS_MAX)?;
    Ok(Tags::new(tags.iter().map(|tag| &**tag)))
}

fn refuse_many(name: &str, count: usize, most: usize) -> Result<(), Refused> {
    if count <= most {
        return Ok(());
    }
    Err(Refused::bad_request(format!("{count} parameters \"{name}\" were given; the limit is {most}")))
}
