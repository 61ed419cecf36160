//! What the rules find, and what they must not.

use std::time::Duration;

use quorate_doctor::*;

use crate::cluster::*;

const NOTHING: [&str; 0] = [];

#[test]
fn a_sound_cluster_has_no_findings() {
    assert_eq!(found_after(|_| {}), NOTHING);
}

#[test]
fn a_dead_server_has_no_blocked_ports() {
    assert_eq!(found_after(|it| kill(it, 1)), ["no-failure-tolerance s1", "server-unreachable s1"]);
}

#[test]
fn no_gap_is_passed_over_in_silence() {
    let reason = || "why".to_owned();
    let gaps = [Gap::NoAnswer(reason()), Gap::NotInPool, Gap::Consul, Gap::Failed(reason()), Gap::TooManyServers];
    for gap in gaps {
        assert_eq!(found_after(|it| it.nodes[1].examined = Err(gap.clone())), ["not-examined s1"], "{gap:?}");
        let found = found_after(|it| {
            kill(it, 1);
            it.nodes[1].examined = Err(gap.clone());
        });
        assert!(found.iter().any(|it| it == "not-examined s1" || it == "server-unreachable s1"), "{gap:?}: {found:?}");
    }
    assert_eq!(found_after(|it| server(it, 0).space = None), ["not-examined s0"]);
    assert_eq!(found_after(|it| examined(it, 0).report.exposure.tokenless = Tokenless::Unknown), ["not-examined s0"]);
    assert_eq!(found_after(|it| drop(examined(it, 0).paths.pop())), ["not-examined s0 c"]);
}

#[test]
fn the_leaders_verdict_counts_only_for_a_server_that_was_not_examined() {
    assert_eq!(found_after(|it| it.nodes[1].is_healthy = Some(false)), NOTHING);
    let found = found_after(|it| {
        it.nodes[1].is_healthy = Some(false);
        it.nodes[1].examined = Err(Gap::Failed("why".to_owned()));
    });
    assert_eq!(found, ["no-failure-tolerance s1", "server-unhealthy s1", "not-examined s1"]);
}

#[test]
fn lost_datagrams_are_blamed_on_the_direction_in_which_nothing_arrives() {
    let found = |there, back| {
        found_after(|it| {
            path(it, 0, 1).gossip_udp = there;
            path(it, 1, 0).gossip_udp = back;
        })
    };
    assert_eq!(found(UdpProbe::OnlyHeard, UdpProbe::Silent), ["port-blocked s0 s1"]);
    assert_eq!(found(UdpProbe::Silent, UdpProbe::OnlyHeard), ["port-blocked s1 s0"]);
    assert_eq!(found(UdpProbe::Silent, UdpProbe::Silent), ["port-blocked s1 s0", "port-blocked s0 s1"]);
    assert_eq!(found(UdpProbe::Silent, UdpProbe::Answered), NOTHING);
}

#[test]
fn a_blocked_port_counts_only_if_both_looks_find_it() {
    let mut evidence = sound();
    path(&mut evidence, 0, 1).gossip_tcp = silence();
    path(&mut evidence, 2, 1).gossip_tcp = silence();
    let blocked = diagnose(&evidence);
    assert_eq!(blocked[0].message, "s0 and s2 can't reach s1 at 10.0.0.1 on TCP port 8301 (gossip): no answer.");
    assert!(needs_second_look(&blocked));
    assert_eq!(confirm(&blocked, blocked.clone()), blocked);
    kill(&mut evidence, 1);
    let dead = diagnose(&evidence);
    assert_eq!(confirm(&dead, blocked.clone()), []);
    assert_eq!(confirm(&blocked, dead.clone()), dead);
}

#[test]
fn a_slow_round_trip_is_no_clock_offset() {
    let found = |clock_ms, round_trip_ms| {
        found_after(|it| examined(it, 1).clock = ClockOffset::measured(clock_ms, 10_000, round_trip_ms))
    };
    assert_eq!(found(11_900, 1_900), NOTHING);
    assert_eq!(found(10_000, 1_900), NOTHING);
    assert_eq!(found(11_900, 10), ["clock-offset s1"]);
    assert_eq!(found(8_900, 1_900), ["clock-offset s1"]);
    assert_eq!(found(u64::MAX, u64::MAX), NOTHING);
}

