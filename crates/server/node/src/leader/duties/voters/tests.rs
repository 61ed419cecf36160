//! Examples, and properties of random clusters.

use quorate_base::SplitMix64;

use super::*;

/// A word for each server: its zone, or `r` for a read replica, or `n` for neither. Voters have a capital letter, and
/// the first leads. `!` marks a failed server, `~` a slow one, and `?` an unsettled one.
fn cluster(text: &str) -> Vec<Peer> {
    let peer = |(number, word): (usize, &str)| Peer {
        id: NodeId::from_u128(number as u128),
        placement: match &*word[..1].to_lowercase() {
            "r" => Placement::ReadReplica,
            "n" => Placement::Voter,
            zone => Placement::Zone(zone.to_owned()),
        },
        condition: match &word[1..] {
            "!" => Condition::Failed,
            "~" => Condition::Slow,
            "?" => Condition::Unsettled,
            _ => Condition::Stable,
        },
        votes: word.starts_with(char::is_uppercase),
        leads: number == 0,
    };
    text.split(' ').enumerate().map(peer).collect()
}

fn count(peers: &[Peer], counts: impl Fn(&Peer) -> bool) -> usize {
    peers.iter().filter(|peer| counts(peer)).count()
}

fn voters(peers: &[Peer]) -> usize {
    count(peers, |peer| peer.votes)
}

/// How many stable voters may fail; `None` if they are no majority.
fn tolerance(peers: &[Peer]) -> Option<usize> {
    count(peers, |peer| peer.votes && peer.is_stable()).checked_sub(voters(peers) / 2 + 1)
}

/// Takes steps until there are no more, and checks each. Returns them as text.
fn settle(peers: &mut [Peer], min_quorum: u64) -> String {
    let mut steps = Vec::new();
    while let Some(step) = next_step(peers, min_quorum) {
        let (Step::Promote(id) | Step::Demote(id) | Step::HandOver(id)) = step;
        let at = id.as_u128() as usize;
        let before = peers.to_vec();
        let peer = &before[at];
        let (sign, is_safe) = match step {
            Step::Promote(_) => {
                peers[at].votes = true;
                ('+', !peer.votes && peer.is_stable() && !peer.is_replica())
            }
            Step::Demote(_) => {
                peers[at].votes = false;
                let are_enough = voters(peers) >= (min_quorum as usize).max(3);
                let are_stable = peers.iter().all(|it| !it.votes || it.is_stable());
                (
                    '-',
                    peer.votes
                        && !peer.leads
                        && (peer.condition == Condition::Failed || are_stable && (are_enough || peer.has_failed())),
                )
            }
            Step::HandOver(_) => {
                peers.iter_mut().for_each(|peer| peer.leads = peer.id == id);
                ('>', peer.votes && peer.is_stable() && !peer.is_replica())
            }
        };
        assert!(is_safe && tolerance(peers) >= tolerance(&before).min(Some(1)), "{step:?} in {before:?}");
        steps.push(format!("{sign}{at}"));
        assert!(steps.len() <= 2 * peers.len(), "it never ends: {steps:?} to {peers:?}");
    }
    steps.join(" ")
}

