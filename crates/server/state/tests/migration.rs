//! The record of a migration: which steps it takes, and which writes it refuses.

use quorate_state::{
    Changes, Command, KeyOperation, KeyValue, KeyVerb, MigrationStep, Operation, Phase, Record, Refusal, Response,
    RestoreStep, State,
};
use uuid::Uuid;

#[derive(Default)]
struct Log {
    state: State,
    length: u64,
}

impl Log {
    fn apply(&mut self, operation: Operation) -> Response {
        self.length += 1;
        self.state.apply(self.length + 1, Command::new(1, operation), &mut Changes::default())
    }

    fn takes(&mut self, epoch: u64, step: MigrationStep) -> bool {
        self.apply(Operation::Migrate(epoch, step.into())) == Response::Done
    }

    fn enters(&mut self, epoch: u64, phase: Phase) -> bool {
        self.takes(epoch, MigrationStep::Enter { phase, hold_ms: 1, note: String::new() })
    }

    fn restores(&mut self, epoch: u64) -> bool {
        restore().into_iter().all(|step| self.takes(epoch, MigrationStep::Restore(step)))
    }

    fn is_fenced(&mut self) -> bool {
        let verb = KeyVerb::Set(KeyValue { value: [].into(), flags: 0 });
        self.apply(Operation::Key(KeyOperation { key: "k".into(), verb })) == Response::Refused(Refusal::Fenced)
    }

    /// In epoch 2.
    fn switched() -> Self {
        let mut log = Self::default();
        assert!(log.enters(0, Phase::ToQuorate) && log.restores(1) && log.enters(1, Phase::Quorate));
        log
    }
}

/// Restores an archive that brings a record of its own.
fn restore() -> [RestoreStep; 3] {
    let id = Uuid::nil();
    let records = vec![Record::Migration(Default::default())];
    [RestoreStep::Begin(id), RestoreStep::Add { id, number: 0, records }, RestoreStep::Commit { id, steps: 1 }]
}

#[test]
fn a_rehearsed_state_is_never_released() {
    let mut log = Log::default();
    assert!(log.restores(0) && log.is_fenced());
    assert!(!log.enters(0, Phase::Quorate));
    assert!(log.enters(0, Phase::ToQuorate) && log.is_fenced());
    assert!(!log.enters(1, Phase::Quorate));
}

#[test]
fn a_late_restore_fails() {
    let mut log = Log::switched();
    assert!(!log.restores(1) && !log.restores(2));
}

#[test]
fn the_way_back_refuses_writes_until_it_is_called_off() {
    let mut log = Log::switched();
    assert!(log.enters(2, Phase::ToConsul) && log.is_fenced());
    assert!(!log.enters(3, Phase::Consul));
    assert!(log.enters(3, Phase::Quorate) && !log.is_fenced());
    assert!(!log.takes(3, MigrationStep::HandBack) && !log.takes(4, MigrationStep::HandBack));
    assert!(log.enters(4, Phase::ToConsul) && log.takes(5, MigrationStep::HandBack) && log.is_fenced());
    assert_eq!(log.state.migration().unwrap().status.index_min, log.state.index());
}

#[test]
fn the_record_survives_restores_and_snapshots() {
    let mut log = Log::switched();
    let before = log.state.migration().cloned();
    assert!(restore().into_iter().all(|step| log.apply(Operation::Restore(step)) == Response::Done));
    let mut copy = State::from_records();
    log.state.records().for_each(|record| copy.push(record));
    assert_eq!(copy.finish().migration().cloned(), before);
}

#[test]
fn a_migration_is_finished_only_at_quorate_and_for_good() {
    assert!(!Log::default().takes(0, MigrationStep::Finish));
    let mut log = Log::switched();
    assert!(log.enters(2, Phase::ToConsul) && !log.takes(3, MigrationStep::Finish));
    assert!(log.enters(3, Phase::Quorate) && log.takes(4, MigrationStep::Finish));
    assert!(!log.enters(5, Phase::ToConsul) && !log.is_fenced());
}
