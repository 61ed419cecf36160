//! Servers that start on an older copy of their disk.

use std::time::Duration;

use quorate_consensus::*;
use quorate_fakes::FaultyDisk;
use tokio::time::sleep;

use crate::support::*;

/// Long enough for many elections, and for generations to be renewed several times.
const A_WHILE: Duration = Duration::from_secs(100);
/// Long enough for a server to meet the others after its start.
const A_MOMENT: Duration = Duration::from_secs(1);

/// A cluster of three, and the positions of its leader and its followers.
async fn three() -> (Cluster, [usize; 3]) {
    let cluster = Cluster::formed(3, |_| {}).await;
    cluster.write("first").await;
    sleep(A_MOMENT).await;
    let leader = cluster.leader().await;
    (cluster, [leader, (leader + 1) % 3, (leader + 2) % 3])
}

async fn go_back(cluster: &mut Cluster, position: usize, copy: &FaultyDisk) {
    cluster.kill(position).await;
    cluster.disks[position] = copy.copy();
    cluster.restart(position).await;
}

fn has_leader(cluster: &Cluster) -> bool {
    cluster.net.servers().iter().any(|(_, server)| server.status().borrow().role == Role::Leader)
}

async fn until_all_vote(cluster: &Cluster) {
    cluster.until(|| cluster.net.servers().iter().all(|(_, server)| !server.went_back()).then_some(())).await;
}

/// With `c` down, writes to `a` and `b`. Then `b` goes back to the copy, and is alone with `c` for a while.
async fn keeps_the_write(mut cluster: Cluster, [a, b, c]: [usize; 3], copy: FaultyDisk) {
    let index = cluster.write("acknowledged").await;
    cluster.kill(a).await;
    go_back(&mut cluster, b, &copy).await;
    // Neither time nor restarts make the copy look new.
    for _ in 0..5 {
        sleep(A_WHILE).await;
        cluster.stop(b).await;
        cluster.restart(b).await;
    }
    cluster.restart(c).await;
    sleep(A_WHILE).await;
    assert!(!has_leader(&cluster), "two servers without the write have elected a leader");
    assert!(cluster.server(b).went_back());

    cluster.kill(c).await;
    cluster.kill(b).await;
    cluster.restart(b).await;
    assert!(cluster.server(b).went_back(), "it is remembered without the witness");

    cluster.restart(c).await;
    cluster.restart(a).await;
    let last = cluster.write("last").await;
    for position in [a, b, c] {
        cluster.applied(position, last).await;
        assert_eq!(cluster.ledger(position)[&index], "acknowledged");
    }
    until_all_vote(&cluster).await;
    cluster.kill(a).await;
    cluster.write("with its vote").await;
}

#[tokio::test(start_paused = true)]
async fn a_copy_from_before_a_restart_loses_no_write() {
    let (mut cluster, [a, b, c]) = three().await;
    cluster.stop(b).await;
    let copy = cluster.disks[b].copy();
    cluster.restart(b).await;
    sleep(A_MOMENT).await;
    cluster.kill(c).await;
    keeps_the_write(cluster, [a, b, c], copy).await;
}

#[tokio::test(start_paused = true)]
async fn a_copy_from_just_before_the_witness_stopped_loses_no_write() {
    let (mut cluster, [a, b, c]) = three().await;
    let copy = cluster.disks[b].copy();
    cluster.stop(c).await;
    keeps_the_write(cluster, [a, b, c], copy).await;
}

#[tokio::test(start_paused = true)]
async fn a_copy_from_half_a_minute_before_the_witness_crashed_loses_no_write() {
    let (mut cluster, [a, b, c]) = three().await;
    let copy = cluster.disks[b].copy();
    sleep(Duration::from_secs(31)).await;
    cluster.kill(c).await;
    keeps_the_write(cluster, [a, b, c], copy).await;
}

#[tokio::test(start_paused = true)]
async fn copied_files_need_no_witness() {
    let (mut cluster, [a, b, c]) = three().await;
    cluster.kill(c).await;
    let copy = cluster.disks[b].copy_files();
    keeps_the_write(cluster, [a, b, c], copy).await;
}

#[tokio::test(start_paused = true)]
async fn a_server_that_moves_to_a_new_disk_votes_again() {
    let (mut cluster, [a, b, _]) = three().await;
    cluster.stop(b).await;
    cluster.disks[b] = cluster.disks[b].copy_files();
    cluster.restart(b).await;
    until_all_vote(&cluster).await;
    cluster.kill(a).await;
    cluster.stop(b).await;
    cluster.restart(b).await;
    cluster.write("with its vote").await;
}