#[test]
fn examples() {
    for (what, servers, steps) in [
        ("one voter per zone", "A B C a b c r", ""),
        ("zones are turned on", "A A B B C C", "-1 -2 -4"),
        ("all voters in one zone", "A A A b c", "+3 +4 -1 -2"),
        ("a short outage", "A B C? a b c", ""),
        ("a voter fails", "A B C! a b c", "-2 +5"),
        ("a voter is slow", "A B~ C b", "-1 +3"),
        ("a slow one makes the quorum", "A B~ C! b c", "-2 +3 -1 +4"),
        ("two of five fail", "A B C D! E! d e", "-3 +5 -4 +6"),
        ("nobody can take over", "A B C! c? r", ""),
        ("a zone is lost", "A B C! a b c!", "-2 +3"),
        ("one of five zones is lost", "A B C D E! a", "-4 +5"),
        ("it is back, but not stable", "A B C D e? A", ""),
        ("it is stable", "A B C D e A", "+4 -5"),
        ("a new zone", "A B C a d?", ""),
        ("one zone", "A a a a", "+1 +2"),
        ("a server without a zone", "A B C a n", "+4"),
        ("no zones", "N N N! n", "+3"),
        ("a voter became a replica", "N N N R", "-3"),
        ("its vote is needed", "N N R", ""),
        ("it is needed during a failure", "N N N N! R", ""),
        ("a standby takes its vote", "A B R a", "+3 -2"),
        ("it leads", "R N N N", ">1 -0"),
        ("all are replicas", "R R R", ""),
    ] {
        assert_eq!(settle(&mut cluster(servers), 0), steps, "{what}");
    }
    assert_eq!(settle(&mut cluster("A A A B C b"), 5), "+5 -1", "extra voters are spread");
}

/// Clusters that have a quorum, each with its `min_quorum`.
fn random_clusters() -> impl Iterator<Item = (Vec<Peer>, u64)> {
    let generate = |seed| {
        let mut random = SplitMix64::new(seed);
        let size = random.below(10);
        let kinds = 2 + random.below(6);
        let min_quorum = random.below(7);
        let word = |number| {
            let letter = char::from(b"abrcnde"[random.below(kinds) as usize]);
            let votes = number == 0 || random.below(2) == 0;
            let mark = if number == 0 { "" } else { ["", "", "", "", "!", "?", "~"][random.below(7) as usize] };
            format!("{}{mark}", if votes { letter.to_ascii_uppercase() } else { letter })
        };
        (cluster(&(0..=size).map(word).collect::<Vec<_>>().join(" ")), min_quorum)
    };
    (0..5_000).map(generate).filter(|(peers, _)| tolerance(peers).is_some())
}

#[test]
fn every_zone_that_can_vote_does_and_enough_voters_remain() {
    for (before, min_quorum) in random_clusters() {
        let mut peers = before.clone();
        settle(&mut peers, min_quorum);
        assert!(voters(&peers) >= voters(&before).min((min_quorum as usize).max(3)), "{before:?}");
        for peer in peers.iter().filter(|peer| peer.is_stable() && !peer.is_replica() && !peer.votes) {
            assert!(peer.placement.zone().is_some(), "{before:?}");
            assert!(peers.iter().any(|it| it.votes && it.placement == peer.placement), "{before:?}");
            assert_eq!(
                count(&peers, |it| it.votes && it.condition == Condition::Failed),
                0,
                "a standby is left: {before:?}"
            );
        }
    }
}

#[test]
fn after_all_have_recovered_there_are_no_more_voters_than_needed() {
    for (mut peers, min_quorum) in random_clusters() {
        settle(&mut peers, min_quorum);
        peers.iter_mut().for_each(|peer| peer.condition = Condition::Stable);
        settle(&mut peers, min_quorum);
        let zones = BTreeSet::from_iter(peers.iter().filter_map(|peer| peer.placement.zone())).len();
        let wanted = (zones + count(&peers, |it| it.placement == Placement::Voter)).max(3).max(min_quorum as usize);
        let regular = count(&peers, |it| !it.is_replica());
        assert_eq!(count(&peers, |it| it.votes && !it.is_replica()), wanted.min(regular), "{peers:?}");
        assert!(voters(&peers) <= wanted, "{peers:?}");
    }
}

#[test]
fn six_servers_in_three_zones_survive_any_four_failures_in_a_row() {
    for order in 0..6_usize.pow(4) {
        let mut peers = cluster("A B C a b c");
        peers[0].leads = false;
        for turn in 0..4 {
            peers[order / 6_usize.pow(turn) % 6].condition = Condition::Failed;
            assert!(tolerance(&peers).is_some(), "{peers:?}");
            settle(&mut peers, 0);
        }
    }
}
