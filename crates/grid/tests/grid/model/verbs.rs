//! What each verb makes, and how many ticks it takes.

use std::sync::mpsc;

use quorate_grid::Builder;

use super::{NOTHING, Running};

#[test]
fn flatten_makes_a_signal_of_each_item() {
    let system = Builder::new("test");
    system.input::<Vec<Option<i32>>>("in").flatten().flatten().to(system.output("out"));
    let inputs = [vec![Some(1), None, Some(2)], vec![], vec![Some(3)]];
    assert_eq!(Running::new(system).send_all("/in", inputs), ["/out 1", "/out 2", "/out 3"]);
}

#[test]
fn inspect_and_for_each_see_each_signal() {
    let (system, (looked, seen)) = (Builder::new("test"), mpsc::channel());
    let taken = looked.clone();
    let passed = system.input::<i32>("in").inspect(move |it| looked.send(*it).unwrap());
    passed.for_each(move |it| taken.send(-it).unwrap());
    assert_eq!(Running::new(system).send_all("/in", [1, 2]), NOTHING);
    assert_eq!(Vec::from_iter(seen.try_iter()), [1, -1, 2, -2]);
}

#[test]
fn delay_by_waits_so_many_ticks() {
    for ticks in [0, 1, 3] {
        let system = Builder::new("test");
        system.input::<i32>("in").delay_by(ticks).to(system.output("out"));
        assert_eq!(Running::new(system).trace("/in", 7).pop().unwrap(), format!("{} /out 7", ticks + 1));
    }
}

#[test]
fn merge_takes_one_tick_from_either_side() {
    let system = Builder::new("test");
    system.input::<i32>("a").merge(system.input("b")).to(system.output("out"));
    let mut running = Running::new(system);
    assert_eq!(running.trace("/a", 1), ["0 /a 1", "1 /#1 1", "2 /out 1"]);
    assert_eq!(running.trace("/b", 2), ["0 /b 2", "1 /#1 2", "2 /out 2"]);
}

#[test]
fn split_keeps_the_order_of_both_sides() {
    let system = Builder::new("test");
    let (good, bad) = system.input::<Vec<Result<i32, char>>>("in").flatten().split();
    good.to(system.output("good"));
    bad.to(system.output("bad"));
    assert_eq!(Running::new(system).send("/in", vec![Ok(1), Err('x'), Ok(2)]), ["/good 1", "/bad 'x'", "/good 2"]);
}

#[test]
fn filter_with_gates_by_a_state_and_may_change_it() {
    let system = Builder::new("test");
    let is_armed = system.state("is armed", false);
    system.input("arm").save_to(is_armed);
    system.input::<i32>("in").filter_with(is_armed, |is_armed, _| std::mem::take(is_armed)).to(system.output("out"));
    let mut running = Running::new(system);
    assert_eq!(running.send("/in", 1), NOTHING);
    assert_eq!(running.send("/arm", true), NOTHING);
    assert_eq!(running.send_all("/in", [2, 3]), ["/out 2"]);
}

#[test]
fn transitions_are_made_only_by_a_change() {
    let system = Builder::new("test");
    system.input("in").transitions(system.state("peak", 0), |peak, it: i32| it.max(*peak)).to(system.output("out"));
    assert_eq!(Running::new(system).send_all("/in", [0, 3, 2, 3, 5]), ["/out (0, 3)", "/out (3, 5)"]);
}

#[test]
fn collect_until_ends_a_list_at_a_trigger_or_when_it_is_full() {
    let system = Builder::new("test");
    system
        .input::<i32>("in")
        .collect_until(system.state("list", Vec::new()), system.input::<()>("flush"), 3)
        .to(system.output("out"));
    let mut running = Running::new(system);
    assert_eq!(running.send_all("/in", 1..=5), ["/out [1, 2, 3]"]);
    assert_eq!(running.trace("/flush", ()), ["0 /flush ()", "1 /#1 [4, 5]", "2 /out [4, 5]"]);
    assert_eq!(running.send("/flush", ()), ["/out []"]);
}

#[test]
fn with_latest_is_driven_by_its_own_side() {
    let system = Builder::new("test");
    system
        .input::<i32>("in")
        .with_latest(system.state("unit", None), system.input::<char>("units"))
        .to(system.output("out"));
    let mut running = Running::new(system);
    assert_eq!(running.send("/in", 1), ["/out (1, None)"]);
    assert_eq!(running.send_all("/units", ['m', 's']), NOTHING);
    assert_eq!(running.send_all("/in", [2, 3]), ["/out (2, Some('s'))", "/out (3, Some('s'))"]);
}

#[test]
fn combine_latest_makes_a_pair_for_each_side_of_a_diamond() {
    let system = Builder::new("test");
    let input = system.input::<i32>("in");
    input
        .map(|it| it * 10)
        .combine_latest(system.state("both", (None, None)), input.map(|it| -it))
        .to(system.output("out"));
    assert_eq!(Running::new(system).send_all("/in", [1, 2]), ["/out (10, -1)", "/out (20, -1)", "/out (20, -2)"]);
}

#[test]
fn nested_until_stops_at_each_of_its_stops() {
    let system = Builder::new("test");
    let start = system.contact::<i32>("start");
    let (far, near) = (start.delay().map(|it| it > 0).named("far"), start.delay().named("near"));
    system.input("in").nested_until(start, [far.into(), near.into()]);
    far.discard();
    near.discard();
    assert_eq!(
        Running::new(system).trace("/in", 1),
        ["0 /in 1", "0.0 /start 1", "0.1 /#1 1", "1 /near 1", "1 /far true"]
    );
}

/// Lines that `guide::coming_from` offers in place of a verb, where it is not obvious that they work.
#[test]
fn the_guide_replaces_prepend_until_latch_and_unzip() {
    let system = Builder::new("test");
    let (list, latch, key) = (system.state("list", Vec::new()), system.state("latch", None), system.state("key", ' '));
    let (input, trigger) = (system.input::<(char, i32)>("in"), system.input::<bool>("trigger"));
    let values = input.map_with(key, |state, (key, value)| {
        *state = key;
        value
    });
    values.update(list, Vec::push);
    values.update(latch, |latch, it| {
        latch.get_or_insert(it);
    });
    trigger.map_with(list, |list, it| (std::mem::take(list), it)).to(system.output("list"));
    trigger.read(latch).to(system.output("latch"));
    trigger.read(key).to(system.output("key"));
    let mut running = Running::new(system);
    running.send_all("/in", [('a', 1), ('b', 2)]);
    assert_eq!(running.send("/trigger", true), ["/list ([1, 2], true)", "/latch Some(1)", "/key 'b'"]);
}
