//! What formats 11 and 12 have added: the record of a migration, and the calls about it. The values never change.

use quorate_state::{Migration, MigrationStatus, MigrationStep, Operation, Phase, Record, RestoreStep};
use uuid::Uuid;

use crate::migration::{MigrationReply, MigrationRequest, Report};

const STATUS: MigrationStatus = MigrationStatus { epoch: 7, phase: Phase::ToConsul, hold_ms: 8, index_min: 9 };

pub(crate) fn operations() -> Vec<(&'static str, Operation)> {
    let enter = |phase| MigrationStep::Enter { phase, hold_ms: 8, note: "note".into() };
    let steps = [
        ("enter-consul", enter(Phase::Consul)),
        ("enter-to-quorate", enter(Phase::ToQuorate)),
        ("enter-quorate", enter(Phase::Quorate)),
        ("restore-from-consul", MigrationStep::Restore(RestoreStep::Begin(Uuid::from_u128(1)))),
        ("upload", MigrationStep::Upload(Some(Uuid::from_u128(2)))),
        ("hand-back", MigrationStep::HandBack),
    ];
    steps.map(|(name, step)| (name, Operation::Migrate(7, step.into()))).into()
}

pub(crate) fn records() -> Vec<(&'static str, Record)> {
    let unconfirmed = Some(Uuid::from_u128(2));
    let record =
        Migration { status: STATUS, note: "note".into(), restored_in: Some(3), unconfirmed, is_finished: false };
    vec![("migration", Record::Migration(record.into()))]
}

pub(crate) fn finish() -> (&'static str, Operation) {
    ("finish-migration", Operation::Migrate(7, MigrationStep::Finish.into()))
}

pub(crate) fn finished() -> (&'static str, Record) {
    ("finished-migration", Record::Migration(Migration { is_finished: true, ..Migration::default() }.into()))
}

#[test]
fn calls_keep_their_bytes() {
    // Release 0.1.3 names the first format of each call, and reads it in any later one.
    let in_baseline = |bytes: &[u8]| [&[17], &bytes[1..]].concat();
    let report = Report { epoch: 6, is_drained: true, consul_servers: 3 };
    for (request, bytes) in [
        (MigrationRequest::Follow { seen: Some(7), report }, &[11, 1, 1, 7, 6, 1, 3][..]),
        (MigrationRequest::Reports, &[11, 2]),
        (MigrationRequest::Unsupported, &[14, 3]),
    ] {
        assert_eq!(request.encode(), in_baseline(bytes));
        assert_eq!(MigrationRequest::decode(bytes), Ok(request));
    }
    for (reply, bytes) in [
        (MigrationReply::Status(STATUS), &[11, 1, 7, 4, 8, 9][..]),
        (MigrationReply::Reports([("a".to_owned(), report)].into()), &[11, 2, 1, 1, b'a', 6, 1, 3]),
        (MigrationReply::Finished, &[12, 3]),
        (MigrationReply::Unsupported([("a".to_owned(), 5)].into()), &[14, 4, 1, 1, b'a', 5]),
    ] {
        assert_eq!(reply.encode(), in_baseline(bytes));
        assert_eq!(MigrationReply::decode(bytes), Ok(reply));
    }
}
