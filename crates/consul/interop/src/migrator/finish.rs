//! Gives up the way back. Each member then turns into an ordinary one, as soon as it hears of that.

use quorate_node::extension::MigrationError;
use quorate_protocol::migration::FORMAT_OF_FINISH;
use quorate_protocol::tags::{Member, Presence};
use quorate_state::{Format, MigrationStep};

use super::Migrator;

impl Migrator {
    /// Finishes the migration, unless this epoch is over.
    pub(super) async fn give_up_way_back(&self, epoch: u64) -> Result<(), MigrationError> {
        if let Some(Member { name, .. }) = self.gossip.members().iter().map(Member::from).find(is_too_old) {
            return Err(MigrationError::Conflict(format!("{name} runs a Quorate that can't follow; upgrade it first")));
        }
        self.take(epoch, MigrationStep::Finish).await.map(drop)
    }
}

/// It would keep its tags, and the others would refuse it.
fn is_too_old(member: &Member) -> bool {
    let format = member.tags.get("format").and_then(|it| it.parse::<Format>().ok());
    member.is_agent() && member.presence == Presence::Alive && format < Some(FORMAT_OF_FINISH)
}