#[test]
fn an_agent_whose_own_clock_is_wrong_does_not_blame_the_servers() {
    let ahead = ClockOffset { min_ms: 5_000, max_ms: 5_002 };
    assert_eq!(found_after(|it| (0..CLIENT).for_each(|server| examined(it, server).clock = ahead)), ["clock-offset c"]);
}

#[test]
fn free_space_is_judged_by_the_size_of_the_disk() {
    for (free_mib, total_mib, is_low) in
        [(255, 1_000, true), (256, 1_000, false), (900, 10_000, true), (4_096, 1_000_000, false)]
    {
        let space = DiskSpace { free_bytes: free_mib << 20, total_bytes: total_mib << 20, free_inodes: None };
        assert_eq!(found_after(|it| server(it, 0).space = Some(space)) == ["disk-low s0"], is_low, "{space:?}");
    }
}

#[test]
fn the_newest_record_of_a_backup_counts() {
    let found = |hours: [Option<u64>; 3]| {
        found_after(|it| (0..CLIENT).for_each(|at| server(it, at).backup_age = hours[at].map(Duration::from_hours)))
    };
    assert_eq!(found([None, Some(100), Some(25)]), NOTHING);
    assert_eq!(found([None, Some(100), Some(27)]), ["backup-old"]);
    assert_eq!(found([None; 3]), ["no-backup"]);
}

#[test]
fn only_different_releases_on_servers_are_a_warning() {
    assert_eq!(found_after(|it| it.nodes[0].build = Some(build("0.1.2", ""))), ["mixed-releases s0 s1 s2"]);
    assert_eq!(found_after(|it| it.nodes[0].build = Some(build("0.1.3", "000"))), ["mixed-builds s0 s1 s2"]);
    assert_eq!(found_after(|it| _ = it.client_builds.insert(build("0.1.2", ""), 7)), ["mixed-builds"]);
}

#[test]
fn text_from_other_nodes_is_bounded_and_stays_out_of_commands() {
    let mut evidence = sound();
    kill(&mut evidence, 1);
    evidence.nodes[1].role = Role::Unlisted;
    evidence.nodes[1].name = "a; reboot".to_owned() + &"é".repeat(10_000);
    let findings = diagnose(&evidence);
    assert!(findings.iter().all(|finding| finding.message.chars().count() <= 2_001));
    assert!(findings[1].remedy.contains("`quorate force-leave NAME`"), "{}", findings[1].remedy);
}

#[test]
fn a_refused_handshake_is_no_blocked_port_and_keeps_its_advice() {
    let why = format!("{} move its data directory aside", "x".repeat(300));
    let mut evidence = sound();
    path(&mut evidence, CLIENT, 1).server_port = Some(Err(PortError::Refused(why.clone())));
    let findings = diagnose(&evidence);
    assert_eq!(outline(&findings), ["handshake-refused c s1"]);
    assert!(findings[0].message.contains(&why) && !findings[0].remedy.contains("firewall"));
}

#[test]
fn a_stranger_is_reported_once_with_all_who_met_it() {
    for (conflict, expected) in [
        (Conflict::DifferentCluster, "different-cluster s0 s2"),
        (Conflict::SameId("a:1".into()), "duplicate-server s0 s2"),
    ] {
        let stranger = Stranger { name: "x".into(), address: "b:1".into(), conflict };
        assert_eq!(
            found_after(|it| [0, 2].into_iter().for_each(|at| server(it, at).strangers.push(stranger.clone()))),
            [expected]
        );
    }
}

#[test]
fn standbys_count_for_bootstrap_expect_and_read_replicas_do_not() {
    let found = |expected, is_read_replica| {
        found_after(|it| {
            let fourth = Node { role: Role::NonVoter, is_read_replica, ..it.nodes[CLIENT].clone() };
            it.nodes[CLIENT] = fourth;
            it.nodes[0].expected_servers = expected;
        })
    };
    assert_eq!(found(4, false), NOTHING);
    assert_eq!(found(3, true), NOTHING);
    assert_eq!(found(4, true), ["servers-missing s0 s1 s2"]);
}

