//! From Quorate's servers to an empty Consul. Quorate's servers fence themselves, and upload their own state.

use std::time::Duration;

use quorate_protocol::migration::{Kind, Overview, Participant};
use quorate_state::Phase;
use tokio::time::Instant;

use crate::check::consul_leader;
use crate::cluster::{Cluster, Error, Step};
use crate::obstacles::{is_live, is_unconfirmed, names};
use crate::run::{Outcome, Run};

/// Consul restores no lock delays, so requests are held until the last one has ended. This much of that is tolerable.
const LOCK_DELAY_MS_MAX: u64 = 1_000;

/// How long to wait for such a moment: the longest lock delay.
const LOCK_DELAYS_TIMEOUT: Duration = Duration::from_secs(60);

impl<C: Cluster> Run<'_, C> {
    /// Moves the cluster to Consul's servers, from wherever an earlier run ended. After an error, call [`Self::release`].
    pub async fn back(&mut self) -> Result<Outcome, Error> {
        let overview = self.cluster.overview().await?;
        let held = match overview.phase {
            Phase::Consul if !overview.is_rehearsed => return Ok(Outcome { held: None, unaware: None }),
            Phase::Consul if overview.note.is_empty() => None,
            Phase::Consul | Phase::ToQuorate => {
                return Err(Error::Obstacles(vec!["a switch is unfinished; finish it, or abort it".to_owned()]));
            }
            // A server is still uploading for an earlier run.
            Phase::ToConsul if is_unconfirmed(&overview) => None,
            Phase::Quorate | Phase::ToConsul => match self.hand_back(&overview).await {
                Ok(held) => Some(held),
                Err(_) if self.was_overtaken(&overview).await => None,
                Err(error) => return Err(error),
            },
        };
        let overview = self.watch(self.options.timeout, |overview| overview.phase != Phase::ToConsul).await?;
        if overview.phase != Phase::Consul {
            return Err(Error::Failed("Consul did not confirm the restore".to_owned()));
        }
        if held.is_none() {
            self.complete_joins(overview.clone()).await?;
        }
        Ok(Outcome { held, unaware: self.await_agents(overview.epoch).await? })
    }

    /// An earlier run may have handed the data back without bringing Consul's servers into both pools.
    async fn complete_joins(&self, mut overview: Overview) -> Result<(), Error> {
        let is_in_own_pool =
            |it: &Participant| is_live(it, Kind::ConsulServer) && !overview.separate.contains(&it.name);
        if let Some(serving) = names(&overview, &is_in_own_pool).filter(|_| !overview.separate.is_empty()) {
            let problem = "these Consul servers already have the data; nothing moves to those that -join names";
            return Err(Error::Obstacles(vec![format!("{serving}: {problem}")]));
        }
        overview.members.retain(|member| overview.separate.is_empty() || overview.separate.contains(&member.name));
        let problem = "found no leader of Consul; if its servers are in a pool of their own, name one with -join";
        match consul_leader(self.cluster, &overview).await {
            // That advice is for a switch.
            Err(Error::Obstacles(_)) => Err(Error::Failed(problem.to_owned())),
            leader => self.cluster.hand_back(overview.epoch, leader?).await,
        }
    }

    /// Returns for how long requests were held.
    async fn hand_back(&mut self, overview: &Overview) -> Result<Duration, Error> {
        self.require_ready(overview).await.map_err(|error| match error {
            // Consul was sent nothing, so it need not be emptied.
            Error::Failed(reason) | Error::Finished(reason) if overview.phase == Phase::Quorate => {
                Error::Obstacles(vec![reason])
            }
            error => error,
        })?;
        if overview.phase == Phase::Quorate && overview.lock_delay_ms > LOCK_DELAY_MS_MAX {
            self.await_lock_delays().await?;
        }
        let leader = consul_leader(self.cluster, overview).await?;
        self.cluster.show(Step::Hold);
        let began = Instant::now();
        let epoch = self.advance(overview.epoch, Phase::ToConsul, String::new()).await?;
        self.cluster.show(Step::HandBack);
        self.cluster.hand_back(epoch, leader).await?;
        Ok(began.elapsed())
    }

    /// Whether a server has begun or finished an upload since this overview of an earlier run's hold.
    async fn was_overtaken(&self, before: &Overview) -> bool {
        let has_begun =
            |now: Overview| now.phase == Phase::Consul || (now.phase == Phase::ToConsul && is_unconfirmed(&now));
        before.phase == Phase::ToConsul && self.cluster.overview().await.is_ok_and(has_begun)
    }

    async fn await_lock_delays(&self) -> Result<(), Error> {
        self.cluster.show(Step::AwaitLockDelays);
        let is_quiet = |overview: &Overview| overview.lock_delay_ms <= LOCK_DELAY_MS_MAX;
        if is_quiet(&self.watch(LOCK_DELAYS_TIMEOUT, is_quiet).await?) {
            return Ok(());
        }
        let problem = "new lock delays keep beginning; pause the programs whose sessions end while they hold locks";
        Err(Error::Obstacles(vec![problem.to_owned()]))
    }
}
