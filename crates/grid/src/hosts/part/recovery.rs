//! Catching up after a death: which build may do that, and what happens if the results differ.
//!
//! A restored subsystem is *recovering* until it has written again all that its neighbours have had, and its caller has
//! recovered too. Only the *author*, the build that has stored the snapshot, is sure to repeat that. So a different
//! build waits for the coordinator to move the subsystem to a host of the author. If there is none it may try, but it
//! stores nothing until it has succeeded.

use std::iter::once;

use tracing::error;

use super::Part;
use crate::deployment::{BuildId, OnDivergence, TroubleKind};
use crate::hosts::callee::Callee;
use crate::hosts::caller::Caller;
use crate::hosts::channel::Channel;
use crate::hosts::digest::Order;
use crate::hosts::post::Guidance;
#[cfg(feature = "sabotage")]
use crate::hosts::sabotage::Sabotage;
use crate::hosts::troubles::Problem;

/// For how many ticks a subsystem that is recovering refuses to leave its author. Without a caller it never recovers.
const STAY_TICKS: u32 = 100;

#[derive(Default)]
pub(super) struct Recovery {
    pub(super) author: Option<BuildId>,
    pub(super) own_build: BuildId,
    pub(super) is_recovering: bool,
    /// Since it was started.
    pub(super) ticks: u32,
    policy: OnDivergence,
    author_hosts: AuthorHosts,
    /// The neighbour that has had different items.
    pub(super) divergence: Option<String>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum AuthorHosts {
    /// No rolling change lists the author.
    #[default]
    Unlisted,
    Absent,
    Present,
}

impl Recovery {
    pub(super) fn new(author: Option<BuildId>, own_build: BuildId, is_recovering: bool) -> Self {
        Self { author, own_build, is_recovering: is_recovering && author.is_some(), ..Self::default() }
    }

    pub(super) fn is_foreign(&self) -> bool {
        self.author.is_some_and(|author| author != self.own_build)
    }

    /// Whether it is recovering in a build other than the author.
    pub(super) fn is_on_trial(&self) -> bool {
        self.is_recovering && self.is_foreign()
    }
}

impl Part {
    /// Takes the descriptor's policies, and the builds that hosts have.
    pub(in crate::hosts) fn follow(&mut self, guidance: &Guidance) {
        let Some(descriptor) = &guidance.descriptor else { return };
        self.set_poison_policy(descriptor.on_poison);
        self.recovery.policy = descriptor.on_divergence;
        self.recovery.author_hosts =
            match (self.recovery.author.filter(|it| descriptor.builds.contains(it)), &guidance.builds) {
                (None, _) => AuthorHosts::Unlisted,
                (Some(author), Some(builds)) if !builds.contains(&author) => AuthorHosts::Absent,
                (Some(_), _) => AuthorHosts::Present,
            };
    }

    /// The build on which it should run for now.
    pub(in crate::hosts) fn needed_build(&self) -> Option<BuildId> {
        self.recovery.author.filter(|_| self.recovery.is_recovering)
    }

    /// Whether it should catch up before it moves, since the next host may have a different build.
    pub(in crate::hosts) fn should_stay(&self) -> bool {
        let Recovery { is_recovering, author_hosts, ticks, .. } = self.recovery;
        is_recovering && author_hosts != AuthorHosts::Unlisted && ticks < STAY_TICKS
    }

    /// Whether its states must not be stored or handed on. The next start has to begin from the snapshot.
    pub(in crate::hosts) fn is_spoiled(&self) -> bool {
        let is_tentative = self.recovery.is_on_trial() && !self.saves.is_required;
        is_tentative || self.recovery.divergence.is_some() || self.poison.panic.is_some()
    }

    /// Whether its replay may still turn out to differ. Only the last snapshot can repair that, so it should be kept.
    pub(super) fn is_unchecked(&self) -> bool {
        let owes_calls = || !self.upstream.is_caller_closing() && self.callers().any(Caller::is_replaying);
        self.recovery.is_recovering && (self.upstream.arrears() != Some(0) || owes_calls())
    }

    /// Whether it works, and has written all that its caller has had.
    pub(in crate::hosts) fn is_sound(&self) -> bool {
        !self.is_spoiled() && self.upstream.arrears() == Some(0)
    }

    /// Whether a build other than the author should try. A try that fails must leave the author a chance, so a changed
    /// subsystem tries only if no neighbour would take its items unchecked.
    fn may_try(&self) -> bool {
        let is_harmless = self.callees.is_empty() && !self.upstream.is_caller_recovering;
        match self.recovery.author_hosts {
            AuthorHosts::Unlisted => true,
            AuthorHosts::Absent => is_harmless || self.shape == self.own_shape,
            AuthorHosts::Present => false,
        }
    }

