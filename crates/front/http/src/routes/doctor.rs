//! What is wrong or risky in the cluster: `/v1/operator/doctor`. These routes are Quorate's own.

mod view;

use quorate_protocol::calls;

pub(super) use self::view::DiagnosisView;
use crate::call::Call;
use crate::reply::{Outcome, Refused};

/// The status is 200 whatever is found. `ignore` lists codes, separated by commas. An unknown one is no error, because
/// the client may be of a later release.
pub(super) async fn get(call: Call) -> Result<Outcome, Refused> {
    let diagnosis = call.ask(calls::diagnose()).await?;
    let ignore = call.parameters.first("ignore");
    let ignored: Vec<&str> = ignore.split(',').collect();
    Ok(Outcome::Ready(call.json(&DiagnosisView::of(&diagnosis, &ignored))))
}

/// A client reports that it has saved a snapshot.
pub(super) async fn record_backup(call: Call) -> Result<Outcome, Refused> {
    call.ask(calls::announce_backup()).await?;
    Ok(Outcome::empty())
}