/// For the two that are there, the snapshot of the volume looks like a crash.
#[tokio::test(start_paused = true)]
async fn a_write_that_the_others_have_lost_stays_on_the_server_that_returns() {
    for first_down in [0, 2] {
        let (mut cluster, mut positions) = three().await;
        positions.swap(first_down, 2);
        let [a, b, c] = positions;
        cluster.kill(c).await;
        let copy = cluster.disks[b].copy();
        let index = cluster.write("acknowledged").await;
        sleep(A_MOMENT).await;
        cluster.kill(a).await;
        go_back(&mut cluster, b, &copy).await;
        cluster.restart(c).await;
        cluster.write("instead").await;
        cluster.restart(a).await;
        sleep(A_WHILE).await;
        assert!(cluster.server(a).has_diverged(), "{first_down} was down");
        assert_eq!(cluster.ledger(a)[&index], "acknowledged");
    }
}

/// Its log is better than the witness's, so it is the one that would win.
#[tokio::test(start_paused = true)]
async fn a_copy_does_not_lead() {
    let (mut cluster, [a, b, c]) = three().await;
    cluster.net.deafen(cluster.ids[c], &[cluster.ids[a]]);
    cluster.write("not on the witness").await;
    let copy = cluster.disks[b].copy();
    cluster.stop(c).await;
    cluster.net.heal();
    keeps_the_write(cluster, [a, b, c], copy).await;
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_goes_back_as_a_whole_continues_from_the_newest_copy() {
    let (mut cluster, _) = three().await;
    let mut copies = Vec::new();
    let mut index = 0;
    for position in 0..3 {
        sleep(A_WHILE).await;
        index = cluster.write("copied").await;
        cluster.applied(position, index).await;
        copies.push(cluster.disks[position].copy());
    }
    for position in 0..3 {
        cluster.kill(position).await;
    }
    for (position, copy) in copies.iter().enumerate() {
        go_back(&mut cluster, position, copy).await;
    }
    cluster.until(|| (cluster.server(0).went_back() && cluster.server(1).went_back()).then_some(())).await;
    let last = cluster.write("last").await;
    cluster.applied(0, last).await;
    assert_eq!(cluster.ledger(0)[&index], "copied");
    until_all_vote(&cluster).await;
}

/// The voters that the copy knows have all answered, and none of them has the write.
#[tokio::test(start_paused = true)]
async fn a_copy_waits_for_voters_that_it_does_not_know() {
    let mut cluster = Cluster::start(5, |_| {}).await;
    cluster.server(0).bootstrap(cluster.members().into_iter().take(3).collect()).await.unwrap();
    cluster.write("first").await;
    let copy = cluster.disks[1].copy();
    for new in [3, 4] {
        let id = cluster.ids[new];
        for change in [MembershipChange::Add(id, member(id)), MembershipChange::Promote(id)] {
            crate::membership::change(&cluster, change).await;
        }
    }
    cluster.stop(0).await;
    cluster.stop(2).await;
    let index = cluster.write("acknowledged").await;
    cluster.kill(3).await;
    cluster.kill(4).await;
    go_back(&mut cluster, 1, &copy).await;
    cluster.restart(0).await;
    cluster.restart(2).await;
    sleep(A_WHILE).await;
    assert!(!has_leader(&cluster), "three servers without the write have elected a leader");
    cluster.restart(3).await;
    let last = cluster.write("last").await;
    cluster.applied(1, last).await;
    assert_eq!(cluster.ledger(1)[&index], "acknowledged");
}

#[tokio::test(start_paused = true)]
async fn a_copy_can_be_recovered_from() {
    let (mut cluster, [a, b, c]) = three().await;
    let copy = cluster.disks[b].copy();
    cluster.stop(c).await;
    go_back(&mut cluster, b, &copy).await;
    cluster.kill(a).await;
    cluster.restart(c).await;
    sleep(A_MOMENT).await;
    assert!(cluster.server(b).went_back());
    cluster.kill(c).await;
    cluster.stop(b).await;
    let settings = config(cluster.ids[b]);
    let host = cluster.host(b);
    recovery::apply(&recovery::plan(&settings, &host).unwrap(), &settings, &host).unwrap();
    cluster.restart(b).await;
    cluster.write("alone").await;
    until_all_vote(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_power_cut_during_a_renewal_is_not_taken_for_going_back() {
    let (mut cluster, [_, b, _]) = three().await;
    for changes in 0..40 {
        cluster.kill(b).await;
        cluster.disks[b] = cluster.disks[b].copy();
        cluster.disks[b].set_seed(changes);
        cluster.restart(b).await;
        cluster.disks[b].cut_power_after(changes);
        sleep(A_MOMENT).await;
        cluster.kill(b).await;
        cluster.restart(b).await;
        // The flag would be gone again after a moment.
        for _ in 0..10 {
            sleep(A_MOMENT / 10).await;
            assert!(!cluster.server(b).went_back(), "after {changes} changes");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_of_the_last_release_gives_and_gets_votes() {
    let (mut cluster, [a, b, c]) = three().await;
    cluster.net.forbid_comparing(cluster.ids[b]);
    cluster.kill(a).await;
    cluster.write("elected").await;
    for successor in [b, c, b] {
        let leader = cluster.leader().await;
        if leader != successor {
            let id = cluster.ids[successor];
            assert_eq!(cluster.server(leader).transfer_leader(Some(id)).await, Ok(id));
        }
    }
}
