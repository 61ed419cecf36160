//! Moves or deletes a whole folder of keys in one step: `/v1/folder/`. These routes are Quorate's own.

use quorate_state::{FolderChange, Key, Operation};

use crate::call::Call;
use crate::reply::{Outcome, Refused};

pub(super) async fn relocate(call: Call) -> Result<Outcome, Refused> {
    let target = call.parameters.first_bytes("to").into();
    change(&call, Some(target)).await
}

pub(super) async fn delete(call: Call) -> Result<Outcome, Refused> {
    change(&call, None).await
}

async fn change(call: &Call, target: Option<Key>) -> Result<Outcome, Refused> {
    let prefix = call.parameters.first_bytes("prefix").into();
    let seen = call.number("seen")?.unwrap_or(u64::MAX);
    super::commit(call, Operation::Folder(FolderChange { prefix, target, seen }.into())).await
}
