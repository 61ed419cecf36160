//! What can happen to a cluster between two requests of a subscriber.

use std::sync::Arc;

use proptest::prelude::*;
use quorate_acl::{Authorizer, DefaultPolicy};
use quorate_protocol::{Bearer, Caller, Held, Permissions};
use quorate_state::{Changes, Command, Format, Operation, Response, RestoreStep, State};
use uuid::Uuid;

use crate::properties::{commands, laws};

/// A secret, and what its token may not read, or whole rules. A grant tells spellings apart, and the catalog doesn't.
pub(super) const RULES: [(Option<&str>, &[&str]); 5] = [
    (Some("secret"), &[]),
    (Some("secret"), &[r#"node_prefix """#, r#"node_prefix "n" { policy = "read" }"#, r#"key "a/b""#]),
    (Some("secret"), &[r#"service "Web""#, r#"node "n2""#, r#"key_prefix "a/""#]),
    (Some("secret"), &[r#"service "web""#, r#"key "b""#]),
    (None, &[r#"node "n1""#, r#"key "a""#]),
];
/// Longer than the journal keeps a change.
const PAUSE_MS: u64 = 6 * 60_000;

#[derive(Clone, Debug)]
pub(super) enum Step {
    /// A command, this many milliseconds after the last one.
    Apply(u64, Box<Operation>),
    /// Nothing happens for a long time.
    Pause,
    /// The server starts from a snapshot.
    Reload,
    /// The state is saved for the next two steps.
    Save,
    /// The saved state is restored.
    Restore,
    /// The cluster is recovered from a server that only got as far as the saved state.
    Recover,
    /// A new cluster replaces this one.
    Rebuild,
    /// The subscribers get these of the [`RULES`].
    Permit(usize),
}

pub(super) fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        120 => (0..700u64, commands::on_lists()).prop_map(|(ms, operation)| Step::Apply(ms, Box::new(operation))),
        2 => Just(Step::Pause),
        2 => Just(Step::Reload),
        4 => Just(Step::Save),
        1 => Just(Step::Restore),
        1 => Just(Step::Recover),
        1 => Just(Step::Rebuild),
        1 => (0..RULES.len()).prop_map(Step::Permit),
    ]
}

#[derive(Clone)]
pub(super) struct Cluster {
    pub(super) state: State,
    pub(super) permissions: Permissions,
    /// Counts the events after which a subscriber may need a snapshot.
    pub(super) gaps: usize,
    /// Counts the times that indices started over. No server keeps its answers through that.
    pub(super) generation: usize,
    log_index: u64,
    now_ms: u64,
    saved: (State, u64),
}

impl Cluster {
    pub(super) fn new(format: Format, rules: usize) -> Self {
        let mut cluster = Self {
            state: State::new(),
            permissions: permissions(rules),
            gaps: 0,
            generation: 0,
            log_index: 1,
            now_ms: 0,
            saved: (State::new(), 1),
        };
        cluster.build(format);
        cluster.take(Step::Save);
        cluster
    }

    pub(super) fn take(&mut self, step: Step) {
        self.gaps += usize::from(match &step {
            Step::Apply(_, operation) => matches!(**operation, Operation::Reap(_)),
            Step::Save => false,
            _ => true,
        });
        match step {
            Step::Apply(ms, operation) => self.apply(ms, *operation),
            Step::Pause => self.apply(PAUSE_MS, Operation::AdvanceIndex),
            Step::Reload => self.state = laws::rebuilt(&self.state),
            Step::Save => {
                self.saved = (self.state.clone(), self.log_index);
                self.apply(0, Operation::AdvanceIndex);
            }
            Step::Restore => self.restore(),
            Step::Recover => self.start_over(self.saved.clone()),
            Step::Rebuild => self.build(self.state.format()),
            Step::Permit(rules) => self.permissions = permissions(rules),
        }
    }

    fn apply(&mut self, after_ms: u64, operation: Operation) {
        self.now_ms += after_ms;
        self.log_index += 1;
        let is_restore = matches!(operation, Operation::Restore(_));
        let command = Command::new(self.now_ms, operation);
        let response = self.state.apply(self.log_index, command, &mut Changes::default());
        assert!(!is_restore || response == Response::Done, "{response:?}");
    }

    fn restore(&mut self) {
        let id = Uuid::from_u128(1);
        let add = RestoreStep::Add { id, number: 0, records: self.saved.0.records().collect() };
        for step in [RestoreStep::Begin(id), add, RestoreStep::Commit { id, steps: 1 }] {
            self.apply(0, Operation::Restore(step));
        }
    }

    fn build(&mut self, format: Format) {
        self.start_over((State::new(), 1));
        self.apply(0, Operation::ActivateFormat(format));
        commands::prologue().into_iter().for_each(|command| self.apply(0, command.operation));
    }

    fn start_over(&mut self, (state, log_index): (State, u64)) {
        self.state = state;
        self.log_index = log_index;
        self.generation += 1;
        // Cursors rely on this taking at least a second.
        self.now_ms += 1_000;
    }
}

fn permissions(rules: usize) -> Permissions {
    let (secret, denied) = RULES[rules];
    let caller = secret.map_or_else(Caller::anonymous, Caller::with_token);
    if denied.is_empty() {
        return Permissions::all(caller);
    }
    let rule = |what: &&str| format!("{what} {}", if what.ends_with('}') { "" } else { r#"{ policy = "deny" }"# });
    let text = Vec::from_iter(denied.iter().map(rule)).join("\n");
    let authorizer = Arc::new(Authorizer::new([&quorate_acl::parse(&text).unwrap().rules], DefaultPolicy::Allow));
    let bearer = Bearer::Token(Uuid::from_u128(7));
    Permissions::new(caller, Arc::new(Held { bearer, expires_ms: None, digest: [rules as u8; 32], authorizer }))
}
