//! Virtual actors that run without being sent a message. Their home activates them, again and again.

use std::time::Duration;

use futures_util::future::join_all;

use super::{Cluster, ClusterBuilder, Kind};
use crate::remote::Protocol;
use crate::{Actor, Address, Props, Strategy, Task};

/// The identity of every singleton.
const IDENTITY: &str = "singleton";

/// The first and the longest pause before one of our own actors tries its journal again.
const JOURNAL_BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));

impl ClusterBuilder {
    /// Offers to run the one actor of this kind. It runs on one of the members that offer that, and needs no message to
    /// start. Reach it through [`Cluster::singleton`]; messages for any other identity of the kind are refused.
    ///
    /// It is a virtual actor that is never idle, so the same promise holds: there is at most one, and its
    /// [epoch](crate::Context::epoch) fences off its predecessors. It is started again when its member leaves or dies,
    /// and within a fifth of a [lease](super::membership::Settings::lease) when it stops. A member that joins may take
    /// it over, unless the kind has a [`Placement`](super::Placement).
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use quorate_actor::cluster::{Cluster, Kind, providers::Test};
    /// # use quorate_actor::remote::{Protocol, Remote};
    /// # use quorate_actor::{Actor, Context, Failure, System};
    /// struct Janitor;
    ///
    /// #[derive(Protocol)]
    /// enum Chore { Sweep }
    ///
    /// impl Actor for Janitor {
    ///     type Message = Chore;
    ///
    ///     async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
    ///         cx.schedule_repeatedly(Duration::from_secs(60), || Chore::Sweep);
    ///         Ok(())
    ///     }
    ///
    ///     async fn receive(&mut self, _: &mut Context<Self>, Chore::Sweep: Chore) -> Result<(), Failure> {
    ///         Ok(())
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let remote = Remote::builder(&System::new()).listen("127.0.0.1:0").start().await?;
    /// let janitor = Kind::new("janitor", |_| Janitor);
    /// let cluster = Cluster::builder(&remote, Test::new()).singleton(janitor).start().await?;
    /// cluster.singleton("janitor").tell(Chore::Sweep).await?;
    /// # Ok(()) }
    /// ```
    pub fn singleton<A: Actor<Message: Protocol>>(self, kind: Kind<A>) -> Self {
        self.always_active(kind, vec![IDENTITY.to_owned()])
    }

    /// Hosts a kind that has only these identities, and keeps them active.
    pub(super) fn always_active<A: Actor<Message: Protocol>>(self, mut kind: Kind<A>, identities: Vec<String>) -> Self {
        let name = kind.name.clone();
        kind.identities = Some(identities.clone());
        self.kind(kind.stay_active()).service(move |cluster| {
            Task::from(cluster.system().spawn_task(keep_active(cluster.clone(), name, identities)))
        })
    }
}

impl Cluster {
    /// The address of the [singleton](ClusterBuilder::singleton) of this kind.
    pub fn singleton<M: Protocol>(&self, kind: &str) -> Address<M> {
        self.address(kind, IDENTITY)
    }
}

/// Activates those that have their home here, at each new view and each renewal of the lease.
async fn keep_active(cluster: Cluster, kind: String, identities: Vec<String>) {
    let mut standing = cluster.membership().standing();
    loop {
        let now = standing.borrow_and_update().clone();
        if now.has_lease() {
            let is_ours = |identity: &&String| cluster.home(&kind, identity).is_some_and(|home| home.id == now.me.id);
            // What fails is tried again next time.
            join_all(identities.iter().filter(is_ours).map(|identity| cluster.activate(&kind, identity))).await;
        }
        if standing.changed().await.is_err() {
            return;
        }
    }
}

/// Restarts an actor for as long as its journal is away.
pub(super) fn outlast_journal<A: Actor>(props: Props<A>) -> Props<A> {
    props.supervised(Strategy::one_for_one().backoff(JOURNAL_BACKOFF.0, JOURNAL_BACKOFF.1).unlimited())
}