#[test]
fn a_link_between_voters_counts_for_the_failure_tolerance() {
    let found = found_after(|it| path(it, 1, 2).server_port = Some(silence()));
    assert_eq!(found, ["no-failure-tolerance s0", "port-blocked s1 s2"]);
    assert_eq!(found_after(|it| path(it, 1, 2).gossip_tcp = silence()), ["port-blocked s1 s2"]);
    assert_eq!(found_after(|it| path(it, CLIENT, 2).server_port = Some(silence())), ["port-blocked c s2"]);
}

#[test]
fn a_zone_is_reported_if_the_others_have_no_majority() {
    let found =
        |zones: [&str; 3]| found_after(|it| (0..CLIENT).for_each(|at| it.nodes[at].zone = Some(zones[at].into())));
    assert_eq!(found(["a", "b", "c"]), NOTHING);
    assert_eq!(found(["a", "b", "a"]), ["no-zone-tolerance s0 s2"]);
}

#[test]
fn a_server_without_a_vote_is_named() {
    let found = |seconds| found_after(|it| server(it, 1).condition = Condition::NoVote(Duration::from_secs(seconds)));
    assert_eq!(found(10), ["vote-pending s1"]);
    assert_eq!(found(61), ["no-vote s1"]);
}

#[test]
fn inodes_count_as_space() {
    let found = |free_inodes| {
        found_after(|it| {
            server(it, 0).space = Some(DiskSpace { free_bytes: 9 << 30, total_bytes: 9 << 30, free_inodes })
        })
    };
    assert_eq!(found(Some(0)), ["disk-full s0"]);
    assert_eq!(found(Some(999)), ["disk-low s0"]);
    assert_eq!(found(Some(1_000)), NOTHING);
}

fn open_client(evidence: &mut Evidence, tokenless: Tokenless, accepts_remote_writes: bool) {
    let api_address = Some("0.0.0.0:8500".to_owned());
    examined(evidence, CLIENT).report.exposure =
        Exposure { api_address, accepts_remote_writes, tokenless, ..Exposure::default() };
}

#[test]
fn a_server_that_allows_opens_every_api() {
    for (tokenless, expected) in
        [(Tokenless::AclsOff, "acls-off c"), (Tokenless::AllowedByDefault, "acls-allow-by-default c")]
    {
        let worst = worst_after(|it| {
            open_client(it, Tokenless::Denied, true);
            examined(it, 1).report.exposure.tokenless = tokenless;
        });
        assert!(worst.message.ends_with(" s1."), "{worst:?}");
        assert_eq!(outline(&[worst]), [expected]);
    }
}

#[test]
fn all_permissions_without_a_token_are_reported_except_for_discovery() {
    for (permission, accepts_writes, expected) in [
        ("service:read", true, &[][..]),
        ("service:write", false, &[]),
        ("service:write", true, &["writes-without-token c"]),
        ("key:write", false, &["reads-without-token c"]),
        ("future:read", true, &["reads-without-token c"]),
        ("acl:write", false, &["anyone-can-read-secrets c"]),
        ("keyring:read", true, &["anyone-can-read-secrets c"]),
    ] {
        let tokenless = Tokenless::Granted { anonymous: Vec::new(), default: vec![permission.to_owned()] };
        assert_eq!(found_after(|it| open_client(it, tokenless, accepts_writes)), expected, "{permission}");
    }
}

#[test]
fn remote_exec_counts_wherever_it_is_allowed() {
    let found = found_after(|it| {
        open_client(it, Tokenless::AclsOff, true);
        examined(it, 1).report.exposure.has_remote_exec = true;
    });
    assert_eq!(found, ["anyone-can-run-commands c", "acls-off c"]);
}

#[test]
fn a_failing_sync_is_reported_unless_it_is_a_symptom() {
    let found = |leadership| {
        found_after(|it| {
            examined(it, CLIENT).report.sync_problem = Some(SyncProblem::Denied);
            it.leadership = leadership;
        })
    };
    assert_eq!(found(Leadership::Led), ["sync-failing c"]);
    assert_eq!(found(Leadership::NoLeader), ["no-leader"]);
}
