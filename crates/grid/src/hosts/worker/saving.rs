//! Encoding and storing a snapshot, while the subsystem goes on.

use futures_util::future::BoxFuture;

use super::Worker;
use crate::deployment::TroubleKind;
use crate::hosts::blocking::unblock;
use crate::hosts::layers::Chain;
use crate::hosts::part::Snapshot;
use crate::hosts::retry::Retry;
use crate::hosts::snapshots::Snapshots;
use crate::hosts::troubles::Problem;

/// It gives the layers that the stored image needs.
pub(super) type Saving = BoxFuture<'static, Result<Chain, Problem>>;

impl Worker {
    /// A problem of the kind `State` leaves the last snapshot as it is, and the subsystem can go on.
    pub(super) fn store(&self, snapshot: Snapshot) -> Saving {
        let (snapshots, post, name) = (self.snapshots(), self.post.clone(), self.name.clone());
        Box::pin(async move {
            let retry = Retry { troubles: &post.troubles, name: &name, tries_max: usize::MAX, holds_up: false };
            store(&snapshots?, snapshot, retry).await
        })
    }
}

async fn store(
    snapshots: &Snapshots,
    Snapshot { mut image, layer }: Snapshot,
    retry: Retry<'_>,
) -> Result<Chain, Problem> {
    let needless = if let Some(layer) = layer {
        let steps = layer.steps;
        let bytes = unblock(|| layer.encode()).await?;
        image.chain.add(retry.call(|| snapshots.add_layer(&bytes)).await?, steps);
        image.chain.events().next().map(|oldest| oldest.start)
    } else {
        // Only an earlier build can have had incremental states.
        std::mem::take(&mut image.chain).events().last().map(|newest| newest.end)
    };
    let chain = image.chain.clone();
    let bytes = unblock(move || image.encode()).await?;
    retry.troubles.clear(retry.name, TroubleKind::State);
    retry.call(|| snapshots.save(&bytes)).await?;
    if let Some(events) = needless {
        retry.call(|| snapshots.delete_layers(events)).await?;
    }
    Ok(chain)
}
