//! Reads intentions, and works out the rules by which an agent decides about connections.

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_mesh::{Context, remote};
use quorate_protocol::{Ask, ConfigQuery, Consistency, IntentionId, Refusal, Wait};
use serde_json::{Value as Json, json};

use super::Found;
use crate::access::results::require_release;
use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;
use crate::message::QueryMeta;

const NAMESPACE: &str = "default";

pub(super) async fn list(call: &Call, filter: String, ask: &Ask) -> Found {
    let returned = call.query("Intention.List", Fields::new(), ask.consistency, ask.wait).await?;
    let listed = call.decode(returned, move |result| {
        let json = remote::intention_list(field(result, "Intentions").items(), &filter).map_err(Refusal::rejected)?;
        Ok((QueryMeta::of(result), json))
    });
    listed.await
}

pub(super) async fn one(call: &Call, id: &IntentionId, ask: &Ask) -> Found {
    let arguments = match id {
        IntentionId::Legacy(id) => Fields::new().with("IntentionID", id),
        IntentionId::Exact { source, destination } => Fields::new().with("Exact", exact(call, source, destination)?),
    };
    if let Some(found) = get(call, arguments.clone(), ask.consistency, ask.wait).await? {
        return Ok(found);
    }
    // For a missing intention Consul doesn't wait, and gives no index. For the list it does both.
    let listed = call.query("Intention.List", Fields::new(), ask.consistency, ask.wait).await?;
    let meta = call.decode(listed, |result| Ok(QueryMeta::of(result))).await?;
    Ok(get(call, arguments, ask.consistency, None).await?.unwrap_or_else(|| (meta, Json::Null.to_string())))
}

async fn get(
    call: &Call,
    arguments: Fields,
    consistency: Consistency,
    wait: Option<Wait>,
) -> Result<Option<(QueryMeta, String)>, Error> {
    let returned = match call.query("Intention.Get", arguments, consistency, wait).await {
        Err(error) if error.says("Intention not found") => return Ok(None),
        returned => returned?,
    };
    let result = returned.value()?;
    Ok(field(&result, "Intentions").items().first().map(|found| (QueryMeta::of(&result), remote::intention(found))))
}

/// The fields that name an intention by its ends. The source may be `peer:PEER/SERVICE`.
pub(super) fn exact(call: &Call, source: &str, destination: &str) -> Result<Fields, Error> {
    require_named_intentions(call)?;
    let Some((peer, source)) = source.strip_prefix("peer:").and_then(|rest| rest.split_once('/')) else {
        return Ok(ends(source, destination));
    };
    require_release(call, [1, 13, 0], "a source in a peer")?;
    Ok(ends(source, destination).with("SourcePeer", peer))
}

pub(super) fn require_named_intentions(call: &Call) -> Result<(), Error> {
    require_release(call, [1, 9, 0], "naming an intention by its source and destination")
}

fn ends(source: &str, destination: &str) -> Fields {
    let source = Fields::new().with("SourceNS", NAMESPACE).with("SourceName", source);
    source.with("DestinationNS", NAMESPACE).with("DestinationName", destination)
}

/// The intentions that have one of the names at this end.
pub(super) async fn matches(call: &Call, end: &str, names: Vec<String>, ask: &Ask) -> Found {
    let returned = call.query("Intention.Match", matching(end, &names), ask.consistency, ask.wait).await?;
    let matched = call.decode(returned, move |result| {
        Ok((QueryMeta::of(result), remote::matches(&names, lists(result, names.len())?)))
    });
    matched.await
}

fn matching(end: &str, names: &[String]) -> Fields {
    let entry = |name: &String| Fields::new().with("Namespace", NAMESPACE).with("Name", name.rsplit('/').next());
    Fields::new()
        .with("Match", Fields::new().with("Type", end).with("Entries", Vec::from_iter(names.iter().map(entry))))
}

/// A missing list must not pass for one without a denial.
fn lists<'v, 'a>(result: &'v Value<'a>, count: usize) -> Result<&'v [Value<'a>], Error> {
    let lists = field(result, "Matches").items();
    if lists.len() == count { Ok(lists) } else { Err(Error::malformed("there is not one list of intentions per name")) }
}

pub(super) async fn check(call: &Call, source: &str, destination: &str, ask: &Ask) -> Found {
    let is_allowed = allows(call, source, destination, ask).await?;
    Ok((QueryMeta::of(&Value::Nil), json!({"Allowed": is_allowed}).to_string()))
}

async fn allows(call: &Call, source: &str, destination: &str, ask: &Ask) -> Result<bool, Error> {
    let arguments = Fields::new().with("Check", ends(source, destination).with("SourceType", "consul"));
    let returned = call.query("Intention.Check", arguments, ask.consistency, None).await?;
    Ok(field(&returned.value()?, "Allowed").is_true())
}

pub(super) async fn rules(call: &Call, destination: &str, ask: &Ask) -> Found {
    let arguments = matching("destination", &[destination.to_owned()]);
    let returned = call.query("Intention.Match", arguments, ask.consistency, ask.wait).await?;
    // A source that nobody has named gets the servers' default, or a wildcard's decision, which hides the default anyway.
    let allows_by_default = allows(call, &call.host().random.uuid().to_string(), destination, ask).await?;
    let roots = call.query("ConnectCA.Roots", Fields::new(), ask.consistency, None).await?;
    let trust_domain = field(&roots.value()?, "TrustDomain").text();
    let query = ConfigQuery::Rules(destination.to_owned());
    let evaluated = call.decode(returned, move |result| {
        let context =
            Context { datacenter: "", trust_domain: &trust_domain, allows_by_default, allows: &|_, _, _| true };
        let entries = remote::entries_of(lists(result, 1)?[0].items());
        Ok((QueryMeta::of(result), remote::evaluate(&query, entries, &context)))
    });
    evaluated.await
}
