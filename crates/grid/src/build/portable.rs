//! States that outlive their process, and their build.

use std::hash::Hash;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::State;
use crate::check::{Fault, Problem};
use crate::codec::Codecs;
use crate::codec::states::{FIRST_VERSION, StateCodec, read_map, read_whole, reader, typed};
use crate::link::AnyState;
use crate::lock;
use crate::schema::{Schema, path_in, type_name};
use crate::state_map::StateMap;

impl<S: Serialize + DeserializeOwned + Send + 'static> State<'_, S> {
    /// Lets it move between [hosts](crate::hosts) and be part of snapshots. All states of a deployed system need this.
    /// It is stored under its path. [The guide](crate::guide::states) says how a later build can change it.
    ///
    /// It [comes back as it was](quorate_actor::encoding). If it would not, the move or the snapshot fails.
    ///
    /// **A link must not depend on the order of a `HashMap` or `HashSet`.** That is different after a death, when the
    /// link has to repeat its signals exactly; the subsystem would [stop](crate::deployment::OnDivergence). Sort them,
    /// or use a `BTreeMap` or a [`StateMap`].
    #[must_use]
    pub fn portable(self) -> Self {
        self.with_codec(|_| {})
    }

    /// Makes it [portable](Self::portable), and gives what it stores a version; the default is 1. A stored state of any
    /// other version needs a [migration](Self::migrate).
    #[must_use]
    pub fn version(self, version: u32) -> Self {
        let suffix = if version == FIRST_VERSION { String::new() } else { format!(" v{version}") };
        self.builder.0.borrow_mut().schema.states[self.position].type_name = type_name::<S>() + &suffix;
        self.with_codec(|codec| codec.version = version)
    }

    /// Makes it [portable](Self::portable), and lets it be made from a stored state of this version. That may also be
    /// a later one, to prepare a rollback. If `convert` panics, the subsystem does not start. `Old` must have
    /// every stored field, so that only `convert` can drop one.
    #[must_use]
    pub fn migrate<Old: Serialize + DeserializeOwned + 'static>(
        self,
        from_version: u32,
        convert: impl Fn(Old) -> S + Send + Sync + 'static,
    ) -> Self {
        self.with_codec(|codec| _ = codec.migrations.insert(from_version, reader(read_whole, convert)))
    }

    /// Like [`migrate`](Self::migrate), for a version that was [incremental](Self::incremental) or any other map.
    #[must_use]
    pub fn migrate_map<K, V>(
        self,
        from_version: u32,
        convert: impl Fn(StateMap<K, V>) -> S + Send + Sync + 'static,
    ) -> Self
    where
        K: Serialize + DeserializeOwned + Hash + Eq + 'static,
        V: Serialize + DeserializeOwned + 'static,
    {
        self.with_codec(|codec| _ = codec.migrations.insert(from_version, reader(read_map, convert)))
    }

    /// Makes it [portable](Self::portable), and lets it take over what was stored under a different name. That may be
    /// a path such as `../total` or `parser/total`, within the same subsystem.
    #[must_use]
    pub fn renamed_from(self, name: &str) -> Self {
        let draft = self.builder.0.borrow();
        let mut path = draft.schema.systems[draft.schema.states[self.position].system].path.clone();
        drop(draft);
        for part in name.split('/') {
            match part {
                ".." => path.truncate(path.rfind('/').unwrap_or(0)),
                _ => path = path_in(&path, part),
            }
        }
        self.with_codec(|codec| codec.earlier_paths.push(path))
    }

    /// Has a restored value adapted to the build's settings. `refit` also gets the version that was stored. If it
    /// returns a loss, the state is refused unless the descriptor discards it.
    pub(crate) fn refitted(self, refit: impl Fn(&mut S, u32) -> Option<String> + Send + Sync + 'static) -> Self {
        let refit = move |state: &AnyState, version| refit(&mut lock(typed::<S>(state)), version);
        self.builder.0.borrow_mut().code.refits.insert(self.position, Box::new(refit));
        self
    }

    fn with_codec(self, change: impl FnOnce(&mut StateCodec)) -> Self {
        let draft = &mut *self.builder.0.borrow_mut();
        draft.schema.states[self.position].is_portable = true;
        change(draft.code.codecs.states.entry(self.position).or_insert_with(StateCodec::of::<S>));
        self
    }
}

impl<K, V> State<'_, StateMap<K, V>>
where
    K: Serialize + DeserializeOwned + Hash + Eq + Clone + Send + 'static,
    V: Serialize + DeserializeOwned + Clone + Send + 'static,
{
    /// Makes it [portable](Self::portable), and has snapshots store its changes. Each has the entries that have changed,
    /// and about as many others, so that the journal can drop old snapshots. The subsystem pauses only to clone those.
    ///
    /// All entries are stored after a move or a migration, and after a link has replaced the whole map.
    #[must_use]
    pub fn incremental(self) -> Self {
        self.with_codec(|codec| {
            codec.read = reader(read_map::<K, V>, |map| map);
            codec.as_map = Some(|state| typed::<StateMap<K, V>>(state));
        })
    }
}

/// Finds the migrations and earlier names that would be ambiguous.
pub(super) fn faults(schema: &Schema, codecs: &Codecs) -> Vec<Fault> {
    let mut claimed = Vec::from_iter(schema.states.iter().map(|state| &state.path));
    let mut faults = Vec::new();
    for (position, codec) in &codecs.states {
        let mut report = |problem| {
            faults.push(Fault { path: schema.states[*position].path.clone(), problem: Problem::BadSetting(problem) });
        };
        if codec.migrations.contains_key(&codec.version) {
            report(format!("it migrates from its own version {}; give it a new one with `version`", codec.version));
        }
        for path in &codec.earlier_paths {
            if claimed.contains(&path) {
                report(format!("it is renamed from {path}, but a state has that name or is renamed from it already"));
            }
            claimed.push(path);
        }
    }
    faults
}
