//! What a server does in the gossip pools on an agent's behalf: it fires user events, and changes or lists the keys.

use std::collections::BTreeMap;

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_protocol::events::to_gossip;
use quorate_protocol::{
    Event, FederationReply, KeyReport, KeyRequest, PoolKeys, PoolReply, PoolRequest, Refusal, Reply,
};

use crate::call::Call;
use crate::error::Error;
use crate::fields::{Binary, Fields};

pub(crate) async fn fire(call: &Call, event: &Event) -> Result<Reply, Error> {
    let payload = to_gossip(event)?.payload;
    // Any server can gossip, so this works without a leader.
    let arguments = Fields::new().with("Name", &event.name).with("Payload", Binary(&payload)).with("AllowStale", true);
    call.write("Internal.EventFire", arguments).await.map(|_| Reply::Done)
}

/// Asks about the keys of this datacenter's pool. A request to the WAN pool reaches all pools.
pub(crate) async fn ask(call: &Call, request: &PoolRequest) -> Result<Reply, Error> {
    let (request, is_local) =
        if let PoolRequest::Wan(request) = request { (&**request, false) } else { (request, true) };
    let PoolRequest::Keys { request, relay_factor } = request else { return Err(Refusal::no_pool().into()) };
    let pools = keyring(call, request, *relay_factor, Fields::new().with("LocalOnly", is_local)).await?;
    Ok(Reply::Pool(PoolReply::KeysByPool(pools)))
}

/// Asks about the keys of the server's LAN pool, for a server that asks all pools.
pub(crate) async fn lan_keys(call: &Call, request: &KeyRequest, relay_factor: u8) -> Result<Reply, Error> {
    let pools = keyring(call, request, relay_factor, Fields::new().with("Forwarded", true)).await?;
    let [pool] = <[PoolKeys; 1]>::try_from(pools).map_err(|_| Error::malformed("it must report one LAN pool"))?;
    Ok(FederationReply::Keys(pool.report.map_err(Refusal::Failed)?).into())
}

async fn keyring(call: &Call, request: &KeyRequest, relay_factor: u8, scope: Fields) -> Result<Vec<PoolKeys>, Error> {
    let (operation, key) = match request {
        KeyRequest::List => ("list", ""),
        KeyRequest::Install(key) => ("install", key.as_str()),
        KeyRequest::Use(key) => ("use", key.as_str()),
        KeyRequest::Remove(key) => ("remove", key.as_str()),
    };
    let arguments = scope.with("Operation", operation).with("Key", key).with("RelayFactor", u64::from(relay_factor));
    let returned = call.write("Internal.KeyringOperation", arguments).await?;
    Ok(field(&returned.value()?, "Responses").items().iter().map(pool_keys).collect())
}

/// Consul has one list for the members' errors and remarks, and doesn't name those that were silent.
fn pool_keys(response: &Value<'_>) -> PoolKeys {
    let datacenter = field(response, "Datacenter").text();
    let is_wan = field(response, "WAN").is_true();
    let messages = field(response, "Messages").fields();
    let messages: BTreeMap<_, _> =
        messages.map(|(name, text)| (String::from_utf8_lossy(name).into(), text.text())).collect();
    let members = field(response, "NumNodes").unsigned() as usize;
    let keys = counts(field(response, "Keys"));
    let primary_keys = counts(field(response, "PrimaryKeys"));
    let report = KeyReport { members, answers: members, keys, primary_keys, ..KeyReport::default() };
    let report = match field(response, "Error").text() {
        error if error.is_empty() => Ok(KeyReport { remarks: messages, ..report }),
        error if messages.is_empty() => Err(error),
        _ => Ok(KeyReport { failures: messages, ..report }),
    };
    PoolKeys { datacenter, is_wan, report }
}

/// How many members have each key.
fn counts(keys: &Value<'_>) -> BTreeMap<String, usize> {
    keys.fields().map(|(key, count)| (String::from_utf8_lossy(key).into_owned(), count.unsigned() as usize)).collect()
}
