//! A node that stands for a process, and ways to wait for what it sees.

use std::sync::{Arc, Mutex, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use quorate_actor::cluster::membership::{Membership, MembershipError, Provider, Settings, Standing, View};
use quorate_actor::remote::Remote;
use quorate_actor::{Subscription, System};
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// How long anything may take on a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

/// Dropping it is like killing its process: no task runs again, and its sockets close.
pub(crate) struct Node {
    pub(crate) remote: Remote,
    runtime: Handle,
    thread: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Node {
    pub(crate) async fn start(address: &str) -> Self {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let (handle, (kill, killed)) = (runtime.handle().clone(), oneshot::channel());
        let thread = std::thread::spawn(move || runtime.block_on(killed).unwrap_or_default());
        let address = address.to_owned();
        let remote = handle.spawn(async move { Remote::builder(&System::new()).listen(&address).start().await });
        Self { remote: remote.await.unwrap().unwrap(), runtime: handle, thread: Some((kill, thread)) }
    }

    pub(crate) async fn try_join(
        &self,
        provider: impl Provider,
        settings: Settings,
    ) -> Result<Membership, MembershipError> {
        let start = Membership::start(self.remote.clone(), provider, settings, vec!["account".into(), "cart".into()]);
        self.runtime.spawn(start).await.unwrap()
    }

    pub(crate) async fn join(&self, provider: impl Provider) -> Membership {
        self.try_join(provider, Settings::default()).await.unwrap()
    }

    /// Nothing runs on the node until the result is dropped.
    pub(crate) fn freeze(&self) -> mpsc::Sender<()> {
        let (thaw, thawed) = mpsc::channel();
        self.runtime.spawn(async move { thawed.recv() });
        thaw
    }

    /// Collects the events of one type.
    pub(crate) fn record<E: Clone + Send + 'static>(&self) -> Record<E> {
        let events = Arc::new(Mutex::new(Vec::new()));
        let list = Arc::clone(&events);
        let record = move |event: &E| list.lock().unwrap().push(event.clone());
        Record { events, _subscription: self.remote.system().events().subscribe(record) }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some((kill, thread)) = self.thread.take() {
            drop(kill);
            thread.join().unwrap();
        }
    }
}

pub(crate) struct Record<E> {
    events: Arc<Mutex<Vec<E>>>,
    _subscription: Subscription,
}

impl<E: Clone> Record<E> {
    pub(crate) fn events(&self) -> Vec<E> {
        self.events.lock().unwrap().clone()
    }
}

/// An address at which nobody listens. It stays reserved while its node is down.
pub(crate) fn free_address() -> String {
    format!("127.0.0.1:{}", quorate_ports::reserve())
}

pub(crate) async fn in_time<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, future).await.expect("it took too long")
}

pub(crate) async fn until(member: &Membership, holds: impl FnMut(&Standing) -> bool) -> Standing {
    let mut standing = member.standing();
    let outcome = tokio::time::timeout(PATIENCE, standing.wait_for(holds)).await;
    outcome.unwrap_or_else(|_| panic!("it took too long: {member:#?}")).unwrap().clone()
}

/// Waits until each of these has a lease and a view of just these. Returns the view of the last.
pub(crate) async fn until_cluster_of(members: &[&Membership]) -> Arc<View> {
    let mut nodes: Vec<_> = members.iter().map(|member| member.me().node).collect();
    nodes.sort();
    let mut view = Arc::default();
    for member in members {
        let is_complete = |standing: &Standing| {
            let mut listed: Vec<_> = standing.view.natives().map(|member| member.node.clone()).collect();
            listed.sort();
            standing.has_lease() && listed == nodes
        };
        view = until(member, is_complete).await.view;
    }
    view
}
