//! Starts and crashes members.

use std::ops::Deref;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_actor::cluster::providers::Test;
use quorate_actor::cluster::{Cluster, ClusterBuilder};
use quorate_actor::testkit::PATIENCE;
use quorate_actor::{SendError, System};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::remote::pipes;

/// A member with default times, for tests on a paused clock. Dropping it is a crash: all its tasks end, and its
/// connections close.
pub(crate) struct Member {
    cluster: Cluster,
    _power: watch::Sender<()>,
}

impl Deref for Member {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Member {
    pub(crate) async fn start(provider: &Test, configure: impl FnOnce(ClusterBuilder) -> ClusterBuilder) -> Self {
        let (power, plug) = watch::channel(());
        let system = System::builder().wrap_tasks(move |task| {
            let mut plug = plug.clone();
            let powered = async move {
                tokio::select! {
                    biased;
                    _ = plug.changed() => {}
                    () = task => {}
                }
            };
            powered.boxed()
        });
        let remote = pipes::node(&system.build()).await;
        let cluster = configure(Cluster::builder(&remote, provider.clone())).start().await.unwrap();
        Self { cluster, _power: power }
    }

    /// Starts so many members, and waits until they agree on the view.
    pub(crate) async fn many(
        count: usize,
        provider: &Test,
        configure: impl Fn(ClusterBuilder) -> ClusterBuilder,
    ) -> Vec<Self> {
        let mut members = Vec::new();
        for _ in 0..count {
            members.push(Self::start(provider, &configure).await);
        }
        agree(&members).await;
        members
    }

    pub(crate) fn dead_letters(&self, reason: SendError) -> u64 {
        self.system().metrics().dead_letters.get(&reason).copied().unwrap_or(0)
    }

    pub(crate) fn is_home_of(&self, kind: &str, identity: &str) -> bool {
        self.home(kind, identity).is_some_and(|home| home.id == self.membership().me().id)
    }
}

/// Waits until each member lists exactly these.
pub(crate) async fn agree(members: &[Member]) {
    until(|| members.iter().all(|member| member.membership().view().members.len() == members.len())).await;
}

pub(crate) async fn until(mut holds: impl FnMut() -> bool) {
    let waiting = async {
        while !holds() {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(PATIENCE, waiting).await.expect("the condition never held");
}
