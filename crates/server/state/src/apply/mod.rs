//! How commands change the state, with one file per family.

mod acl;
mod autopilot;
mod ca;
mod checks;
mod config;
mod coordinates;
mod copies;
mod documents;
mod federation;
mod folders;
mod format;
mod history;
mod kept;
mod keys;
mod lock_delays;
mod migration;
mod nodes;
mod prepared;
mod reap;
mod registration;
mod restore;
mod restored_access;
mod roster;
mod service_ca;
mod services;
mod sessions;
mod txn;
mod txn_catalog;
mod undo;
mod undo_acl;
pub mod upgrade;
mod virtual_ips;

use crate::effects::Effects;
use crate::marks::Existence;
use crate::{Changes, Command, Index, Operation, Reach, Refusal, Response, State, Topic};

pub use kept::KeptState;
pub use prepared::{QUERY_BYTES_MAX, QUERY_NAME_BYTES_MAX, validate_query};
pub(crate) use restore::Staging;
pub use services::{validate_meta, validate_tags};
pub use txn::TXN_ANSWER_BYTES_MAX;

/// The outcome of a step: its result, or why it was refused, worded as clients expect.
pub(crate) type Outcome<T = ()> = Result<T, Refusal>;

impl State {
    /// Carries out a command, returns its response and adds what it touched to `changes`. `log_index` is the command's
    /// position in the log. It grows from call to call and is at least 2: the first entry of a log is always the
    /// cluster's own, so index 1 can stand for something that never existed.
    pub fn apply(&mut self, log_index: u64, command: Command, changes: &mut Changes) -> Response {
        self.postpone_lock_delays(command.term_start_ms);
        self.advance_clock(command.now_ms);
        let index = log_index.saturating_add(self.header.offset);
        let mut effects = Effects::new(index);
        effects.author = command.author;
        effects.wall_ms = command.now_ms.saturating_add_signed(command.wall_offset_ms);
        let response = match command.premises.iter().all(|premise| premise.holds_in(self)) {
            true => self.carry_out(command.operation, &mut effects),
            false => Response::Refused(Refusal::Outdated),
        };
        self.settle(effects, changes);
        response
    }

    fn carry_out(&mut self, operation: Operation, effects: &mut Effects) -> Response {
        if self.is_fenced_against(&operation) {
            return Response::Refused(Refusal::Fenced);
        }
        match operation {
            Operation::Key(operation) => self.apply_key(operation, effects),
            Operation::Txn(steps) => {
                Response::Txn(self.check_steps_writable(&steps).and_then(|()| self.apply_txn(steps, effects)))
            }
            Operation::SessionCreate(session) => self.create_session(session, effects),
            Operation::SessionDestroy(id) => {
                self.destroy_session(id, effects);
                Response::Done
            }
            Operation::Register(registration) => done(self.register(*registration, effects)),
            Operation::Deregister(deregistration) => done(self.deregister(&deregistration, effects)),
            Operation::Reap(up_to) => {
                self.reap(up_to);
                self.release_virtual_ips(effects);
                Response::Done
            }
            Operation::Restore(step) => done(self.restore(step, effects)),
            Operation::Migrate(epoch, step) => done(self.migrate(epoch, *step, effects)),
            Operation::ActivateFormat(format) => done(self.activate_format(format, effects)),
            Operation::UpdateCoordinates(updates) => done(self.update_coordinates(updates, effects)),
            Operation::SetAutopilot(autopilot, at) => self.set_autopilot(autopilot, at, effects),
            Operation::QueryCreate(query) => done(self.create_query(*query, effects)),
            Operation::QueryUpdate(query) => done(self.update_query(*query, effects)),
            Operation::QueryDelete(id) => done(self.delete_query(id, effects)),
            Operation::Config(change) => self.change_config(&change, effects),
            Operation::SetServiceCa(ca) => Response::Flag(self.set_service_ca(*ca, effects)),
            Operation::AdvanceIndex => {
                effects.unwatched();
                Response::Done
            }
            Operation::SetManualIps(service, addresses) => self.set_manual_ips(&service, addresses, effects),
            Operation::History(operation) => done(self.apply_history(*operation, effects)),
            Operation::SetCa(ca) => self.set_ca(*ca),
            Operation::Roster(operation) => self.change_roster(*operation),
            Operation::Folder(change) => done(self.change_folder(&change, effects)),
            Operation::Acl(operation) => self.apply_acl(operation, effects),
            Operation::Documents(change) => self.change_documents(*change, effects),
            Operation::Federation(operation) => Response::Flag(self.apply_federation(*operation, effects)),
        }
    }

    /// Records that a topic was touched at an index.
    pub(crate) fn mark(&mut self, topic: &Topic, index: Index) {
        match (topic, self.exists(topic)) {
            // The entry's own stamp has the index.
            (
                Topic::Session(_)
                | Topic::NodeCoordinate(_)
                | Topic::Autopilot
                | Topic::Token(_)
                | Topic::ConfigEntry(_)
                | Topic::ServiceCa
                | Topic::ServiceRoots,
                true,
            ) => self.marks.remove(topic),
            (_, true) => self.marks.set(topic, index, Existence::Present),
            (_, false) => self.marks.set(topic, index, Existence::Gone),
        }
    }

    /// Whether the thing that a topic stands for exists. Lists always do.
    pub(crate) fn exists(&self, topic: &Topic) -> bool {
        match topic {
            Topic::Key(key) => self.keys.get(key).is_some(),
            Topic::Node(name) | Topic::NodeChecks(name) | Topic::NodeSessions(name) => self.node(name).is_some(),
            Topic::Service(name) | Topic::Health(name) => {
                self.catalog.instance_keys(Reach::Direct, name).next().is_some()
            }
            Topic::MeshService(name) | Topic::MeshHealth(name) => {
                self.catalog.instance_keys(Reach::Mesh, name).next().is_some()
            }
            Topic::ConfigEntry(id) => self.config.get(&id.0, &id.1).is_some(),
            Topic::ServiceCa | Topic::ServiceRoots => self.service_ca.is_some(),
            Topic::Session(id) => self.sessions.get(*id).is_some(),
            Topic::NodeCoordinate(name) => self.coordinates.of(name).next().is_some(),
            Topic::Autopilot => self.autopilot.is_some(),
            Topic::Token(accessor) => self.token(*accessor).is_some(),
            Topic::KeysUnder(_)
            | Topic::Nodes
            | Topic::Services
            | Topic::Instances
            | Topic::Checks
            | Topic::ChecksIn(_)
            | Topic::Sessions
            | Topic::Coordinates
            | Topic::Queries
            | Topic::Tokens
            | Topic::Rules
            | Topic::Logins
            | Topic::Federation
            | Topic::BeforeMesh
            | Topic::Config
            | Topic::ConfigKind(_)
            | Topic::VirtualIps
            | Topic::Replicas => true,
        }
    }
}

/// The response to a command that returns nothing.
fn done(outcome: Outcome) -> Response {
    match outcome {
        Ok(()) => Response::Done,
        Err(refusal) => Response::Refused(refusal),
    }
}
