//! How long clients wait for a new leader, and that nothing is lost or stale meanwhile. The clock is simulated, and a
//! message takes a millisecond.

use std::time::Duration;

use crate::support::load::Load;
use crate::support::*;
use quorate_consensus::*;
use tokio::time::Instant;

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// A cluster under load, and its leader.
async fn busy(count: usize) -> (Cluster, Load, usize) {
    let cluster = Cluster::formed(count, |_| {}).await;
    cluster.net.set_latency(ms(1));
    let load = Load::start(&cluster);
    load.run(ms(300)).await;
    let leader = cluster.leader().await;
    load.run(ms(50)).await;
    (cluster, load, leader)
}

#[tokio::test(start_paused = true)]
async fn a_death_that_everybody_notices_costs_a_third_of_a_second() {
    for servers in [3, 5] {
        let (mut cluster, load, _) = busy(servers).await;
        for _ in 0..3 {
            let leader = cluster.leader().await;
            cluster.kill(leader).await;
            cluster.notify(cluster.others(leader), leader);
            let gap = load.run(ms(600)).await;
            assert!(gap < ms(360), "{gap:?}");
            cluster.restart(leader).await;
            load.run(ms(200)).await;
        }
        load.end(&cluster).await;
    }
}

#[tokio::test(start_paused = true)]
async fn slow_round_trips_cause_no_election() {
    let cluster = Cluster::formed(3, |_| {}).await;
    let terms = || Vec::from_iter(cluster.net.servers().iter().map(|(_, server)| server.status().borrow().term));
    let before = terms();
    for one_way in [100, 200] {
        cluster.net.set_latency(ms(one_way));
        tokio::time::sleep(ms(5_000)).await;
        assert_eq!(terms(), before, "at {one_way} ms each way");
    }
}

#[tokio::test(start_paused = true)]
async fn one_follower_that_notices_is_enough() {
    for servers in [3, 5] {
        for noticing in [0, servers - 2] {
            let (mut cluster, load, leader) = busy(servers).await;
            cluster.kill(leader).await;
            cluster.notify(cluster.others(leader).nth(noticing), leader);
            let gap = load.run(ms(600)).await;
            assert!(gap < ms(400), "{gap:?}");
            load.end(&cluster).await;
        }
    }
}