    /// How many more runs its recovery allows.
    pub(super) fn replay_room(&self) -> usize {
        if !self.recovery.is_foreign() {
            usize::MAX
        } else if !self.recovery.is_recovering || !self.may_try() {
            0
        } else if self.upstream.is_caller_recovering || self.callers().any(Caller::is_replaying) {
            usize::MAX
        } else {
            (self.upstream.arrears().unwrap_or(0) as usize).saturating_sub(self.stage.len())
        }
    }

    /// Digests are only needed with snapshots. The answers of a plain function can differ without harm.
    pub(super) fn keep_digests(&mut self) {
        let is_needed = self.saves.every_ticks.is_some() && !self.is_plain_function;
        #[cfg(feature = "sabotage")]
        let is_needed = is_needed && !Sabotage::IgnoresAuthor.is_on();
        for channel in self.channels() {
            channel.digest_from(channel.ledger.written);
            channel.ledger.written_digest.take_if(|_| !is_needed);
        }
    }

    /// Notices that the replay has differed, or is over.
    pub(super) fn review_replay(&mut self) {
        let is_even = self.upstream.arrears() == Some(0) && !self.upstream.is_caller_recovering;
        let goes_on = self.recovery.policy == OnDivergence::Continue;
        // No more calls will come, so a callee that is still ahead has had calls that were not made again.
        let is_final = is_even && self.is_idle() && self.upstream.is_caller_closing() && !goes_on;
        let calls = self.callees.iter_mut().filter_map(Callee::lasting_channel).map(|channel| (channel, true));
        let differs = once((&mut self.upstream, false)).chain(calls).find_map(|(channel, has_calls)| {
            // The neighbour keeps the first order. A callee's answer fits that one, while our states fit the second.
            let order_counts = |it: &Channel, orders: &[Order]| {
                (has_calls || self.layout.states(self.subsystem).next().is_some())
                    && it.has_fixed_order(orders, &self.items, &mut self.stage.machine)
            };
            let is_short = is_final && channel.ledger.written_digest.is_some() && channel.arrears() > Some(0);
            (channel.take_divergence(order_counts) || is_short).then(|| channel.theirs.clone())
        });
        self.recovery.divergence = self.recovery.divergence.take().or(differs);
        if let Some(neighbour) = self.recovery.divergence.take_if(|_| goes_on) {
            error!(neighbour, "a replay has differed, so signals may be lost or doubled; the descriptor says to go on");
            self.channels().for_each(|channel| channel.ledger.written_digest = None);
            self.saves.is_uncovered = true;
        }
        let has_caught_up = is_even && !self.callers().any(Caller::is_replaying) && self.recovery.divergence.is_none();
        let gives_up = goes_on && self.recovery.is_foreign() && self.recovery.author_hosts != AuthorHosts::Present;
        #[cfg(feature = "sabotage")]
        let gives_up = gives_up || Sabotage::IgnoresAuthor.is_on();
        if has_caught_up || gives_up || self.saves.every_ticks.is_none() {
            // This build takes over when the caller opens its next session.
            if self.recovery.is_on_trial() {
                self.upstream.end_session();
                if !has_caught_up {
                    error!("a different build goes on from the snapshot, so signals may be lost or doubled");
                }
            }
            self.recovery.is_recovering = false;
        }
    }

    /// Why it takes no calls, if that is for a panic or a replay.
    pub(in crate::hosts) fn problem(&self) -> Option<Problem> {
        let Recovery { author, author_hosts, divergence, .. } = &self.recovery;
        let waits = *author_hosts == AuthorHosts::Absent && !self.may_try() && self.upstream.has_item();
        let (kind, cause) = match (author.filter(|_| self.recovery.is_on_trial()), divergence) {
            (Some(author), _) if waits || divergence.is_some() => (
                TroubleKind::NeedsBuild,
                format!("only build {author} can repeat the signals since its snapshot; start a host of that build"),
            ),
            (_, Some(neighbour)) => (
                TroubleKind::Divergence,
                format!(
                    "after a restart it has made different signals for {neighbour} than before; a link has changed, or \
                     depends on the time, on chance or on the order of a HashMap"
                ),
            ),
            _ => return self.poison.panic.as_ref().map(|panic| panic.problem.clone()),
        };
        Some(Problem::new(
            kind,
            format!("{cause} (on_divergence = \"continue\" resumes it, but may lose or double signals)"),
        ))
    }
}
