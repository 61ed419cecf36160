//! Fixed seeds, the same run twice, and every way of breaking a cluster with the property that notices it.

use std::process::{Command, Output};

use quorate_sim::topology::Topology;

fn simulate(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_quorate-sim")).args(arguments).output().expect("the simulator starts")
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

/// How many seeds a broken variant may get through. Raft's own assertions often notice a fault first.
const SEEDS: u64 = 60;

/// Those seeds, starting with one that is known to work. That only saves time: a change may shuffle which ones do.
fn seeds_from(first: u64) -> impl Iterator<Item = u64> {
    (first..=SEEDS).chain(1..first)
}

/// Runs seeds that must pass.
fn pass(servers: &str, runs: &str) {
    let output = simulate(&["--seed=1", "--runs", runs, "--servers", servers]);
    assert!(output.status.success(), "{}", text(&output));
}

#[test]
fn one_server_keeps_all_properties() {
    pass("1", "8");
}

#[test]
fn three_servers_keep_all_properties() {
    pass("3", "6");
}

#[test]
fn five_servers_keep_all_properties() {
    pass("5", "3");
}

/// A partition holds a heartbeat up for six seconds, and a token is deleted meanwhile.
#[test]
fn a_late_heartbeat_does_not_revive_a_deleted_token() {
    let output = simulate(&["--seed=975362751", "--servers=1"]);
    assert!(output.status.success(), "{}", text(&output));
}

/// Seeds 3 and 6 have ACLs.
#[test]
fn the_change_feed_keeps_all_properties() {
    let output = simulate(&["--feed", "--seed=3", "--runs=4"]);
    assert!(output.status.success(), "{}", text(&output));
}

/// A new server forwards a query before it has applied anything. The answer must still say that ACLs hide rows.
#[test]
fn a_server_without_a_state_forwards_whole_answers() {
    let output = simulate(&["--feed", "--seed=8139"]);
    assert!(output.status.success(), "{}", text(&output));
}

/// A server starts with entries that nobody was seen to commit, while an earlier leader is still in office.
#[test]
fn a_stale_leader_need_not_have_later_entries() {
    let output = simulate(&["--feed", "--seed=961646835"]);
    assert!(output.status.success(), "{}", text(&output));
}

/// Snapshots have no removals, so this also shows that subscribers get deltas.
#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn patches_without_their_removals_are_noticed() {
    let is_noticed = |seed: u64| {
        let output = text(&simulate(&["--feed", "--sabotage=lost-removals", &format!("--seed={seed}")]));
        output.contains("feed violated") && output.contains("has a wrong copy")
    };
    assert!(seeds_from(1).any(is_noticed), "feed did not notice lost-removals");
}

#[test]
fn failover_keeps_all_properties() {
    let output = simulate(&["--failover", "--seed=1", "--runs=4"]);
    assert!(output.status.success(), "{}", text(&output));
}

/// The source of a replica dies just after a sibling of that source has purged its binary logs.
#[test]
fn a_replica_gets_no_source_that_has_just_purged_what_it_needs() {
    let output = simulate(&["--failover", "--seed=573934236"]);
    assert!(output.status.success(), "{}", text(&output));
}

/// A replica that was down during the failover has the only copy of some transactions, and a lock keeps it from applying
/// them. Rejoining would discard them.
#[test]
fn a_relay_log_with_the_only_copy_keeps_a_replica_from_rejoining() {
    let output = simulate(&["--failover", "--seed=375098898"]);
    assert!(output.status.success(), "{}", text(&output));
}

/// A replica dies while a takeover moves it. Its last answer shows it following the old primary, which is a member again.
#[test]
fn an_answer_from_before_a_recovery_does_not_count_as_rejoining() {
    let output = simulate(&["--failover", "--seed=751713973"]);
    assert!(output.status.success(), "{}", text(&output));
}

