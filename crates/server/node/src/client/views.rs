//! What a client agent knows of the catalog: a small state for each service and node that it was asked about.
//!
//! Each is complete for its subject, so the usual look-ups and evaluations work on it. Readers take no lock. The number
//! of views and their size are limited. Names that don't exist are followed, too, but never displace another view, so
//! made-up names can't cause evictions.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use quorate_base::panics::OrAbort as _;
use quorate_protocol::{Permissions, Query};
use quorate_state::{Changes, Index, Reach};
use tokio::sync::Notify;

use super::{Part, Subject};
use crate::store::watch::WatchTable;

/// The maximum number of views. Each has a blocking query parked on a server.
pub(crate) const VIEWS_MAX: usize = 1_024;
/// The maximum number of entries across all views: nodes, instances and checks. They take up to about 100 MB. A single
/// view may use a quarter of this limit.
const ENTRIES_MAX: usize = 200_000;

/// A subject as a caller may see it. Servers filter what they send, so each caller has views of its own, and new ones
/// when its permissions change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ViewKey {
    pub(crate) permissions: Permissions,
    pub(crate) subject: Subject,
}

impl ViewKey {
    /// The view needed to answer a query, if a view can answer it.
    pub(crate) fn of(permissions: &Permissions, query: &Query) -> Option<Self> {
        let subject = match query {
            Query::Health(it) => Subject::service(&it.service),
            Query::MeshHealth(it) => Subject::instances(Reach::Mesh, &it.service),
            _ => return None,
        };
        Some(Self { permissions: permissions.clone(), subject })
    }
}

/// Whether a view is still needed.
#[derive(Default)]
pub(crate) struct Use {
    /// Whether the view was read since the last check.
    is_recent: AtomicBool,
    /// Notified when the view is evicted.
    pub(crate) over: Notify,
}

impl Use {
    /// Whether the view was read since the last call.
    pub(crate) fn take(&self) -> bool {
        self.is_recent.swap(false, Ordering::Relaxed)
    }
}

#[derive(Clone)]
struct View {
    part: Arc<Part>,
    used: Arc<Use>,
}

/// All views at one moment.
#[derive(Clone, Default)]
pub(crate) struct Known {
    views: HashMap<ViewKey, View>,
    entries: usize,
    /// The largest index so far.
    pub(crate) index: Index,
}

impl Known {
    /// What is known about a subject.
    pub(crate) fn get(&self, view_key: &ViewKey) -> Option<&Arc<Part>> {
        let view = self.views.get(view_key)?;
        // Writing every time would contend with readers on other cores.
        if !view.used.is_recent.load(Ordering::Relaxed) {
            view.used.is_recent.store(true, Ordering::Relaxed);
        }
        Some(&view.part)
    }

    /// The services that a caller has views of. This doesn't count as a use.
    pub(crate) fn services<'a>(&'a self, permissions: &'a Permissions) -> impl Iterator<Item = (&'a str, &'a Part)> {
        self.views.iter().filter_map(move |(view_key, view)| match &view_key.subject {
            Subject::Instances(Reach::Direct, name) if view_key.permissions == *permissions => {
                Some((&**name, &*view.part))
            }
            _ => None,
        })
    }

    fn insert(&mut self, view_key: &ViewKey, view: View) {
        self.entries += view.part.entries;
        self.index = self.index.max(view.part.index);
        self.views.insert(view_key.clone(), view);
    }

    fn remove(&mut self, view_key: &ViewKey) {
        if let Some(view) = self.views.remove(view_key) {
            self.entries -= view.part.entries;
            view.used.over.notify_one();
        }
    }

    /// Makes room for one more view of this size, if it is worth it.
    fn make_room(&mut self, part: &Part) -> bool {
        if part.entries > ENTRIES_MAX / 4 {
            return false;
        }
        let has_room = |known: &Self| known.views.len() < VIEWS_MAX && known.entries + part.entries <= ENTRIES_MAX;
        while !has_room(self) {
            let is_idle = |view: &View| !view.part.exists() || !view.used.is_recent.load(Ordering::Relaxed);
            let idle = self.views.iter().filter(|_| part.exists()).find(|(_, view)| is_idle(view));
            let Some(idle) = idle.map(|(view_key, _)| view_key.clone()) else { return false };
            self.remove(&idle);
        }
        true
    }
}

/// The current set of views.
#[derive(Default)]
pub(crate) struct Views {
    known: ArcSwap<Known>,
    /// Serializes updates.
    changing: Mutex<()>,
}

impl Views {
    /// What is known now.
    pub(crate) fn known(&self) -> Arc<Known> {
        self.known.load_full()
    }

    /// What is known about a subject.
    pub(crate) fn get(&self, view_key: &ViewKey) -> Option<Arc<Part>> {
        self.known.load().get(view_key).cloned()
    }

    /// Adds a view, if there is room for it and it is new. A caller that gets a `Use` back must keep the view current.
    pub(crate) fn add(&self, view_key: &ViewKey, part: Arc<Part>, watches: &WatchTable) -> Option<Arc<Use>> {
        self.change(view_key, watches, |known| {
            if known.views.contains_key(view_key) || !known.make_room(&part) {
                return None;
            }
            let used = Arc::new(Use { is_recent: true.into(), over: Notify::new() });
            known.insert(view_key, View { part, used: used.clone() });
            Some(used)
        })
    }

    /// Replaces a view with a newer one. Returns whether it is still wanted and still fits.
    pub(crate) fn replace(&self, view_key: &ViewKey, part: Arc<Part>, watches: &WatchTable) -> bool {
        self.change(view_key, watches, |known| {
            let used = known.views.get(view_key)?.used.clone();
            known.entries -= known.views.remove(view_key)?.part.entries;
            known.make_room(&part).then(|| known.insert(view_key, View { part, used }))
        })
        .is_some()
    }

    pub(crate) fn forget(&self, view_key: &ViewKey, watches: &WatchTable) {
        self.change(view_key, watches, |known| known.remove(view_key));
    }

    /// Changes the view of a subject, and wakes its watchers.
    fn change<T>(&self, view_key: &ViewKey, watches: &WatchTable, change: impl FnOnce(&mut Known) -> T) -> T {
        let _changing = self.changing.lock().or_abort();
        let mut known = Known::clone(&self.known.load());
        let result = change(&mut known);
        watches.publish(&Changes::of([view_key.subject.topic()]), || self.known.store(Arc::new(known)));
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_view_that_outgrows_its_share_is_dropped() {
        let views = Views::default();
        let watches = WatchTable::new(1);
        let web = ViewKey { permissions: Permissions::all(Default::default()), subject: Subject::service("web") };
        let part = |entries| {
            Arc::new(Part { state: Arc::default(), index: 1, is_filtered: false, edition: 1, cursor: None, entries })
        };
        assert!(views.add(&web, part(1), &watches).is_some());
        assert!(views.replace(&web, part(ENTRIES_MAX / 4), &watches));
        assert!(!views.replace(&web, part(ENTRIES_MAX / 4 + 1), &watches));
        assert!(views.get(&web).is_none() && views.known().entries == 0);
    }
}
