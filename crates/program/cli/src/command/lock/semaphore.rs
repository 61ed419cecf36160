//! A semaphore. The holders of its slots are listed in one key, which is changed only by check-and-set.
//!
//! A holder whose session has ended keeps its slot for the lock delay, which the servers put on its own key. If the
//! list is deleted or restored, they put one on that.

use std::collections::BTreeMap;

use quorate_api::client::{Delete, Error, PutCondition, Query, Write};
use quorate_api::{Bytes64, KvPair, TxnKv, TxnOperation};
use quorate_state::{SEMAPHORE_FLAGS, parse_id};
use serde::{Deserialize, Serialize};

use super::holding::{DELAYED_RETRY, Holding, HoldingError, wait_or_poll};

/// The content of the key that lists the holders.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Slots {
    limit: i64,
    /// By session.
    #[serde(default)]
    holders: BTreeMap<String, bool>,
}

impl Slots {
    fn to_json(&self) -> Vec<u8> {
        // This can't fail: the keys of the map are strings.
        serde_json::to_vec(self).unwrap_or_default()
    }
}

fn slots(pair: &KvPair<'_>) -> Option<Slots> {
    (pair.flags == SEMAPHORE_FLAGS).then(|| quorate_json::from_slice(pair.value_bytes()).ok()).flatten()
}

/// Waits until a slot is acquired.
pub(super) async fn acquire(holding: &Holding<'_>) -> Result<(), HoldingError> {
    if !lock_key_of(holding, holding.session).await? {
        return Err(HoldingError::NotHeld);
    }
    let mut index = 0;
    loop {
        let list = async |index| holding.client.kv_list(&holding.prefix, &Query { index, ..Query::default() }).await;
        let listed = wait_or_poll(index, list).await?;
        index = listed.index;
        let (mut slots, modify_index) = current(holding, &listed.value)?;
        let is_delayed = drop_dead_holders(holding, &mut slots, &listed.value).await?;
        if slots.holders.len() as i64 >= holding.limit {
            // The end of a lock delay changes no key.
            if is_delayed {
                tokio::time::sleep(DELAYED_RETRY).await;
                index = 0;
            }
            continue;
        }
        slots.holders.insert(holding.session.to_owned(), true);
        if take_slot(holding, &slots, modify_index).await? {
            return Ok(());
        }
        index = 0;
    }
}

/// Writes the list of holders unless it has changed, and returns whether that worked. Only a lock verb waits for a lock
/// delay, so this locks the key for a moment.
async fn take_slot(holding: &Holding<'_>, slots: &Slots, modify_index: u64) -> Result<bool, Error> {
    let step = |verb: &str| TxnKv { verb: verb.to_owned(), key: holding.key.clone(), ..TxnKv::default() };
    let value = Some(Bytes64(slots.to_json().into()));
    let write = |verb| TxnKv {
        value: value.clone(),
        flags: SEMAPHORE_FLAGS,
        session: holding.session.to_owned(),
        ..step(verb)
    };
    let unchanged = match modify_index {
        0 => step("check-not-exists"),
        index => TxnKv { index, ..step("check-index") },
    };
    let steps = [unchanged, write("lock"), write("unlock")];
    let steps = steps.map(|kv| TxnOperation { kv: Some(kv), ..TxnOperation::default() });
    let answer = {
        let _writing = holding.writing.lock().await;
        holding.client.txn(&steps, &Query::default()).await?
    };
    let Some(error) = answer.errors.into_iter().flatten().next() else { return Ok(true) };
    match error.op_index {
        // Somebody else was faster.
        0 => {}
        _ if error.what.contains("lock delay") => tokio::time::sleep(DELAYED_RETRY).await,
        _ => return Err(Error::Answer { url: "/v1/txn".to_owned(), problem: error.what.into_owned() }),
    }
    Ok(false)
}

/// Frees the slots of holders whose sessions have ended, and whose lock delays are over. Returns whether one is not.
async fn drop_dead_holders(holding: &Holding<'_>, slots: &mut Slots, pairs: &[KvPair<'_>]) -> Result<bool, Error> {
    let dead = Vec::from_iter(slots.holders.keys().filter(|session| !is_alive(session, pairs)).cloned());
    let mut is_delayed = false;
    for session in dead {
        // Anything but a session's id would name somebody else's key.
        if parse_id(&session).is_none() {
            slots.holders.remove(&session);
        } else if lock_key_of(holding, &session).await? {
            holding.client.kv_delete(&contender(holding, &session), Delete::Key).await?;
            slots.holders.remove(&session);
        } else {
            is_delayed = true;
        }
    }
    Ok(is_delayed)
}

/// Tries to acquire a contender's key.
async fn lock_key_of(holding: &Holding<'_>, session: &str) -> Result<bool, Error> {
    let write = Write { flags: SEMAPHORE_FLAGS, condition: PutCondition::Acquire(holding.session.to_owned()) };
    holding.put(&contender(holding, session), b"", &write).await
}

fn is_alive(session: &str, pairs: &[KvPair<'_>]) -> bool {
    pairs.iter().any(|pair| !pair.session.is_empty() && pair.session == session)
}

/// The listed holders, and the index for the next check-and-set.
fn current(holding: &Holding<'_>, pairs: &[KvPair<'_>]) -> Result<(Slots, u64), HoldingError> {
    let Some(pair) = pairs.iter().find(|pair| pair.key == holding.key) else {
        return Ok((Slots { limit: holding.limit, holders: BTreeMap::new() }, 0));
    };
    let found = slots(pair).ok_or_else(|| HoldingError::OtherUse(holding.key.clone()))?;
    if found.limit != holding.limit {
        return Err(HoldingError::OtherLimit { key: holding.key.clone(), found: found.limit, wanted: holding.limit });
    }
    Ok((found, pair.modify_index))
}

async fn put(holding: &Holding<'_>, slots: &Slots, modify_index: u64) -> Result<bool, Error> {
    let write = Write { flags: SEMAPHORE_FLAGS, condition: PutCondition::Cas(modify_index) };
    holding.put(&holding.key, &slots.to_json(), &write).await
}

/// Whether the semaphore's key lists this session.
pub(super) fn is_listed(holding: &Holding<'_>, pair: &KvPair<'_>) -> bool {
    slots(pair).is_some_and(|slots| slots.holders.contains_key(holding.session))
}

/// Whether all slots are free.
pub(super) fn is_empty(pair: &KvPair<'_>) -> bool {
    slots(pair).is_some_and(|slots| slots.holders.is_empty())
}

/// Releases the slot.
pub(super) async fn release(holding: &Holding<'_>) -> Result<(), HoldingError> {
    loop {
        let Some(pair) = holding.read(0).await?.1 else { break Err(HoldingError::NotHeld) };
        let Some(mut slots) = slots(&pair) else { break Err(HoldingError::OtherUse(holding.key.clone())) };
        if slots.holders.remove(holding.session).is_none() {
            break Err(HoldingError::NotHeld);
        }
        if put(holding, &slots, pair.modify_index).await? {
            break Ok(());
        }
    }
}

/// Stops being a contender.
pub(super) async fn withdraw(holding: &Holding<'_>) {
    // If this fails, the key is ignored anyway once its session has ended.
    let _ = holding.client.kv_delete(&contender(holding, holding.session), Delete::Key).await;
}

/// The key that shows whether a session still lives.
pub(super) fn contender(holding: &Holding<'_>, session: &str) -> String {
    format!("{}{session}", holding.prefix)
}
