//! The provider for tests: a register in memory, shared by members in one process.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use tokio::time::Instant;

use super::announcements::Announcements;
use crate::cluster::membership::{Call, Member, Provider, ProviderError, Stored, View};
use crate::lock;
use crate::remote::Remote;

/// A provider for tests. Its clones share one register in memory, so give each member a clone.
///
/// It keeps the same promises as the consul provider. Members still talk to each other through their [`Remote`]s.
///
/// ```
/// use quorate_actor::cluster::providers::Test;
///
/// let provider = Test::new();
/// let (for_first, for_second) = (provider.clone(), provider.clone());
/// // Later: the member at this address loses its lease, and the others evict it.
/// provider.cut_off("127.0.0.1:4001");
/// ```
#[derive(Clone, Debug, Default)]
pub struct Test {
    shared: Arc<Mutex<Shared>>,
    /// The node of the member that has this clone.
    node: String,
}

#[derive(Debug, Default)]
struct Shared {
    view: View,
    announcements: Announcements,
    cut_off: BTreeSet<String>,
}

impl Test {
    /// The provider of a new, empty cluster.
    pub fn new() -> Self {
        Self::default()
    }

    /// Fails all calls of the member at this address. Its lease runs out, and then the others evict it.
    pub fn cut_off(&self, node: &str) {
        lock(&self.shared).cut_off.insert(node.to_owned());
    }

    /// Undoes [`cut_off`](Self::cut_off).
    pub fn reconnect(&self, node: &str) {
        lock(&self.shared).cut_off.remove(node);
    }

    /// What the register holds.
    pub fn view(&self) -> View {
        lock(&self.shared).view.clone()
    }

    fn call<'a, T>(&'a self, act: impl FnOnce(&mut Shared) -> T + Send + 'a) -> Call<'a, T> {
        Box::pin(async move {
            let mut shared = lock(&self.shared);
            if shared.cut_off.contains(&self.node) {
                return Err(format!("the test has cut off {}", self.node).into());
            }
            Ok(act(&mut shared))
        })
    }
}

impl Provider for Test {
    fn attach(&mut self, remote: &Remote) -> Result<(), ProviderError> {
        self.node = remote.node().to_string();
        Ok(())
    }

    fn announce<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        self.call(|shared| shared.announcements.add(Instant::now(), me.clone()))
    }

    fn withdraw<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        self.call(|shared| shared.announcements.remove(&me.id))
    }

    fn discover(&self) -> Call<'_, Vec<Member>> {
        self.call(|shared| shared.announcements.alive(Instant::now()))
    }

    fn read(&self) -> Call<'_, Stored> {
        self.call(|shared| Stored { version: shared.view.epoch, view: shared.view.clone() })
    }

    fn swap(&self, version: u64, view: View) -> Call<'_, ()> {
        self.call(move |shared| {
            if shared.view.epoch == version {
                shared.view = view;
            }
        })
    }
}
