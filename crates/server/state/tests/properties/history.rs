//! A model that keeps every version of every key judges reads of the past, undo, and rollbacks.
//!
//! The history is as small as it can be, and some values are large, so that it has to drop much. A twin applies the same
//! commands, but is rebuilt from its records now and then, as after a crash.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::select;
use quorate_state::history::{self, Conflict, Log, Moment, Past, PastError, SettingsChange, Undo};
use quorate_state::{
    AclEntry, AclId, AclOperation, Changes, Command, ConfigChange, ConfigEdit, ConfigEntry, FORMAT_NEWEST, Index, Key,
    KeyEntry, KeyOperation, KeyValue, KeyVerb, Operation, Record, Replacement, Response, RestoreSource, RestoreStep,
    SessionReference, State, Token, TokenRecord, Topic, TxnOperation, upgrade,
};
use uuid::Uuid;

use super::commands::{prologue, session};

const KEYS: [&str; 9] = ["a", "a/1", "a/2", "a/3", "b/1", "b/2", "c/1", "c/2", "d"];
const PREFIXES: [&str; 5] = ["", "a", "a/", "b/", "c/1"];
const BYTES_MAX: u64 = 1 << 20;

type Keys = BTreeMap<Key, Arc<KeyEntry>>;

#[derive(Clone, Debug)]
enum Step {
    Apply(Operation),
    /// Writes a key this many times.
    Hammer(&'static str, usize),
    /// Takes back the change that is this many before the last one.
    Undo(usize, &'static str),
    /// Puts a prefix back to before that change.
    Revert(usize, &'static str),
    /// Fills the store beyond what the history can hold, deletes it, and writes this many large values elsewhere.
    DeleteMuch(usize),
    Crash,
    Save,
    Restore,
    RollBack,
}

fn on_key(key: &str, verb: KeyVerb) -> KeyOperation {
    KeyOperation { key: key.into(), verb }
}

fn content(keys: &Keys, key: &Key) -> Option<(Box<[u8]>, u64)> {
    keys.get(key).map(|entry| (entry.value.clone(), entry.flags))
}

fn configure(change: SettingsChange) -> Operation {
    Operation::History(history::Operation::Configure(change).into())
}

fn key_operation(sizes: &'static [usize]) -> impl Strategy<Value = KeyOperation> {
    let value = move || {
        (select(sizes), any::<u8>())
            .prop_map(|(size, byte)| KeyValue { value: vec![byte; size].into(), flags: byte.into() })
    };
    let holder = || (1..3u128).prop_map(|number| SessionReference(session(number).to_string()));
    let verb = prop_oneof![
        8 => value().prop_map(KeyVerb::Set),
        2 => Just(KeyVerb::Delete),
        1 => (value(), holder()).prop_map(|(value, holder)| KeyVerb::Lock(value, holder)),
        1 => (value(), holder()).prop_map(|(value, holder)| KeyVerb::Unlock(value, holder)),
    ];
    prop_oneof![
        10 => (select(&KEYS[..]), verb).prop_map(|(key, verb)| on_key(key, verb)),
        1 => select(&PREFIXES[..]).prop_map(|prefix| on_key(prefix, KeyVerb::DeleteTree)),
    ]
}

/// Steps that give the history no reason to drop anything, if the values are small.
fn plain_step(sizes: &'static [usize]) -> impl Strategy<Value = Step> {
    let txn = prop::collection::vec(key_operation(sizes).prop_map(TxnOperation::Key), 1..6);
    prop_oneof![
        24 => key_operation(sizes).prop_map(|operation| Step::Apply(Operation::Key(operation))),
        8 => txn.prop_map(|steps| Step::Apply(Operation::Txn(steps))),
        1 => (1..3u128).prop_map(|number| Step::Apply(Operation::SessionDestroy(session(number)))),
        1 => Just(Step::Apply(Operation::Reap(Index::MAX))),
        8 => (0..6usize, select(&PREFIXES[..2])).prop_map(|(back, prefix)| Step::Undo(back, prefix)),
        3 => (0..12usize, select(&PREFIXES[..])).prop_map(|(back, prefix)| Step::Revert(back, prefix)),
        3 => Just(Step::Crash),
    ]
}

fn harsh_step() -> impl Strategy<Value = Step> {
    let prefixes = || prop::collection::vec(select(&PREFIXES[1..]).prop_map(Key::from), 0..2);
    let change = (prop::option::of(prop::bool::weighted(0.8)), prefixes(), prefixes()).prop_map(
        |(keeps_values, exclude, include)| SettingsChange {
            keeps_values,
            exclude,
            include,
            ..SettingsChange::default()
        },
    );
    let purge = |prefix: &str| Step::Apply(Operation::History(history::Operation::Purge(prefix.into()).into()));
    prop_oneof![
        50 => plain_step(&[0, 1, 20_000, 150_000]),
        3 => (select(&KEYS[..]), 1..400usize).prop_map(|(key, times)| Step::Hammer(key, times)),
        2 => change.prop_map(|change| Step::Apply(configure(change))),
        1 => select(&PREFIXES[1..]).prop_map(purge),
        1 => Just(Step::Save),
        1 => Just(Step::Restore),
        1 => Just(Step::RollBack),
        1 => (0..8usize).prop_map(Step::DeleteMuch),
    ]
}

struct World {
    state: State,
    twin: State,
    log_index: u64,
    now_ms: u64,
    /// The index and the time of each change to keys, with all keys after it.
    versions: Vec<(Index, u64, Keys)>,
    saved: Vec<Record>,
    /// The keys before the last restore or rollback.
    replaced: Option<Keys>,
    /// Whether the history must have everything.
    is_lossless: bool,
}

impl World {
    fn new(is_lossless: bool) -> Self {
        let (state, twin) = Default::default();
        let mut world = Self {
            state,
            twin,
            log_index: 1,
            now_ms: 0,
            versions: Vec::new(),
            saved: Vec::new(),
            replaced: None,
            is_lossless,
        };
        prologue().into_iter().for_each(|command| drop(world.apply(command.operation)));
        world.apply(Operation::ActivateFormat(FORMAT_NEWEST));
        world.versions = vec![(world.state.index(), world.now_ms, world.keys())];
        let small =
            SettingsChange { keeps_values: Some(true), bytes_max: Some(BYTES_MAX), ..SettingsChange::default() };
        assert_eq!(world.apply(configure(small)), Response::Done);
        world
    }

    fn keys(&self) -> Keys {
        self.state.keys_under(b"").map(|(key, entry)| (key.clone(), entry.clone())).collect()
    }

    fn apply(&mut self, operation: Operation) -> Response {
        self.log_index += 1;
        // Some commands share their time.
        self.now_ms += self.log_index % 3 * 400;
        let command = Command::new(self.now_ms, operation);
        let (index, restored) = (self.state.index(), self.state.restored());
        let response = self.state.apply(self.log_index, command.clone(), &mut Changes::default());
        assert_eq!(self.twin.apply(self.log_index, command, &mut Changes::default()), response);
        assert!(self.state.index() >= index);
        let keys = self.keys();
        let stamps = |keys: &Keys| Vec::from_iter(keys.iter().map(|(key, entry)| (key.clone(), entry.stamp)));
        if restored != self.state.restored()
            || self.versions.last().is_none_or(|(.., last)| stamps(last) != stamps(&keys))
        {
            self.versions.push((self.state.index(), self.now_ms, keys));
        }
        if let Some(history) = self.state.history() {
            assert!(Log::ALL.iter().map(|log| history.bytes(*log)).sum::<u64>() <= history.settings().bytes_max);
        }
        response
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Apply(operation) => drop(self.apply(operation)),
            Step::Hammer(key, times) => (0..times).for_each(|number| {
                let value = KeyValue { value: vec![0; 100].into(), flags: number as u64 };
                self.apply(Operation::Key(on_key(key, KeyVerb::Set(value))));
            }),
            Step::Undo(back, prefix) => self.undo(back, prefix),
            Step::Crash => {
                let mut builder = State::from_records();
                self.twin.records().for_each(|record| builder.push(record));
                self.twin = builder.finish();
            }
            Step::Save => self.saved = self.state.records().collect(),
            Step::Restore => {
                let id = Uuid::from_u128(self.log_index.into());
                let add = RestoreStep::Add { id, number: 0, records: self.saved.clone() };
                for step in [RestoreStep::Begin(id), add] {
                    assert_eq!(self.apply(Operation::Restore(step)), Response::Done);
                }
                self.replace(RestoreSource::Staged { id, steps: 1, is_own: true });
            }
            Step::RollBack => {
                let Some(before) = self.replaced.take() else { return };
                self.replace(RestoreSource::Kept(self.state.restored()));
                assert!(KEYS.map(Key::from).iter().all(|key| content(&self.keys(), key) == content(&before, key)));
            }
            Step::Revert(back, prefix) => self.revert(back, prefix),
            Step::DeleteMuch(writes) => self.delete_much(writes),
        }
    }

    fn replace(&mut self, source: RestoreSource) {
        self.replaced = Some(self.keys());
        let replacement = Replacement { source, revives_tokens: false, access_policies: Vec::new() };
        assert_eq!(self.apply(Operation::Restore(RestoreStep::Replace(replacement))), Response::Done);
    }

    /// However much was deleted, and whatever follows, it can be undone unless the settings say otherwise.
    fn delete_much(&mut self, writes: usize) {
        let folder = ["a/1", "a/2", "a/3"];
        folder.iter().for_each(|key| set(self, key, 300_000));
        let before = self.keys();
        self.apply(Operation::Key(on_key("a/", KeyVerb::DeleteTree)));
        let undo = Undo { index: self.state.index(), prefix: "a/1".into() };
        (0..writes).for_each(|number| set(self, KEYS[4 + number % 5], 150_000));
        let settings = self.state.history().unwrap().settings();
        if settings.keeps_values && settings.excluded.is_empty() && before[&undo.prefix].session.is_none() {
            let key = undo.prefix.clone();
            assert_eq!(self.apply(Operation::History(history::Operation::TakeBack(undo, 1).into())), Response::Done);
            assert!(content(&self.keys(), &key) == content(&before, &key));
        }
    }

    fn revert(&mut self, back: usize, prefix: &str) {
        let Some((index, _, then)) = self.versions.iter().rev().nth(back).cloned() else { return };
        let undo = Undo { index, prefix: prefix.into() };
        let Ok(plan) = self.state.plan_revert(self.state.history().unwrap(), &undo) else {
            return assert!(!self.is_lossless);
        };
        let old = self.keys();
        let operation = history::Operation::Revert(undo, plan.possible().count());
        assert_eq!(self.apply(Operation::History(operation.into())), Response::Done);
        let new = self.keys();
        for name in KEYS {
            let key = Key::from(name);
            let is_left = |step: &&history::UndoStep| match step.conflict {
                Some(Conflict::Gap) => name.as_bytes().starts_with(step.key.as_bytes()),
                conflict => conflict.is_some() && step.key == key,
            };
            let left = plan.steps.iter().find(is_left).and_then(|step| step.conflict);
            assert!(!self.is_lossless || !matches!(left, Some(Conflict::Gap | Conflict::NoOldValue)));
            let is_back = content(&new, &key) == content(&then, &key);
            let is_untouched = new.get(&key) == old.get(&key);
            match name.starts_with(prefix) {
                true => assert!(is_back || left.is_some() && is_untouched, "{name} is wrong, and nothing says so"),
                false => assert!(is_untouched, "{name} is not part of it"),
            }
        }
    }

    fn undo(&mut self, back: usize, prefix: &str) {
        let Some(position) = self.versions.len().checked_sub(back + 1).filter(|position| *position > 0) else { return };
        let (before, since) = (self.versions[position - 1].2.clone(), &self.versions[position..]);
        let (index, _, after) = &since[0];
        let undo = Undo { index: *index, prefix: prefix.into() };
        let all = KEYS.iter().chain(&["a/b"]).filter(|key| key.starts_with(prefix)).map(|key| Key::from(*key));
        let changed = Vec::from_iter(all.filter(|key| before.get(key) != after.get(key)));
        let now = self.keys();
        let may_be_undone =
            |key: &Key| content(&now, key) == content(after, key) && now.get(key).is_none_or(|it| it.session.is_none());
        let Ok(plan) = self.state.plan_undo(self.state.history().unwrap(), &undo) else {
            return assert!(!self.is_lossless || changed.is_empty());
        };
        assert!(plan.steps.iter().all(|step| changed.contains(&step.key)));
        let is_back = |key: &&Key| content(&now, key) == content(&before, key);
        let has_step = |key: &&Key| plan.steps.iter().any(|step| step.key == **key);
        let left_out = changed.iter().filter(|key| !is_back(key) && !has_step(key)).count();
        assert!(left_out <= plan.missing, "a key is left out silently");
        for step in &plan.steps {
            // Without old values, a key that was written since can't be recognized.
            let was_written = now.get(&step.key) != after.get(&step.key);
            let is_without_value = !self.is_lossless
                && (step.conflict == Some(Conflict::NoOldValue)
                    || step.conflict == Some(Conflict::Changed) && was_written);
            if step.conflict == Some(Conflict::OnlyCopy) {
                let stays_deleted = |key: &Key| before.contains_key(key) && !after.contains_key(key);
                assert!(!self.is_lossless || KEYS.map(Key::from).iter().any(stays_deleted));
                continue;
            }
            if step.conflict == Some(Conflict::Ephemeral) {
                assert!(before[&step.key].session.is_some() && !after.contains_key(&step.key));
                continue;
            }
            if step.conflict == Some(Conflict::OnlyLock) {
                let (old, new) = (&before[&step.key], &after[&step.key]);
                assert!(old.session.is_some() && (&old.value, old.flags) == (&new.value, new.flags));
                continue;
            }
            assert!(is_without_value || step.conflict.is_none() == may_be_undone(&step.key), "{:?}", step.key);
        }
        assert!(!self.is_lossless || plan.missing == 0);

        let (old, old_index) = (self.keys(), self.state.index());
        let possible = Vec::from_iter(plan.possible().map(|step| step.key.clone()));
        let operation = |keys| Operation::History(history::Operation::TakeBack(undo.clone(), keys).into());
        assert!(matches!(self.apply(operation(possible.len() + 1)), Response::Refused(_)));
        assert!(self.keys() == old);
        assert_eq!(self.apply(operation(possible.len())), Response::Done);
        let new = self.keys();
        for key in KEYS.map(Key::from) {
            if !possible.contains(&key) {
                assert!(new.get(&key) == old.get(&key), "{key:?} is not part of the undo");
                continue;
            }
            assert!(content(&new, &key) == content(&before, &key), "{key:?} is not as it was");
            if let Some(entry) = new.get(&key).filter(|entry| Some(*entry) != old.get(&key)) {
                let lock_index =
                    [&old, &before].iter().filter_map(|keys| keys.get(&key)).map(|it| it.lock_index).max().unwrap();
                assert_eq!((entry.session, entry.lock_index), (None, lock_index));
                assert!(entry.stamp.modified > old_index);
            }
        }
    }

    /// Reads at a sample of all moments.
    fn check_past(&self) {
        let history = self.state.history().unwrap();
        for (index, time_ms, keys) in self.versions.iter().rev().step_by(self.versions.len() / 12 + 1) {
            let (.., at_time) = self.versions.iter().rfind(|(_, other_ms, _)| other_ms <= time_ms).unwrap();
            for (moment, keys) in [(Moment::Index(*index), keys), (Moment::Time(*time_ms), at_time)] {
                for prefix in PREFIXES {
                    let past = self.state.keys_at(history, &prefix.into(), moment);
                    self.judge(past, keys, |key| key.as_bytes().starts_with(prefix.as_bytes()));
                }
                for key in KEYS.map(Key::from) {
                    self.judge(self.state.key_at(history, &key, moment), keys, |other| *other == key);
                }
            }
        }
    }

    fn judge(&self, past: Result<Past, PastError>, keys: &Keys, is_wanted: impl Fn(&Key) -> bool) {
        let Ok(Past { entries, unknown_keys, unknown_prefixes }) = past else { return assert!(!self.is_lossless) };
        assert!(!self.is_lossless || unknown_keys.is_empty() && unknown_prefixes.is_empty());
        for (key, entry) in &entries {
            assert!(is_wanted(key) && keys.get(key) == Some(entry), "{key:?} had a different value");
        }
        for key in keys.keys().filter(|key| is_wanted(key)) {
            let is_under_gap = unknown_prefixes.iter().any(|prefix| key.as_bytes().starts_with(prefix.as_bytes()));
            let is_shown = entries.iter().any(|(other, _)| other == key);
            assert!(is_shown || unknown_keys.contains(key) || is_under_gap, "{key:?} is left out silently");
        }
    }
}

fn check(steps: Vec<Step>, is_lossless: bool) {
    let mut world = World::new(is_lossless);
    for (number, step) in steps.into_iter().enumerate() {
        world.take(step);
        if number % 16 == 15 {
            world.check_past();
        }
    }
    world.check_past();
    assert!(world.state == world.twin, "a snapshot changes what the history keeps");
}

proptest! {
    #![proptest_config(super::config())]

    #[test]
    fn with_room_the_past_is_complete(steps in prop::collection::vec(plain_step(&[0, 1, 50]), 1..60)) {
        check(steps, true);
    }

    #[test]
    fn without_room_the_past_is_right_or_unknown(steps in prop::collection::vec(harsh_step(), 1..80)) {
        check(steps, false);
    }
}

fn set(world: &mut World, key: &str, bytes: usize) {
    world.apply(Operation::Key(on_key(
        key,
        KeyVerb::Set(KeyValue { value: vec![1; bytes].into(), flags: world.log_index }),
    )));
}

fn plan_last(world: &World, index: Index) -> Result<usize, history::UndoError> {
    let plan = world.state.plan_undo(world.state.history().unwrap(), &Undo { index, prefix: Key::EMPTY })?;
    Ok(plan.possible().count())
}

#[test]
fn a_busy_key_does_not_push_out_the_others() {
    for bytes in [1, 100_000] {
        let mut world = World::new(false);
        set(&mut world, "b/1", 10);
        world.apply(Operation::Key(on_key("b/", KeyVerb::DeleteTree)));
        let deletion = world.state.index();
        (0..5 * BYTES_MAX as usize / (bytes + 200)).for_each(|_| set(&mut world, "d", bytes));
        assert_eq!(plan_last(&world, deletion), Ok(1));
        assert_eq!(plan_last(&world, world.state.index()), Ok(1));
    }
}

#[test]
fn only_the_last_deletion_that_is_too_large_is_kept_and_it_pushes_out_nothing() {
    let mut world = World::new(false);
    set(&mut world, "d", 10);
    let earlier = world.state.index();
    let [first, last] = [["b/1", "b/2"], ["c/1", "c/2"]].map(|keys| {
        keys.iter().for_each(|key| set(&mut world, key, 400_000));
        world.apply(Operation::Key(on_key(&keys[0][..1], KeyVerb::DeleteTree)));
        world.state.index()
    });
    assert_eq!(plan_last(&world, first), Err(history::UndoError::TooLarge("b/".into(), 2)));
    assert_eq!([plan_last(&world, last), plan_last(&world, earlier)], [Ok(2), Ok(1)]);
    world.apply(Operation::History(history::Operation::ForgetLarge.into()));
    assert_eq!(world.state.history().unwrap().large_bytes(), 0);
}

#[test]
fn undoing_most_of_a_deletion_does_not_push_out_the_rest() {
    let mut world = World::new(false);
    let write = |number: usize| {
        let value = KeyValue { value: Box::default(), flags: 0 };
        TxnOperation::Key(on_key(&format!("b/{}/{number}", number % 10 / 9), KeyVerb::Set(value)))
    };
    world.apply(Operation::Txn((0..2_600).map(write).collect()));
    world.apply(Operation::Key(on_key("b/", KeyVerb::DeleteTree)));
    let index = world.state.index();
    let undo = history::Operation::TakeBack(Undo { index, prefix: "b/0/".into() }, 2_340);
    assert_eq!(world.apply(Operation::History(undo.into())), Response::Done);
    assert!(world.state.history().unwrap().horizon(Log::Keys).index >= index);
    assert_eq!(plan_last(&world, index), Ok(260));
}

#[test]
fn an_undo_in_an_old_log_leaves_out_what_was_written_since() {
    let mut world = World::new(false);
    let [_, bad, worse] = [1, 2, 3].map(|bytes| {
        set(&mut world, "d", bytes);
        world.state.index()
    });
    let mut undo = |index, keys| {
        world.apply(Operation::History(history::Operation::Undo(Undo { index, prefix: Key::EMPTY }, keys).into()))
    };
    assert_eq!([undo(worse, 1), undo(bad, 0)], [Response::Done, Response::Done]);
    assert_eq!(world.state.key(b"d").unwrap().value.len(), 2);
}

#[test]
fn a_deleted_tokens_secret_is_in_no_history_and_goes_with_its_old_value() {
    let forget = configure(SettingsChange { keeps_values: Some(false), ..SettingsChange::default() });
    let week_ms = history::Settings::default().age_max_ms;
    for (operation, pause_ms) in [(forget, 0), (Operation::History(history::Operation::Expire.into()), week_ms + 1_000)]
    {
        let mut world = World::new(false);
        let token = Token { accessor: Uuid::from_u128(7), secret: "sesame".into(), ..Token::default() };
        world.apply(Operation::Acl(AclOperation::Create(token.clone().into())));
        world.apply(Operation::Acl(AclOperation::Delete(AclId::Token(token.accessor))));
        let old = world.state.history().unwrap().newest(Log::Acl).unwrap().what.event();
        let Some(history::Event::Acl { before, .. }) = old else { panic!("{old:?}") };
        assert!(matches!(&before.entry, Some(AclEntry::Token(old)) if old.secret.exposed.is_empty()));
        let has_secret =
            |world: &World| world.state.records().any(|it| matches!(it, Record::Tokens(TokenRecord::Secret(..))));
        assert!(has_secret(&world));
        world.now_ms += pause_ms;
        world.apply(operation);
        assert!(!has_secret(&world));
    }
}

#[test]
fn the_state_before_a_restore_goes_after_a_week() {
    let mut world = World::new(false);
    world.take(Step::Restore);
    world.now_ms += 7 * 24 * 3_600_000 - 2_000;
    world.apply(Operation::AdvanceIndex);
    assert_eq!(world.state.kept_states().len(), 1);
    world.now_ms += 3_000;
    assert!(world.state.has_expired(world.now_ms));
    world.apply(Operation::AdvanceIndex);
    assert_eq!(world.state.kept_states().len(), 0);
}

#[test]
fn changes_expire_and_the_horizon_follows() {
    let mut world = World::new(false);
    set(&mut world, "d", 10);
    let horizon = history::Horizon { index: world.state.index(), time_ms: world.now_ms };
    world.now_ms += world.state.history().unwrap().settings().age_max_ms + 1;
    world.apply(Operation::History(history::Operation::Expire.into()));
    assert_eq!(plan_last(&world, horizon.index), Err(history::UndoError::Forgotten(horizon)));
    assert_eq!(world.state.history().unwrap().bytes(Log::Keys), 0);
}

#[test]
fn what_is_purged_excluded_or_turned_off_is_in_no_snapshot() {
    let prefix = || Key::from("c/");
    for operation in [
        Operation::History(history::Operation::Purge(prefix()).into()),
        configure(SettingsChange { exclude: vec![prefix()], ..SettingsChange::default() }),
        configure(SettingsChange { keeps_values: Some(false), ..SettingsChange::default() }),
    ] {
        let mut world = World::new(false);
        let has_secret = |world: &World| world.state.records().any(|it| format!("{it:?}").contains("[1, 1, 1, 1, 1]"));
        [5, 1].iter().for_each(|bytes| set(&mut world, "c/1", *bytes));
        assert!(has_secret(&world));
        assert_eq!(world.apply(operation), Response::Done);
        assert!(!has_secret(&world));
    }
}

#[test]
fn a_busy_key_does_not_push_out_the_largest_deletion() {
    for bytes in [500, 20_000] {
        let mut world = World::new(false);
        (0..28).for_each(|number| set(&mut world, &format!("b/{number}"), 20_000));
        world.apply(Operation::Key(on_key("b/", KeyVerb::DeleteTree)));
        let deletion = world.state.index();
        (0..2 * BYTES_MAX as usize / bytes).for_each(|_| set(&mut world, "d", bytes));
        assert_eq!(plan_last(&world, deletion), Ok(28));
    }
}

#[test]
fn keys_that_the_history_lacks_count_only_where_they_may_be() {
    let mut world = World::new(false);
    world.apply(configure(SettingsChange { exclude: vec!["c/".into()], ..SettingsChange::default() }));
    ["b/1", "c/1"].iter().for_each(|key| set(&mut world, key, 1));
    world.apply(Operation::Key(on_key("", KeyVerb::DeleteTree)));
    let missing = |prefix: &str| {
        let undo = Undo { index: world.state.index(), prefix: prefix.into() };
        world.state.plan_undo(world.state.history().unwrap(), &undo).unwrap().missing
    };
    assert_eq!([missing(""), missing("b/")], [1, 0]);
}

#[test]
fn a_restore_loses_no_history_and_keeps_nothing_that_either_side_would_not() {
    let after_restore = |own: SettingsChange, saved: Option<SettingsChange>| {
        let mut source = World::new(false);
        set(&mut source, "d", 1);
        source.apply(configure(saved.clone().unwrap_or_default()));
        source.take(Step::Save);
        source.saved.retain(|record| saved.is_some() || !matches!(record, Record::History(_)));

        // It is in use, and its index is the higher one.
        let mut world = World { saved: source.saved, ..World::new(false) };
        (0..20).for_each(|_| set(&mut world, "a", 1));
        world.now_ms += 120_000;
        assert_eq!(world.apply(configure(own)), Response::Done);
        let before = Vec::from_iter(world.state.history().unwrap().newest_first(Log::Keys).cloned());
        world.take(Step::Restore);
        let after = Vec::from_iter(world.state.history().unwrap().newest_first(Log::Keys).cloned());
        assert!(after.ends_with(&before));
        world.apply(Operation::History(history::Operation::KeepValuesIfNew.into()));
        world.state.history().unwrap().settings().clone()
    };
    let excluding = |prefixes: Vec<String>| SettingsChange {
        exclude: prefixes.iter().map(|prefix| prefix.as_str().into()).collect(),
        ..SettingsChange::default()
    };
    let shorter = SettingsChange { age_max_ms: Some(60_000), ..excluding(vec!["saved/".into()]) };
    let merged = after_restore(excluding(vec!["own/".into()]), Some(shorter));
    assert_eq!((merged.keeps_values, merged.age_max_ms), (true, history::Settings::default().age_max_ms));
    assert_eq!(merged.excluded, ["own/".into(), "saved/".into()].into());

    let aged = |age_max_ms| SettingsChange { age_max_ms: Some(age_max_ms), ..SettingsChange::default() };
    assert_eq!(after_restore(excluding(vec!["own/".into()]), Some(aged(600_000))).age_max_ms, 600_000);
    assert_eq!(after_restore(aged(900_000), Some(aged(600_000))).age_max_ms, 900_000);

    let on = SettingsChange::default;
    let off = || SettingsChange { keeps_values: Some(false), ..on() };
    let many = |side| excluding((0..40).map(|number| format!("{side}{number}/")).collect());
    for (own, saved) in [(on(), None), (on(), Some(off())), (off(), Some(on())), (many("x"), Some(many("y")))] {
        assert!(!after_restore(own.clone(), saved.clone()).keeps_values, "{own:?} and {saved:?}");
    }
}

#[test]
fn a_private_key_in_a_config_entry_is_never_kept() {
    for (kind, is_kept) in [("inline-certificate", false), ("jwt-provider", true)] {
        let mut world = World::new(false);
        for body in [r#"{"PrivateKey":"a"}"#, "{}"] {
            let entry =
                ConfigEntry { kind: kind.into(), name: "a".into(), body: body.into(), ..ConfigEntry::default() };
            let change = ConfigChange {
                since: world.state.last_change(&Topic::Config),
                edits: vec![ConfigEdit::Put(entry.into())],
            };
            assert_eq!(world.apply(Operation::Config(change.into())), Response::Flag(true));
        }
        let newest = world.state.history().unwrap().newest(Log::Config).unwrap().what.event();
        assert!(matches!(newest, Some(history::Event::Config { old, .. }) if old.is_some() == is_kept));
    }
}

#[test]
fn the_command_that_begins_a_new_clusters_history_also_turns_on_old_values() {
    for (formats, is_new) in [(&[upgrade::HISTORY][..], true), (&[upgrade::HISTORY - 1, upgrade::HISTORY], false)] {
        let mut state = State::new();
        for (index, format) in (1..).zip(formats) {
            state.apply(index, Command::new(1, Operation::ActivateFormat(*format)), &mut Changes::default());
        }
        assert_eq!(state.history().unwrap().settings().keeps_values, is_new);
    }
}
