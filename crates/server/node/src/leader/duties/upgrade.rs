//! Brings a new cluster, or the data of an older release, to a format in which the leader can serve.
//!
//! A new cluster takes the newest format that all its servers read. Older data gets [`FORMAT_BASELINE`], so that the
//! cluster can still go back to the previous release. Neither waits for a minority of servers that is down.

use quorate_consensus::{Member, Membership, NodeId};
use quorate_state::{FORMAT_BASELINE, FORMAT_FIRST, Format, upgrade};
use tokio::time::sleep;
use tracing::{error, info, warn};

use super::{Leader, RETRY_DELAY};
use crate::routing::members::servers;
use crate::server::{NotActivated, Readable};

/// Why older data is not upgraded now.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Obstacle {
    #[error(
        "the server {name:?} runs a Quorate before 0.1.3; upgrade all agents to 0.1.3 and run quorate operator upgrade \
         finalize before you start a later release"
    )]
    OutdatedVoter { id: NodeId, name: String },
    #[error("no majority of the servers has said which formats it reads")]
    NoMajority,
}

/// Returns once the baseline or a later format is active.
pub(super) async fn activate_baseline(leader: &Leader) {
    let server = &leader.server;
    while !server.has_baseline() {
        let answers = server.ask_for_formats().await;
        let members = server.consensus.status().borrow().members.clone();
        // Every command sets the state's clock.
        let activated = if leader.store.published().clock_ms() == 0 {
            activate(leader, format_of_new_cluster(leader, &answers)).await
        } else if let Err(obstacle) = check_voters(&members, &answers) {
            error!("this server can't serve as the leader: {obstacle}");
            // That server can go on leading in the old format. If the transfer fails, the next round tries again.
            if let Obstacle::OutdatedVoter { id, .. } = obstacle {
                _ = server.consensus.transfer_leader(Some(id)).await;
            }
            sleep(RETRY_DELAY).await;
            continue;
        } else {
            upgrade_data(leader).await
        };
        if let Err(error) = activated {
            warn!(%error, "activating a newer format failed and will be retried");
            sleep(RETRY_DELAY).await;
        }
    }
}

/// Gossip has found all initial servers, so it speaks for those that are down by now.
fn format_of_new_cluster(leader: &Leader, answers: &[(NodeId, Member, Readable)]) -> Format {
    let pool = leader.gossip.as_ref().map(servers).unwrap_or_default();
    let newest = answers.iter().map(|(id, _, answer)| match answer {
        Readable::UpTo(newest) => *newest,
        _ => pool.iter().find(|server| server.id == *id).map_or(FORMAT_BASELINE, |server| server.format_newest),
    });
    newest.fold(leader.local.format_of_new_cluster, Format::min).max(FORMAT_BASELINE)
}

/// A server stops at a format that it can't read. So a majority must read the baseline, and no voter may refuse it.
fn check_voters(members: &Membership, answers: &[(NodeId, Member, Readable)]) -> Result<(), Obstacle> {
    let outdated = answers.iter().find(|(id, _, answer)| *answer == Readable::Outdated && members.is_voter(*id));
    if let Some((id, member, _)) = outdated {
        return Err(Obstacle::OutdatedVoter { id: *id, name: member.name.clone() });
    }
    let answered = answers.iter().filter(|(.., answer)| *answer != Readable::Unknown).map(|(id, ..)| *id);
    if members.is_majority(&answered.collect()) { Ok(()) } else { Err(Obstacle::NoMajority) }
}

async fn upgrade_data(leader: &Leader) -> Result<(), NotActivated> {
    // A history that begins straight from the first format keeps old values, which only a new cluster may do unasked.
    if leader.store.published().format() == FORMAT_FIRST {
        activate(leader, upgrade::HISTORY - 1).await?;
    }
    activate(leader, FORMAT_BASELINE).await?;
    if leader.store.published().history().is_some_and(|history| !history.settings().keeps_values) {
        warn!(
            "in an upgraded cluster old values are not kept, so nothing can be undone; turn them on with quorate \
             operator history set"
        );
    }
    Ok(())
}

async fn activate(leader: &Leader, format: Format) -> Result<(), NotActivated> {
    let wait = leader.server.router.timeouts().leader_wait;
    leader.server.activate_format(format, Some(leader.term), wait).await?;
    info!(format, "this format is used from now on");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(answers: [Readable; 3]) -> Result<(), Obstacle> {
        let member =
            |number| (NodeId::from_u128(number), Member { name: format!("n{number}"), address: String::new() });
        let members =
            Membership { voters: vec![[1, 2, 3].map(NodeId::from_u128).into()], members: [1, 2, 3].map(member).into() };
        let answers = (1..).map(member).zip(answers).map(|((id, member), answer)| (id, member, answer));
        check_voters(&members, &Vec::from_iter(answers))
    }

    #[test]
    fn older_data_is_upgraded_by_a_majority_unless_a_voter_is_outdated() {
        let current = Readable::UpTo(FORMAT_BASELINE);
        assert_eq!(check([current, current, Readable::Unknown]), Ok(()));
        assert_eq!(check([current, Readable::Unknown, Readable::Unknown]), Err(Obstacle::NoMajority));
        let outdated = Obstacle::OutdatedVoter { id: NodeId::from_u128(3), name: "n3".to_owned() };
        assert_eq!(check([current, current, Readable::Outdated]), Err(outdated));
    }
}
