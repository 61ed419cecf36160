//! Encoding and storing a snapshot, while the subsystem goes on.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use futures_util::future::BoxFuture;

use super::Worker;
use crate::deployment::TroubleKind;
use crate::hosts::blocking::unblock;
use crate::hosts::image::Image;
use crate::hosts::layers::Chain;
use crate::hosts::messages::Generation;
use crate::hosts::part::Snapshot;
use crate::hosts::post::Post;
use crate::hosts::retry::Retry;
use crate::hosts::snapshots::Snapshots;
use crate::hosts::troubles::Problem;

/// It gives the layers that the stored image needs.
pub(super) type Saving = BoxFuture<'static, Result<Chain, Problem>>;

impl Worker {
    /// A problem of the kind `State` leaves the last snapshot as it is, and the subsystem can go on.
    pub(super) fn store(&self, mut snapshot: Snapshot) -> Saving {
        let snapshots = self.snapshots();
        let post = self.post.clone();
        let name = self.name.clone();
        Box::pin(async move {
            let retry = Retry { troubles: &post.troubles, name: &name, tries_max: usize::MAX, holds_up: false };
            let snapshots = snapshots?;
            let discarded = mem::take(&mut snapshot.image.discarded_callees);
            empty_snapshots(&post, discarded, snapshot.image.generation, retry).await?;
            store(&snapshots, snapshot, retry).await
        })
    }
}

/// Empties the snapshots of subsystems that this build lacks, and of those in them. Otherwise a later build that has them
/// again would go on from old states. The fence keeps a start that was replaced from doing so.
async fn empty_snapshots(
    post: &Post,
    paths: BTreeSet<String>,
    generation: Generation,
    retry: Retry<'_>,
) -> Result<(), Problem> {
    let Some(journal) = &post.journal else { return Ok(()) };
    let mut pending = Vec::from_iter(paths);
    let mut found = BTreeMap::new();
    while let Some(path) = pending.pop() {
        let snapshots = Snapshots::new(journal, &post.layout.schema().name, &path, generation);
        if let Some(stored) = retry.call(|| snapshots.load_after(None)).await? {
            let callees = stored.image.into_iter().flat_map(|image| image.downstream.into_keys());
            pending.extend(callees.filter(|it| it.len() > path.len() && post.layout.subsystem(it).is_none()));
            found.insert(path, snapshots);
        }
    }
    // The inner ones come first, because only the images around them name them.
    for snapshots in found.values().rev() {
        let image = Image::new(generation, 0).encode()?;
        retry.call(|| snapshots.empty(&image)).await?;
    }
    Ok(())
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
        mem::take(&mut image.chain).events().last().map(|newest| newest.end)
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
