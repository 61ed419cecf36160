//! What `quorate migrate` asks of a server: `/v1/operator/migration`.

use std::net::SocketAddr;

use quorate_node::extension::Migrator;
use quorate_protocol::migration::Depth;
use quorate_protocol::{Refusal, RestoreError};

use super::snapshot;
use crate::call::Call;
use crate::reply::{Outcome, Refused};

pub(super) async fn overview(call: Call) -> Result<Outcome, Refused> {
    let overview = migrator(&call).await?.overview().await?;
    Ok(Outcome::Ready(call.json(&overview)))
}

pub(super) async fn advance(mut call: Call) -> Result<Outcome, Refused> {
    let migrator = migrator(&call).await?;
    let advance = quorate_json::from_slice(&call.take_json_body().await?);
    let advance = advance.map_err(|error| Refused::bad_request(format!("Request decode failed: {error}")))?;
    let epoch = migrator.advance(advance).await?;
    Ok(Outcome::Ready(call.json(&epoch)))
}

pub(super) async fn examine(call: Call) -> Result<Outcome, Refused> {
    let migrator = migrator(&call).await?;
    let depth = quorate_json::from_value::<Depth>(call.parameters.first("depth").into());
    let depth = depth.map_err(|error| Refused::bad_request(format!("The parameter depth is invalid: {error}")))?;
    let finding = migrator.examine(address(&call, "server")?, depth).await;
    Ok(Outcome::Ready(call.json(&finding)))
}

pub(super) async fn find_lock_delays(mut call: Call) -> Result<Outcome, Refused> {
    let migrator = migrator(&call).await?;
    let keys = call.take_decoded("Request decode failed").await?;
    migrator.find_lock_delays(epoch(&call)?, address(&call, "server")?, keys).await?;
    Ok(Outcome::Ready(call.json(&true)))
}

pub(super) async fn save(call: Call) -> Result<Outcome, Refused> {
    let archive = migrator(&call).await?.snapshot_of(address(&call, "server")?).await?;
    Ok(snapshot::send(&call, archive))
}

pub(super) async fn restore(mut call: Call) -> Result<Outcome, Refused> {
    let restore = migrator(&call).await?.restore(epoch(&call)?, call.peer);
    let refused = |error| match error {
        RestoreError::Refused(reason) => Refusal::Conflict(reason).into(),
        other => other.into(),
    };
    snapshot::receive(&mut call, restore, refused).await.map(|_| Outcome::empty())
}

pub(super) async fn hand_back(call: Call) -> Result<Outcome, Refused> {
    let epoch = migrator(&call).await?.hand_back(epoch(&call)?, address(&call, "server")?).await?;
    Ok(Outcome::Ready(call.json(&epoch)))
}

pub(super) async fn finish(call: Call) -> Result<Outcome, Refused> {
    migrator(&call).await?.finish(epoch(&call)?).await?;
    Ok(Outcome::Ready(call.json(&true)))
}

async fn migrator(call: &Call) -> Result<Box<dyn Migrator>, Refused> {
    let mut migrator = call.migrator().await?;
    if !call.parameters.first("join").is_empty() {
        migrator.include_pool(address(call, "join")?).await?;
    }
    Ok(migrator)
}

fn epoch(call: &Call) -> Result<u64, Refused> {
    call.number("epoch")?.ok_or_else(|| Refused::bad_request("The parameter epoch is missing"))
}

fn address(call: &Call, name: &str) -> Result<SocketAddr, Refused> {
    call.parameters
        .first(name)
        .parse()
        .map_err(|_| Refused::bad_request(format!("The parameter {name} must be IP:PORT")))
}