/// A failover begins while we reconnect a replica, and is rolled back. That replica must not stay stopped.
#[test]
fn a_reconnecting_replica_is_not_taken_for_a_stopped_one() {
    let output = simulate(&["--failover=slow-reconnects", "--seed=8"]);
    assert!(output.status.success(), "{}", text(&output));
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn each_broken_failover_is_noticed() {
    for (variant, property, first) in [
        ("blind-to-relay-logs", "received", 1),
        ("credulous", "needless", 45),
        ("unfenced", "writers", 2),
        ("toothless", "lease", 12),
        ("impatient", "needless", 11),
        ("deferential", "takeover", 36),
        ("blind-to-purges", "purged", 24),
        ("forgetful", "progress", 5),
        ("lapsing", "acknowledged", 1),
    ] {
        let is_noticed = |seed: u64| {
            let output = simulate(&[&format!("--failover={variant}"), &format!("--seed={seed}")]);
            text(&output).contains(&format!("{property} violated"))
        };
        assert!(seeds_from(first).any(is_noticed), "{property} did not notice {variant}");
    }
}

#[test]
fn a_migration_keeps_all_properties() {
    let output = simulate(&["--migration", "--seed=1", "--runs=4"]);
    assert!(output.status.success(), "{}", text(&output));
}

/// A host returns after the switch, beside Consul's restarted servers, and its first gossip is older than the switch.
#[test]
fn old_gossip_does_not_lead_a_host_to_consul() {
    let output = simulate(&["--migration", "--seed=37"]);
    assert!(output.status.success(), "{}", text(&output));
}

/// They are started right after the finish, while the pool still lists them as failed.
#[test]
fn consuls_old_servers_stay_out_of_a_finished_pool() {
    let output = simulate(&["--migration", "--seed=89"]);
    assert!(output.status.success(), "{}", text(&output));
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn a_migration_without_a_fence_is_noticed() {
    let output = text(&simulate(&["--migration=no-fence", "--seed=4"]));
    assert!(output.contains("acknowledged-writes violated"), "{output}");
}

#[test]
fn three_datacenters_keep_all_properties() {
    let output = simulate(&["--datacenters", "--seed=1", "--runs=6"]);
    assert!(output.status.success(), "{}", text(&output));
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn each_broken_federation_is_noticed() {
    for (variant, property, first) in [
        ("hidden-revocations", "revoked", 7),
        ("torn-copies", "transactions", 1),
        ("kept-policies", "convergence", 3),
        ("hasty-handover", "one-primary", 2),
        ("dependent", "local-progress", 2),
    ] {
        let is_noticed = |seed: u64| {
            let output = simulate(&[&format!("--datacenters={variant}"), &format!("--seed={seed}"), "--servers=1"]);
            text(&output).contains(&format!("{property} violated"))
        };
        assert!(seeds_from(first).any(is_noticed), "{property} did not notice {variant}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let run = || text(&simulate(&["--seed=77", "--servers=3", "--seconds=10"]));
    let first = run();
    assert!(first.contains("trace"), "{first}");
    assert_eq!(first, run());
    assert_ne!(first, text(&simulate(&["--seed=78", "--servers=3", "--seconds=10"])));
}

/// Breaks clusters in one way until the property, checked on its own, notices. Fails if it never does.
fn notices(property: &str, sabotage: &str, servers: &str, first: u64) {
    for seed in seeds_from(first) {
        let seed = format!("--seed={seed}");
        let output = simulate(&[&seed, "--only", property, "--sabotage", sabotage, "--servers", servers]);
        let text = text(&output);
        if !output.status.success() && text.contains(&format!("{property} violated")) {
            let replay = text.lines().find_map(|line| line.strip_prefix("replay: ")).expect("how to replay it");
            assert!(replay.contains(&seed) && replay.contains(sabotage), "{replay}");
            return;
        }
    }
    panic!("{property} did not notice {sabotage} in {SEEDS} runs");
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn two_leaders_of_a_term_are_noticed() {
    notices("one-leader", "generous-voters", "3", 38);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn servers_that_go_back_are_noticed() {
    notices("only-forwards", "lying-disks", "3", 1);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn entries_that_differ_are_noticed() {
    notices("log-matching", "altered-entries", "3", 1);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn a_leader_without_committed_entries_is_noticed() {
    notices("committed-entries", "generous-voters", "3", 29);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn the_vote_of_an_old_disk_is_noticed() {
    notices("committed-entries", "no-witnesses", "3", 2);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn commits_of_older_terms_are_noticed() {
    notices("committed-entries", "old-term-commits", "3", 3);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn elections_without_a_pre_vote_are_noticed() {
    notices("quiet-minority", "no-pre-vote", "3", 7);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn states_that_differ_are_noticed() {
    notices("applied-states", "altered-entries", "3", 1);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn elections_that_take_too_long_are_noticed() {
    notices("progress", "patient-voters", "3", 21);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn votes_that_are_lost_to_a_short_fault_are_noticed() {
    notices("progress", "hasty-autopilot", "3", 7);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn a_format_that_a_server_cannot_read_is_noticed() {
    notices("formats", "hasty-format", "3", 1);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn lost_writes_are_noticed() {
    notices("acknowledged-writes", "lying-disks", "1", 2);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn lock_delays_that_end_early_are_noticed() {
    notices("lock-delays", "hurried-clock", "3", 1);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn shared_locks_are_noticed() {
    notices("lock-holders", "shared-locks", "3", 1);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn sessions_that_end_early_are_noticed() {
    notices("sessions", "short-sessions", "3", 1);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn tokens_that_outlive_their_deletion_are_noticed() {
    notices("tokens", "old-rights", "3", 1);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn indexes_that_go_back_are_noticed() {
    notices("indexes", "lying-disks", "1", 2);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn missed_changes_are_noticed() {
    notices("watches", "forgotten-watchers", "3", 6);
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn stale_reads_are_noticed() {
    notices("linearizability", "long-lease", "3", 1);
}

/// The pairs that still reach each other both ways.
fn connected(topology: Topology, machines: usize) -> Vec<(usize, usize)> {
    let order: Vec<usize> = (0..machines).collect();
    let cuts = topology.cuts(&order);
    let pairs = order.iter().flat_map(|one| order[one + 1..].iter().map(|other| (*one, *other)));
    pairs.filter(|(one, other)| !cuts.contains(&(*one, *other)) && !cuts.contains(&(*other, *one))).collect()
}

#[test]
fn each_topology_leaves_the_connections_that_it_is_named_for() {
    assert_eq!(connected(Topology::Isolated, 3), [(1, 2)]);
    assert_eq!(connected(Topology::Mute, 3), [(1, 2)]);
    assert_eq!(connected(Topology::OneWay, 3), [(0, 2), (1, 2)]);
    assert_eq!(connected(Topology::Bridge, 5), [(0, 1), (0, 2), (0, 3), (0, 4), (1, 2), (3, 4)]);
    assert_eq!(connected(Topology::Leaves, 5), [(0, 1), (0, 2), (0, 3), (0, 4), (3, 4)]);
    assert_eq!(connected(Topology::Leaves, 3), [(0, 1), (0, 2)], "a chain");
    Topology::ALL.iter().for_each(|topology| assert!(topology.cuts(&[0]).is_empty()));
}
