//! `keyring`: the keys that encrypt gossip.

use std::borrow::Cow;
use std::collections::BTreeMap;

use quorate_api::Keyring;
use quorate_api::client::{Client, KeyChange, Query};

use super::connect::get;
use super::output::{Failure, print};
use crate::flags::KeyringFlags;

/// The maximum number of members that relay each answer; the agent has the same limit.
const RELAY_FACTOR_MAX: i64 = 5;

/// What to do.
enum Action {
    List,
    ListPrimary,
    Change(KeyChange, String),
}

/// Lists or changes the keys of all members.
pub(super) async fn keyring(flags: KeyringFlags) -> Result<(), Failure> {
    let action = action(&flags)?;
    let relay_factor = u8::try_from(flags.relay_factor).ok().filter(|_| flags.relay_factor <= RELAY_FACTOR_MAX);
    let out_of_range = || format!("Error parsing relay factor: Relay factor must be in range: [0, {RELAY_FACTOR_MAX}]");
    let relay_factor = relay_factor.ok_or_else(|| Failure::new(out_of_range()))?;
    if flags.local_only.unwrap_or(false) && !matches!(action, Action::List) {
        return Err(Failure::new("Error validating local-only: local-only can only be set for list requests"));
    }
    let client = flags.http.client().await?;
    match action {
        Action::List => {
            print("==> Gathering installed encryption keys...")?;
            list(&client, &flags, |keyring| &keyring.keys).await
        }
        Action::ListPrimary => {
            print("==> Gathering installed primary encryption keys...")?;
            list(&client, &flags, |keyring| &keyring.primary_keys).await
        }
        Action::Change(change, key) => {
            print(match change {
                KeyChange::Install => "==> Installing new gossip encryption key...",
                KeyChange::Use => "==> Changing primary gossip encryption key...",
                KeyChange::Remove => "==> Removing gossip encryption key...",
            })?;
            client.keyring_change(change, &key, relay_factor).await.map_err(Failure::of("error"))
        }
    }
}

fn action(flags: &KeyringFlags) -> Result<Action, Failure> {
    let change = |key: &String, change| (!key.is_empty()).then(|| Action::Change(change, key.clone()));
    let wanted = [
        flags.list.unwrap_or(false).then_some(Action::List),
        flags.list_primary.unwrap_or(false).then_some(Action::ListPrimary),
        change(&flags.install, KeyChange::Install),
        change(&flags.r#use, KeyChange::Use),
        change(&flags.remove, KeyChange::Remove),
    ];
    let mut wanted = wanted.into_iter().flatten();
    match (wanted.next(), wanted.next()) {
        (Some(action), None) => Ok(action),
        (Some(_), Some(_)) => Err(Failure::new("Only a single action is allowed")),
        (None, _) => Err(Failure::new("Say what to do: -list, -list-primary, -install, -use or -remove")),
    }
}

async fn list(
    client: &Client,
    flags: &KeyringFlags,
    keys: for<'a> fn(&'a Keyring<'static>) -> &'a BTreeMap<Cow<'static, str>, usize>,
) -> Result<(), Failure> {
    let relay_factor = flags.relay_factor.to_string();
    let is_local = flags.local_only.unwrap_or(false).to_string();
    let parameters = [("relay-factor", &*relay_factor), ("local-only", &is_local)];
    let keyrings: Vec<Keyring<'static>> =
        get(client, "/v1/operator/keyring", &parameters, &Query::default(), "error").await?;
    for keyring in keyrings {
        described(&keyring, keys(&keyring)).iter().try_for_each(print)?;
    }
    Ok(())
}

/// The keys of a pool, each with how many members have it.
fn described(keyring: &Keyring<'_>, keys: &BTreeMap<Cow<'_, str>, usize>) -> Vec<String> {
    let pool = if keyring.wan { "WAN".to_owned() } else { format!("{} (LAN)", keyring.datacenter) };
    let segment = if keyring.segment.is_empty() { String::new() } else { format!(" [{}]", keyring.segment) };
    let messages = keyring.messages.iter().map(|(member, text)| format!("  ===> {member}: {text}"));
    let keys = keys.iter().map(|(key, members)| format!("  {key} [{members}/{}]", keyring.num_nodes));
    [String::new(), format!("{pool}{segment}:")].into_iter().chain(messages).chain(keys).collect()
}
