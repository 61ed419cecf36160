//! Servers join, move, leave and come back, while clients write; and a cluster continues from a single disk.

use std::path::Path;
use std::time::Duration;

use crate::support::load::Load;
use crate::support::*;
use quorate_base::{Disk, Host};
use quorate_consensus::*;
use quorate_fakes::FaultyDisk;

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Makes a change at whoever leads, as soon as it is allowed.
pub(crate) async fn change(cluster: &Cluster, change: MembershipChange) {
    let made = async {
        loop {
            let leader = cluster.leader().await;
            match cluster.server(leader).change_membership(change.clone()).await {
                Ok(_) => return,
                Err(ChangeError::NotLeader { .. } | ChangeError::Refused(_)) => tokio::time::sleep(ms(20)).await,
                Err(error) => panic!("{error}"),
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(10), made).await.expect("it becomes possible");
}

fn add(cluster: &Cluster, position: usize) -> MembershipChange {
    MembershipChange::Add(cluster.ids[position], member(cluster.ids[position]))
}

/// A running cluster whose only member is the first server.
async fn alone(count: usize) -> Cluster {
    let cluster = Cluster::start(count, |_| {}).await;
    cluster.net.set_latency(ms(1));
    cluster.server(0).bootstrap([(cluster.ids[0], member(cluster.ids[0]))].into()).await.unwrap();
    cluster.leader().await;
    cluster
}

/// After each step the leader dies, if the others can go on without it.
#[tokio::test(start_paused = true)]
async fn a_cluster_grows_and_shrinks_although_its_leaders_die() {
    let mut cluster = alone(5).await;
    let load = Load::start(&cluster);
    let mut steps = Vec::new();
    for position in 1..5 {
        steps.extend([add(&cluster, position), MembershipChange::Promote(cluster.ids[position])]);
    }
    steps.extend((0..4).map(|position| MembershipChange::Remove(cluster.ids[position])));
    for step in steps {
        change(&cluster, step).await;
        let leader = cluster.leader().await;
        let voters = cluster.server(leader).status().borrow().members.voters[0].len();
        if voters >= 3 {
            cluster.kill(leader).await;
            cluster.notify(cluster.others(leader), leader);
            let gap = load.run(ms(1000)).await;
            assert!(gap < ms(500), "{gap:?}");
            cluster.restart(leader).await;
        }
        load.run(ms(100)).await;
    }
    let status = cluster.server(4).status().borrow().clone();
    assert_eq!((status.role, status.members.members.len()), (Role::Leader, 1));
    for removed in 0..4 {
        cluster.server(removed).status().wait_for(|status| status.removed).await.unwrap();
    }
    load.end(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_removed_server_that_returns_learns_it_disturbs_nobody_and_can_be_added_again() {
    for is_voter in [true, false] {
        let mut cluster = alone(4).await;
        for position in 1..4 {
            change(&cluster, add(&cluster, position)).await;
            if is_voter || position < 3 {
                change(&cluster, MembershipChange::Promote(cluster.ids[position])).await;
            }
        }
        let load = Load::start(&cluster);
        load.run(ms(200)).await;
        cluster.kill(3).await;
        change(&cluster, MembershipChange::Remove(cluster.ids[3])).await;
        let term = cluster.server(0).status().borrow().term;
        load.run(ms(100)).await;
        cluster.restart(3).await;
        let gap = load.run(ms(2000)).await;
        assert!(gap < ms(50), "{gap:?}");
        assert_eq!(cluster.server(0).status().borrow().term, term);
        assert!(cluster.server(3).status().borrow().removed);
        change(&cluster, add(&cluster, 3)).await;
        cluster.server(3).status().wait_for(|status| !status.removed).await.unwrap();
        change(&cluster, MembershipChange::Promote(cluster.ids[3])).await;
        load.end(&cluster).await;
    }
}

/// Even if the lost one was heard a moment ago: two voters, one of them lost, could never be changed again.
#[tokio::test(start_paused = true)]
async fn what_would_leave_no_living_majority_is_refused() {
    let mut cluster = Cluster::formed(3, |_| {}).await;
    cluster.write("before").await;
    let leader = cluster.leader().await;
    let (lost, healthy) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.kill(lost).await;
    let server = cluster.server(leader);
    let refused = server.change_membership(MembershipChange::Remove(cluster.ids[healthy])).await.unwrap_err();
    assert!(refused.to_string().contains("only 1 of the 2 voters would be there"), "{refused}");
    server.change_membership(MembershipChange::Remove(cluster.ids[lost])).await.unwrap();
    cluster.write("after").await;
}

#[tokio::test(start_paused = true)]
async fn a_member_that_moves_is_reached_at_its_new_address() {
    let cluster = Cluster::formed(3, |_| {}).await;
    let follower = cluster.others(cluster.leader().await).next().unwrap();
    let id = cluster.ids[follower];
    let moved = Member { name: "renamed".to_owned(), address: "elsewhere".to_owned() };
    change(&cluster, MembershipChange::Update(id, moved.clone())).await;
    cluster.until(|| (cluster.net.address(id) == "elsewhere").then_some(())).await;
    let index = cluster.write("after").await;
    cluster.applied(follower, index).await;
    assert_eq!(cluster.server(follower).status().borrow().members.members[&id], moved);
}

#[tokio::test(start_paused = true)]
async fn every_first_member_may_form_the_cluster() {
    let cluster = Cluster::start(3, |_| {}).await;
    let (members, servers) = (cluster.members(), (0..3).map(|position| cluster.server(position)));
    let formed = futures_util::future::join_all(servers.map(|server| server.bootstrap(members.clone()))).await;
    assert!(formed.iter().all(Result::is_ok), "{formed:?}");
    cluster.leader().await;
    for position in 0..3 {
        cluster.server(position).bootstrap(cluster.members()).await.unwrap();
    }
    let refused = cluster.server(1).bootstrap([(cluster.ids[1], Member::default())].into()).await.unwrap_err();
    assert_eq!(refused, BootstrapError::AlreadyMember);
}

#[tokio::test(start_paused = true)]
async fn a_server_whose_disk_was_replaced_is_noticed_and_can_be_added_again() {
    let mut cluster = Cluster::formed(3, |_| {}).await;
    let load = Load::start(&cluster);
    load.run(ms(500)).await;
    let leader = cluster.leader().await;
    let replaced = (leader + 1) % 3;
    let id = cluster.ids[replaced];
    cluster.kill(replaced).await;
    load.run(ms(100)).await;
    cluster.disks[replaced] = FaultyDisk::default();
    cluster.restart(replaced).await;
    load.run(ms(1000)).await;
    assert!(cluster.server(leader).followers()[&id].has_lost_log);
    change(&cluster, MembershipChange::Remove(id)).await;
    change(&cluster, add(&cluster, replaced)).await;
    change(&cluster, MembershipChange::Promote(id)).await;
    assert!(!cluster.server(leader).followers()[&id].has_lost_log);
    load.end(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn an_old_copy_of_a_server_at_a_new_address_does_the_leader_no_harm() {
    let mut cluster = Cluster::formed(3, |_| {}).await;
    let load = Load::start(&cluster);
    let leader = cluster.leader().await;
    let moved = (leader + 1) % 3;
    let id = cluster.ids[moved];
    let copy = cluster.disks[moved].copy();
    load.run(ms(500)).await;
    cluster.kill(moved).await;
    cluster.disks[moved] = copy;
    change(&cluster, MembershipChange::Update(id, Member { address: "elsewhere".into(), ..member(id) })).await;
    cluster.restart(moved).await;
    load.run(ms(1000)).await;
    assert_eq!(cluster.leader().await, leader);
    load.end(&cluster).await;
}

fn settings(cluster: &Cluster, position: usize) -> Config {
    config(cluster.ids[position])
}

/// What `position` has applied must survive, wherever a crash interrupts the recovery.
#[tokio::test(start_paused = true)]
async fn a_cluster_continues_from_one_disk() {
    let mut cluster = Cluster::formed(3, |_| {}).await;
    for number in 0..50 {
        cluster.write(&format!("{number}")).await;
    }
    let leader = cluster.leader().await;
    cluster.server(leader).snapshot_now().await.unwrap();
    let index = cluster.write("last").await;
    cluster.applied((leader + 1) % 3, index).await;
    let left = (leader + 1) % 3;
    let host = cluster.host(left);
    let busy = recovery::plan(&settings(&cluster, left), &host).unwrap_err();
    assert!(busy.to_string().contains("in use by another process"), "{busy}");
    let expected = cluster.ledger(left);
    for position in 0..3 {
        cluster.kill(position).await;
    }

    let disk = cluster.disks[left].clone();
    let before: Vec<_> = disk.paths("").into_iter().map(|path| (disk.bytes(&path), path)).collect();
    let plan = recovery::plan(&settings(&cluster, left), &host).unwrap();
    let after: Vec<_> = disk.paths("").into_iter().map(|path| (disk.bytes(&path), path)).collect();
    assert_eq!(before, after, "a plan changes nothing");
    assert_eq!((plan.last.index, plan.dropped.len()), (index, 2));
    let text = plan.to_string();
    assert!(text.contains("becomes the only member") && text.contains(&cluster.ids[leader].to_string()), "{text}");
    let stranger = recovery::plan(&Config { id: NodeId::from_u128(9), ..settings(&cluster, left) }, &host).unwrap_err();
    assert!(matches!(stranger, recovery::RecoveryError::Stranger(_)));
    let nothing =
        recovery::plan(&Config { directory: "/other".into(), ..settings(&cluster, left) }, &host).unwrap_err();
    assert!(matches!(nothing, recovery::RecoveryError::Empty(_)), "{nothing}");

    let mut interrupted = 0;
    for changes in 0.. {
        let copy = disk.copy();
        copy.set_seed(changes);
        copy.cut_power_after(changes);
        let host = Host { disk: std::sync::Arc::new(copy.clone()), ..host.clone() };
        let done = recovery::apply(&plan, &settings(&cluster, left), &host).is_ok();
        copy.crash();
        if !done {
            interrupted += 1;
            let plan = recovery::plan(&settings(&cluster, left), &host).unwrap();
            recovery::apply(&plan, &settings(&cluster, left), &host).unwrap();
        }
        cluster.disks[left] = copy;
        cluster.restart(left).await;
        assert_eq!(cluster.leader().await, left);
        assert_eq!(cluster.ledger(left), expected);
        if done {
            break;
        }
        cluster.stop(left).await;
    }
    assert!(interrupted > 3);
    let outdated = recovery::apply(&plan, &settings(&cluster, left), &host);
    assert!(outdated.is_ok(), "the original disk has not changed");
    let outdated = recovery::apply(&plan, &settings(&cluster, left), &host).unwrap_err();
    assert!(matches!(outdated, recovery::RecoveryError::Changed));

    for position in cluster.others(left) {
        cluster.disks[position] = FaultyDisk::default();
        assert_eq!(cluster.disks[position].list(Path::new("/data")).unwrap(), Vec::<String>::new());
        cluster.restart(position).await;
        change(&cluster, add(&cluster, position)).await;
        change(&cluster, MembershipChange::Promote(cluster.ids[position])).await;
    }
    let index = cluster.write("together").await;
    for position in 0..3 {
        cluster.applied(position, index).await;
        assert_eq!(cluster.ledger(position), cluster.ledger(left));
    }
}

/// Five servers, all stopped. The last of the three that are left has an acknowledged write that the other two lack.
/// Returns them with the ledger of that server.
async fn three_of_five_left() -> (Cluster, [usize; 3], Vec<bytes::Bytes>) {
    let mut cluster = Cluster::formed(5, |_| {}).await;
    let leader = cluster.leader().await;
    let index = cluster.write("everywhere").await;
    let left: [usize; 3] = cluster.others(leader).take(3).collect::<Vec<_>>().try_into().unwrap();
    for position in &left[..2] {
        cluster.applied(*position, index).await;
        cluster.stop(*position).await;
    }
    for number in 0..5 {
        let index = cluster.write(&format!("late {number}")).await;
        cluster.applied(left[2], index).await;
    }
    let expected = cluster.ledger(left[2]).into_values().collect();
    for position in 0..5 {
        cluster.stop(position).await;
    }
    (cluster, left, expected)
}

fn reconfigure(cluster: &Cluster, position: usize, listed: &[usize]) -> Result<(), recovery::RecoveryError> {
    let peer = || recovery::Peer { address: String::new(), is_voter: true };
    let peers = listed.iter().map(|position| (cluster.ids[*position], peer())).collect();
    let earlier_recoveries = |count| {
        assert_eq!(count, 0);
        Ok(())
    };
    recovery::reconfigure(&peers, &settings(cluster, position), &cluster.host(position), earlier_recoveries)
}

#[tokio::test(start_paused = true)]
async fn several_servers_continue_with_the_longest_log_wherever_a_crash_interrupts_them() {
    for changes in 0.. {
        let (mut cluster, left, mut expected) = three_of_five_left().await;
        // A first attempt with a wrong list must not make this log look longer.
        reconfigure(&cluster, left[0], &left[..2]).unwrap();
        let disk = cluster.disks[left[0]].clone();
        disk.set_seed(changes);
        disk.cut_power_after(changes);
        let done = reconfigure(&cluster, left[0], &left).is_ok();
        disk.crash();
        for position in left {
            reconfigure(&cluster, position, &left).unwrap();
            cluster.restart(position).await;
            tokio::time::sleep(ms(4_000)).await;
        }
        assert_eq!(cluster.leader().await, left[2]);
        let index = cluster.write("together").await;
        expected.push("together".into());
        for position in left {
            cluster.applied(position, index).await;
            assert_eq!(cluster.ledger(position).into_values().collect::<Vec<_>>(), expected);
        }
        if done {
            assert!(changes > 3);
            break;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_misses_the_first_election_does_not_mix_its_history_with_the_new_one() {
    let (mut cluster, left, expected) = three_of_five_left().await;
    for position in left {
        reconfigure(&cluster, position, &left).unwrap();
    }
    cluster.restart(left[0]).await;
    cluster.restart(left[1]).await;
    for number in 0..10 {
        cluster.write(&format!("new {number}")).await;
    }
    cluster.restart(left[2]).await;
    tokio::time::sleep(ms(5_000)).await;
    cluster.write("still a majority").await;
    assert_eq!(cluster.ledger(left[2]).into_values().collect::<Vec<_>>(), expected);
    assert_eq!(cluster.server(left[2]).status().borrow().fatal, None);
    assert_eq!(cluster.server(left[2]).live_leader().0, None, "it must not pass for a follower");
}
