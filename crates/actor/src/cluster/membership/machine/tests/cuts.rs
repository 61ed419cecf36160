//! Cuts that last, or that only some members notice.

use super::*;

impl World {
    /// The node and the repeats of each eviction.
    fn evicted(&self) -> Vec<(usize, u32)> {
        self.register.evicted.iter().map(|eviction| (eviction.node.parse().unwrap(), eviction.repeats)).collect()
    }

    /// Runs until node 0 has been evicted and is back. Returns for how many seconds it was out.
    fn next_block(&mut self) -> u64 {
        let mut run_until = |is_member: bool| {
            let start = self.now;
            while self.members().contains(&0) != is_member {
                self.run(50);
                assert!(self.now - start < Duration::from_secs(70));
            }
            (self.now - start).as_secs()
        };
        run_until(false);
        run_until(true)
    }
}

#[test]
fn of_two_that_cannot_reach_each_other_the_same_one_goes_each_time() {
    for cuts in [&[(0, 1), (1, 0)][..], &[(0, 1)], &[(1, 0)]] {
        let mut world = World::new(3, Outage::Stop);
        world.cuts.extend(cuts);
        world.run(6_500);
        assert_eq!(world.evicted(), []);
        world.run(1_500);
        assert_eq!((world.members(), world.register.evicted[0].reason), (vec![0, 2], Reason::Divided));
        world.run(32_000);
        assert_eq!(world.evicted(), [(1, 0), (1, 1), (1, 2)]);
    }
}

#[test]
fn the_one_that_is_at_odds_with_more_goes() {
    let mut world = World::new(5, Outage::Stop);
    world.cut(&[0], &[3, 4]);
    world.run(8_000);
    assert_eq!(world.evicted(), [(0, 0)]);
}

#[test]
fn of_equals_the_one_that_was_evicted_last_goes() {
    let mut world = World::new(3, Outage::Stop);
    world.nodes[0] = world.start(0);
    world.run(500);
    world.nodes[1].process = Process::Frozen;
    world.run(2_000);
    world.nodes[1].process = Process::Running;
    world.run(6_000);
    // Node 0 has the higher id.
    world.cut(&[0], &[1]);
    world.run(8_000);
    assert_eq!(world.members(), [0, 2]);
}

#[test]
fn one_member_stays_when_none_reaches_another() {
    let mut world = World::new(3, Outage::Stop);
    world.cut(&[0, 1, 2], &[0, 1, 2]);
    world.run(14_000);
    assert_eq!(world.members(), [0]);
}

#[test]
fn blocks_double_up_to_a_limit_and_start_over_after_a_good_minute() {
    let mut world = World::new(3, Outage::Stop);
    world.cut(&[0], &[1, 2]);
    assert_eq!([(); 6].map(|()| world.next_block()), [5, 10, 20, 40, 60, 60]);
    world.cuts.clear();
    world.run(61_000);
    world.cut(&[0], &[1, 2]);
    assert_eq!(world.next_block(), 5);
}

#[test]
fn a_member_without_the_register_stops_when_a_newcomer_has_a_newer_view() {
    let mut world = World::new(1, Outage::GoOn);
    world.cut(&[0], &[REGISTER]);
    world.run(5_000);
    assert_eq!(world.leased(), [0]);
    let newcomer = world.start(1);
    world.nodes.push(newcomer);
    world.run(8_000);
    assert_eq!((world.members(), world.leased()), (vec![1], vec![1]));
}
