//! A member's side of the exchange with the support nodes.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::time::{sleep, timeout};

use super::holder::{Ballot, Motion, Tally};
use super::seed::{Discovered, JoinRequest, Request, SEED};
use crate::cluster::membership::{Member, ProviderError, Stored, View};
use crate::remote::{PeerEvent, Remote};
use crate::{AskError, Reply, Subscription, lock};

/// The longest pause after a denied ballot. It is random, so that two writers don't deny each other for ever.
const PAUSE_MS_MAX: u64 = 50;

/// How long a discovery waits before it asks again, if all support nodes have just started.
const TOO_EARLY_PAUSE: Duration = Duration::from_millis(500);

/// How long a quorum that remembers nothing waits for the other holders. One of them may still have the view.
const BLANK_TIMEOUT: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct Quorum {
    remote: Remote,
    nodes: BTreeSet<String>,
    /// The highest round that this member has used or seen.
    round: AtomicU64,
    /// The nodes whose last dial was refused.
    refusing: Arc<Mutex<BTreeSet<String>>>,
    _dials: Subscription,
}

impl Quorum {
    pub(super) fn new(remote: &Remote, nodes: BTreeSet<String>) -> Self {
        let refusing = Arc::<Mutex<BTreeSet<String>>>::default();
        let noted = Arc::clone(&refusing);
        let wanted = nodes.clone();
        let _dials = remote.system().events().subscribe(move |event: &PeerEvent| match event {
            PeerEvent::Unreachable { node, kind: ErrorKind::ConnectionRefused, .. } => {
                lock(&noted).extend(wanted.get(node.as_str()).cloned());
            }
            PeerEvent::Unreachable { node, .. } | PeerEvent::Connected { node, .. } => {
                lock(&noted).remove(node.as_str());
            }
            _ => {}
        });
        Self { remote: remote.clone(), nodes, round: AtomicU64::new(0), refusing, _dials }
    }

    pub(super) async fn announce(&self, me: &Member) -> Result<(), ProviderError> {
        self.ask_any(|reply| Request::Join(JoinRequest::of(me), reply)).await.map(drop)
    }

    pub(super) async fn withdraw(&self, me: &Member) -> Result<(), ProviderError> {
        self.ask_any(|reply| Request::Withdraw(me.id.clone(), reply)).await
    }

    pub(super) async fn discover(&self) -> Result<Vec<Member>, ProviderError> {
        loop {
            match self.ask_any(Request::Discover).await? {
                Discovered::Alive(members) => return Ok(members),
                Discovered::TooEarly => sleep(TOO_EARLY_PAUSE).await,
            }
        }
    }

    pub(super) async fn read(&self) -> Result<Stored, ProviderError> {
        let mut view = self.vote(Motion::Read).await?.filter(Tally::is_unanimous).map(|tally| tally.view());
        loop {
            match view {
                Some(view) => return Ok(Stored { version: view.epoch, view }),
                None => view = self.write(|tally| Some(tally.view())).await?,
            }
        }
    }

    pub(super) async fn swap(&self, version: u64, view: View) -> Result<(), ProviderError> {
        let draft = |tally: &Tally| {
            (tally.view().epoch == version).then(|| View { epoch: view.epoch.max(tally.epoch_min()), ..view })
        };
        self.write(draft).await.map(drop)
    }

    /// Both rounds of a write. Returns the view if a quorum has accepted it.
    async fn write(&self, draft: impl FnOnce(&Tally) -> Option<View>) -> Result<Option<View>, ProviderError> {
        let round = self.round.fetch_add(1, Ordering::Relaxed) + 1;
        let ballot = Ballot { round, writer: self.remote.system().random() };
        let Some(view) = self.vote(Motion::Promise(ballot)).await?.as_ref().and_then(draft) else { return Ok(None) };
        Ok(self.vote(Motion::Accept(ballot, view.clone())).await?.map(|_| view))
    }

    /// One round. Returns the votes of a quorum, or nothing if a holder denies the motion before there is one.
    async fn vote(&self, motion: Motion) -> Result<Option<Tally>, ProviderError> {
        // They are asked all the same, so that we notice when they are back.
        let excused = lock(&self.refusing).clone();
        let mut answers = self.ask_all(|reply| Request::Vote(motion.clone(), reply));
        let mut tally = Tally::new(self.nodes.len() - excused.len());
        let mut waiting = self.nodes.len() - excused.len();
        while waiting > 0 && (!tally.has_quorum() || tally.is_blank()) {
            let limit = if tally.has_quorum() { BLANK_TIMEOUT } else { Duration::MAX };
            let Ok(next) = timeout(limit, answers.next()).await else { break };
            let Some((node, answer)) = next.filter(|(node, _)| !excused.contains(*node)) else { continue };
            waiting -= 1;
            match answer {
                Ok(vote) => {
                    self.round.fetch_max(vote.promised.round, Ordering::Relaxed);
                    if !vote.is_granted {
                        sleep(Duration::from_millis(1 + self.remote.system().random() % PAUSE_MS_MAX)).await;
                        return Ok(None);
                    }
                    tally.grant(vote);
                }
                Err(_) if lock(&self.refusing).contains(node) => tally.excuse(),
                Err(_) => {}
            }
        }
        if tally.has_quorum() { Ok(Some(tally)) } else { Err(format!("too few of {:?} answer", self.nodes).into()) }
    }

    /// Asks all, and returns the first answer.
    async fn ask_any<T>(&self, request: impl Fn(Reply<T>) -> Request) -> Result<T, ProviderError> {
        let mut answers = self.ask_all(request);
        let mut problems = Vec::new();
        while let Some((node, answer)) = answers.next().await {
            match answer {
                Ok(answer) => return Ok(answer),
                Err(error) => problems.push(format!("{node}: {error}")),
            }
        }
        Err(problems.join("; ").into())
    }

    /// The requests go out before this returns.
    fn ask_all<T>(
        &self,
        request: impl Fn(Reply<T>) -> Request,
    ) -> FuturesUnordered<impl Future<Output = (&String, Result<T, AskError>)>> {
        let ask = |node: &String| self.remote.urgent_address(node, SEED).ask(&request);
        self.nodes.iter().map(|node| ask(node).map(move |answer| (node, answer))).collect()
    }
}