/// The follower whose log is shorter can't win, even if it alone notices.
#[tokio::test(start_paused = true)]
async fn a_follower_with_a_longer_log_takes_over_although_it_noticed_nothing() {
    let (mut cluster, load, leader) = busy(3).await;
    let behind = (leader + 1) % 3;
    // It gets no more entries, and the leader goes before it is missed.
    cluster.net.deafen(cluster.ids[behind], &cluster.ids);
    load.run(ms(100)).await;
    cluster.kill(leader).await;
    cluster.net.heal();
    cluster.notify([behind], leader);
    let gap = load.run(ms(600)).await;
    assert!(gap < ms(400), "{gap:?}");
    assert_eq!(cluster.leader().await, (leader + 2) % 3);
    load.end(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_falls_silent_is_missed_within_a_second() {
    let (mut cluster, load, _) = busy(3).await;
    for _ in 0..3 {
        let leader = cluster.leader().await;
        cluster.kill(leader).await;
        let gap = load.run(ms(1100)).await;
        assert!((ms(700)..ms(900)).contains(&gap), "{gap:?}");
        cluster.restart(leader).await;
        load.run(ms(200)).await;
    }
    load.end(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_false_notice_changes_nothing() {
    let (cluster, load, leader) = busy(3).await;
    let term = cluster.server(leader).status().borrow().term;
    for _ in 0..10 {
        cluster.notify(cluster.others(leader), leader);
        let gap = load.run(ms(137)).await;
        assert!(gap < ms(20), "{gap:?}");
    }
    assert_eq!(cluster.server(leader).status().borrow().term, term);
    assert_eq!(cluster.leader().await, leader);
    load.end(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_cut_off_in_either_direction_is_replaced() {
    type Cut = fn(&Net, NodeId, &[NodeId]);
    let cuts: [(&str, Cut, u64); 3] =
        [("both", Net::isolate, 950), ("outgoing", Net::silence, 950), ("incoming", Net::deafen, 1200)];
    for (name, cut, bound) in cuts {
        let (cluster, load, _) = busy(3).await;
        for _ in 0..2 {
            let leader = cluster.leader().await;
            cut(&cluster.net, cluster.ids[leader], &cluster.ids);
            let gap = load.run(ms(1300)).await;
            assert!(gap < ms(bound), "{name}: {gap:?}");
            assert_ne!(cluster.leader().await, leader);
            cluster.net.heal();
            let gap = load.run(ms(500)).await;
            assert!(gap < ms(100), "its return disturbs nobody: {name}: {gap:?}");
        }
        load.end(&cluster).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_frozen_leader_is_replaced_and_answers_nothing_stale_afterwards() {
    for frozen_ms in [250, 700, 1500] {
        let (cluster, load, leader) = busy(3).await;
        cluster.processes[leader].freeze();
        let while_frozen = load.run(ms(frozen_ms)).await;
        cluster.processes[leader].thaw();
        let gap = load.run(ms(1000)).await.max(while_frozen);
        assert!(gap < ms(900), "{gap:?}");
        load.end(&cluster).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_without_a_majority_steps_down_and_leads_again_when_it_returns() {
    let (mut cluster, load, leader) = busy(3).await;
    for position in cluster.others(leader) {
        cluster.kill(position).await;
    }
    load.run(ms(1000)).await;
    let status = cluster.server(leader).status().borrow().clone();
    assert_eq!((status.role, status.leader), (Role::Follower, None));
    cluster.restart((leader + 1) % 3).await;
    let returned = Instant::now();
    cluster.leader().await;
    assert!(returned.elapsed() < ms(1300), "{:?}", returned.elapsed());
    load.end(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_planned_change_of_leader_costs_milliseconds() {
    let (cluster, load, _) = busy(5).await;
    for _ in 0..5 {
        let old = cluster.leader().await;
        let new = cluster.server(old).transfer_leader(None).await.unwrap();
        assert_ne!(new, cluster.ids[old]);
        let gap = load.run(ms(100)).await;
        assert!(gap < ms(60), "{gap:?}");
    }
    load.end(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_transfer_that_fails_stops_writes_for_a_moment_only() {
    let (cluster, load, leader) = busy(3).await;
    let to = (leader + 1) % 3;
    let term = cluster.server(leader).status().borrow().term;
    // It acknowledges everything until then, so it looks ready.
    cluster.processes[to].freeze();
    let failed = cluster.server(leader).transfer_leader(Some(cluster.ids[to])).await.unwrap_err();
    assert!(matches!(failed, ChangeError::Timeout { .. }), "{failed}");
    let gap = load.run(ms(100)).await;
    assert!(gap < ms(200), "{gap:?}");
    assert_eq!(cluster.leader().await, leader, "and it answers reads again");
    assert!(cluster.server(leader).status().borrow().term > term);
    // What the successor still does about it is outdated.
    cluster.processes[to].thaw();
    let gap = load.run(ms(1000)).await;
    assert!(gap < ms(50), "{gap:?}");
    assert_eq!(cluster.leader().await, leader);
    load.end(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn leadership_is_not_handed_to_a_server_that_is_not_ready() {
    let (mut cluster, load, leader) = busy(3).await;
    let (dead, living) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.kill(dead).await;
    load.run(ms(400)).await;
    let refused = cluster.server(leader).transfer_leader(Some(cluster.ids[dead])).await.unwrap_err();
    assert!(refused.to_string().contains("it does not answer"), "{refused}");
    let refused = cluster.server(leader).transfer_leader(Some(cluster.ids[leader])).await.unwrap_err();
    assert!(refused.to_string().contains("not one of the other voters"), "{refused}");
    assert_eq!(cluster.server(leader).transfer_leader(None).await, Ok(cluster.ids[living]));
    let gap = load.run(ms(500)).await;
    assert!(gap < ms(60), "{gap:?}");
    load.end(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_lost_power_is_back_within_a_second() {
    let (mut cluster, load, _) = busy(3).await;
    for position in 0..3 {
        cluster.kill(position).await;
    }
    for (position, after_ms) in [(2, 50), (0, 30), (1, 500)] {
        load.run(ms(after_ms)).await;
        cluster.restart(position).await;
    }
    let started = Instant::now();
    cluster.leader().await;
    assert!(started.elapsed() < ms(500), "{:?}", started.elapsed());
    load.end(&cluster).await;
}

/// A follower that asks the leader where to read is never behind any other reader.
#[tokio::test(start_paused = true)]
async fn a_follower_reads_what_was_acknowledged_before() {
    let (cluster, load, leader) = busy(3).await;
    let follower = cluster.server((leader + 1) % 3);
    for number in 0..100 {
        let index = cluster.write(&format!("read {number}")).await;
        let deadline = Instant::now() + ms(20);
        let position = match number % 2 {
            0 => cluster.server(leader).lease_read_index().unwrap(),
            _ => cluster.server(leader).confirmed_read_index().await.unwrap(),
        };
        assert!(position >= index);
        follower.applied(position, deadline).await.unwrap();
        assert!(cluster.ledger((leader + 1) % 3).contains_key(&index));
    }
    assert!(matches!(follower.lease_read_index(), Err(ReadError::NotLeader { .. })));
    assert!(matches!(follower.confirmed_read_index().await, Err(ReadError::NotLeader { .. })));
    let late = follower.applied(u64::MAX - 1, Instant::now() + ms(20)).await.unwrap_err();
    assert!(matches!(late, ReadError::Behind { .. }), "{late}");
    load.end(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_chosen_successor_that_stalls_takes_over_when_it_is_back() {
    // At first it still looks ready, and misses the request. Later it is known to be silent.
    for silent_ms in [0, 400] {
        let (cluster, load, leader) = busy(3).await;
        let to = (leader + 1) % 3;
        cluster.processes[to].freeze();
        load.run(ms(silent_ms)).await;
        let thaw = async {
            tokio::time::sleep(ms(1000)).await;
            cluster.processes[to].thaw();
        };
        let (outcome, ()) = tokio::join!(cluster.server(leader).transfer_leader(Some(cluster.ids[to])), thaw);
        assert_eq!(outcome, Ok(cluster.ids[to]), "{silent_ms}");
        load.end(&cluster).await;
    }
}
