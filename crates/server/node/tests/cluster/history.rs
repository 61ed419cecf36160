//! The history in a cluster: through elections, restarts and restores.

use std::time::Duration;

use quorate_node::Restore;
use quorate_protocol::history::{
    HistoryOutcome, HistoryReply, HistoryRequest, Kind, TimelineQuery, UndoReport, UndoRequest,
};
use quorate_protocol::{Body, Caller, Consistency, Reply};
use quorate_state::history::{Conflict, SettingsChange, Undo};
use quorate_state::{Key, KeyOperation, KeyVerb, Operation};
use tokio::time::sleep;

use crate::cluster::world::*;

const CLIENT: u8 = 4;

async fn ask(world: &World, request: HistoryRequest) -> HistoryOutcome {
    match world.serve(CLIENT, Body::History(request.into(), Consistency::Default)).await {
        Ok(Reply::History(outcome, _)) => *outcome,
        other => panic!("{other:?}"),
    }
}

/// The index and the text of each line, newest first.
async fn timeline(world: &World, kind: Kind) -> Vec<(u64, String)> {
    let query = TimelineQuery { kinds: [kind].into(), limit: 100, ..TimelineQuery::default() };
    match ask(world, HistoryRequest::Timeline(query)).await {
        Ok(HistoryReply::Timeline(found)) => found.lines.into_iter().map(|line| (line.index, line.text)).collect(),
        other => panic!("{other:?}"),
    }
}

async fn undo(world: &World, index: u64) -> UndoReport {
    let request = UndoRequest { undo: Undo { index, prefix: Key::EMPTY }, allows_partial: false, is_dry_run: false };
    match ask(world, HistoryRequest::Undo(request)).await {
        Ok(HistoryReply::Undo(report)) => report,
        other => panic!("{other:?}"),
    }
}

/// Writes two keys and deletes them. Returns the index of that.
async fn mishap(world: &World) -> u64 {
    for key in ["app/a", "app/b"] {
        world.write(CLIENT, key, key).await.unwrap();
    }
    let deletion = Operation::Key(KeyOperation { key: "app/".into(), verb: KeyVerb::DeleteTree });
    world.node(CLIENT).propose(deletion).await.unwrap();
    let (index, text) = timeline(world, Kind::Key).await.remove(0);
    assert_eq!(text, r#"2 keys under "app/" deleted"#);
    index
}

#[tokio::test(start_paused = true)]
async fn a_deletion_is_undone_after_every_server_has_crashed() {
    let mut world = World::start().await;
    sleep(Duration::from_secs(5)).await;
    let index = mishap(&world).await;
    assert_eq!(timeline(&world, Kind::Election).await.len(), 1);
    for server in SERVERS {
        world.restart(server, |_, _| {}).await;
        sleep(Duration::from_secs(30)).await;
    }
    let elections = timeline(&world, Kind::Election).await;
    let leader = world.node(world.leader());
    assert_eq!(elections[0].1, format!("server {:?} became leader in term {}", leader.name(), leader.status().term));
    assert!(elections.len() > 1);
    assert!(undo(&world, index).await.is_done);
    assert_eq!(world.read(CLIENT, "app/b").await.unwrap(), "app/b");
}

#[tokio::test(start_paused = true)]
async fn a_change_is_undone_only_while_old_values_are_kept() {
    let world = World::start().await;
    sleep(Duration::from_secs(5)).await;
    let keep_values =
        |keeps| HistoryRequest::Configure(SettingsChange { keeps_values: Some(keeps), ..Default::default() });
    ask(&world, keep_values(false)).await.unwrap();
    let report = undo(&world, mishap(&world).await).await;
    assert_eq!((report.is_done, report.steps[0].conflict), (false, Some(Conflict::NoOldValue)));
    ask(&world, keep_values(true)).await.unwrap();
    assert!(undo(&world, mishap(&world).await).await.is_done);
}

#[tokio::test(start_paused = true)]
async fn a_backup_brings_its_settings() {
    let source = World::start().await;
    sleep(Duration::from_secs(5)).await;
    let change = SettingsChange { bytes_max: Some(2 << 20), exclude: vec!["vault/".into()], ..Default::default() };
    let Ok(HistoryReply::Status(saved)) = ask(&source, HistoryRequest::Configure(change)).await else { panic!() };
    let Ok(Reply::Archive(mut archive)) = source.serve(CLIENT, Body::Save(Consistency::Default)).await else {
        panic!()
    };
    let mut bytes = Vec::new();
    while let Some(piece) = archive.pieces.recv().await {
        bytes.extend_from_slice(&piece);
    }
    let settings_after_restore = async |world: World| {
        let mut restore = Restore::begin(world.node(CLIENT), "", Caller::anonymous(), None).unwrap();
        restore.feed(&bytes).await.unwrap();
        assert_eq!(restore.finish().await.unwrap().left_out, [].into());
        ask(&world, HistoryRequest::Status).await.map(|reply| match reply {
            HistoryReply::Status(status) => status.settings,
            other => panic!("{other:?}"),
        })
    };
    assert!(saved.settings.keeps_values);
    assert_eq!(settings_after_restore(World::start().await).await, Ok(saved.settings));
}

#[tokio::test(start_paused = true)]
async fn changes_expire_in_an_idle_cluster() {
    let world = World::start().await;
    sleep(Duration::from_secs(5)).await;
    mishap(&world).await;
    let minute = SettingsChange { age_max_ms: Some(60_000), ..SettingsChange::default() };
    ask(&world, HistoryRequest::Configure(minute)).await.unwrap();
    assert!(!timeline(&world, Kind::Key).await.is_empty());
    sleep(Duration::from_secs(91)).await;
    assert_eq!(timeline(&world, Kind::Key).await, []);
}

#[tokio::test(start_paused = true)]
async fn times_go_by_the_wall_clock_after_a_fast_one_was_corrected() {
    let world = World::start().await;
    sleep(Duration::from_secs(5)).await;
    world.set_wall_back(Duration::from_hours(1));
    let report = undo(&world, mishap(&world).await).await;
    assert!(report.time_ms.abs_diff(world.node(1).host().wall.now_ms()) < 5_000);
}
