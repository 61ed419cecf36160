//! When a signal is handled, and in which order.

use quorate_grid::{Builder, Contact, Limits, Runner, Signals};

use super::Running;

#[test]
fn each_link_takes_one_tick() {
    let system = Builder::new("test");
    system.input("in").map(|it: i32| it + 1).to(system.output("out"));
    assert_eq!(Running::new(system).trace("/in", 1), ["0 /in 1", "1 /#1 2", "2 /out 2"]);
}

#[test]
fn signals_go_in_order_and_then_links() {
    let system = Builder::new("test");
    let both = system.input("in").flat_map(|it: i32| [it, it + 1]).named("both");
    let (a, b) = (system.output("a"), system.output("b"));
    both.to(b);
    both.to(a);
    let expected = ["0 /in 1", "1 /both 1", "1 /both 2", "2 /b 1", "2 /a 1", "2 /b 2", "2 /a 2"];
    assert_eq!(Running::new(system).trace("/in", 1), expected);
}

/// A long way that is wired first, and a short one.
fn two_ways() -> Running {
    let system = Builder::new("test");
    let input = system.input::<i32>("in");
    input.delay().to(system.output("long"));
    input.to(system.output("short"));
    Running::new(system)
}

#[test]
fn the_shorter_way_arrives_first() {
    assert_eq!(two_ways().send("/in", 1), ["/short 1", "/long 1"]);
}

#[test]
fn an_input_runs_to_completion_before_the_next() {
    assert_eq!(two_ways().send_all("/in", [1, 2]), ["/short 1", "/long 1", "/short 2", "/long 2"]);
}

#[test]
fn a_change_of_state_is_seen_at_once() {
    let system = Builder::new("test");
    let (input, last) = (system.input("in"), system.state("last", 0));
    input.read(last).to(system.output("before"));
    input.save_to(last);
    input.zip_with(last).to(system.output("after"));
    let expected = ["/before 0", "/after (7, 7)", "/before 7", "/after (8, 8)"];
    assert_eq!(Running::new(system).send_all("/in", [7, 8]), expected);
}

#[test]
fn a_cycle_runs_until_it_dies() {
    let system = Builder::new("test");
    let left = system.input::<i32>("in").delay().named("left");
    left.filter_map(|it| (it > 0).then_some(it - 1)).named("less").feed_back(left);
    assert_eq!(Running::new(system).trace("/in", 1), ["0 /in 1", "1 /left 1", "2 /less 0", "3 /left 0"]);
}

/// Adds each signal to a sum, and reads that a tick later.
fn adder(system: &Builder) -> (Contact<'_, i32>, Contact<'_, i32>) {
    let (input, output, sum) = (system.input("in"), system.output("out"), system.state("sum", 0));
    input.update(sum, |sum, it| *sum += it);
    input.delay().read(sum).to(output);
    (input, output)
}

#[test]
fn an_inner_system_takes_one_tick() {
    let system = Builder::new("test");
    let input = system.input("in");
    input.through(system.inner("part", adder)).to(system.output("out"));
    input.delay_by(2).to(system.output("beside"));
    let expected = [
        "0 /in 5",
        "1.0 /part/in 5",
        "1.1 /part/#1 5",
        "1.2 /part/#2 5",
        "1 /#1 5",
        "2 /part/out 5",
        "2 /#2 5",
        "3 /out 5",
        "3 /beside 5",
    ];
    assert_eq!(Running::new(system).trace("/in", 5), expected);
}

#[test]
fn an_inner_system_finishes_each_signal_before_the_next() {
    let system = Builder::new("test");
    let both = system.input::<[i32; 2]>("in").flatten();
    both.through(system.inner("part", adder)).to(system.output("inner"));
    let sum = system.state("sum", 0);
    both.update(sum, |sum, it| *sum += it);
    both.delay().read(sum).to(system.output("flat"));
    assert_eq!(Running::new(system).send("/in", [1, 2]), ["/inner 1", "/flat 3", "/inner 3", "/flat 3"]);
}

#[test]
fn each_system_and_each_runner_has_its_own_states() {
    let system = Builder::new("test");
    let (input, output) = (system.input("in"), system.output("out"));
    input.through(system.inner("a", adder)).through(system.inner("b", adder)).to(output);
    let (input, output) = (input.port(), output.port());
    let system = system.build().unwrap();
    for _ in 0..2 {
        assert_eq!(Runner::new(&system).transduce(input, output, [1, 1, 1]).unwrap(), [1, 3, 6]);
    }
}

#[test]
fn a_shared_state_is_one_cell() {
    let system = Builder::new("test");
    let (input, last) = (system.input("in"), system.state("last", 0).shared_with("part/deeper"));
    input.delay().read(last).to(system.output("before"));
    input.to(system.inner("part", |part| {
        let input = part.input("in");
        input.to(part.inner("deeper", |deeper| {
            let input = deeper.input("in");
            input.delay_by(5).save_to(last);
            input
        }));
        input
    }));
    input.delay().read(last).to(system.output("after"));
    assert_eq!(Running::new(system).send("/in", 7), ["/before 0", "/after 7"]);
}

#[test]
fn a_nested_run_takes_one_tick() {
    let system = Builder::new("test");
    let start = system.contact("start");
    let stop = start.map(|it: i32| it + 1).map(|it| it * 10).named("stop");
    start.to(system.output("aside"));
    system.input("in").nested(start, stop).to(system.output("out"));
    let expected = ["0 /in 1", "0.0 /start 1", "0.1 /#1 2", "1 /aside 1", "1 /stop 20", "2 /out 20"];
    assert_eq!(Running::new(system).trace("/in", 1), expected);
}

#[test]
fn a_nested_run_changes_states_as_one_step() {
    let outputs = |is_nested| {
        let system = Builder::new("test");
        let (start, count) = (system.contact::<()>("start"), system.state("count", 0));
        let stop = start.read(count).map_with(count, |count, read| {
            *count = read + 1;
            *count
        });
        let both = system.input::<[(); 2]>("in").flatten();
        (if is_nested { both.nested(start, stop) } else { both.through((start, stop)) }).to(system.output("out"));
        Running::new(system).send("/in", [(); 2])
    };
    assert_eq!(outputs(true), ["/out 1", "/out 2"]);
    assert_eq!(outputs(false), ["/out 1", "/out 1"]);
}

#[test]
fn a_nested_run_that_starts_at_its_stop_runs_nothing() {
    let system = Builder::new("test");
    let both = system.contact::<i32>("both");
    system.input("in").nested(both, both).to(system.output("out"));
    assert_eq!(Running::new(system).trace("/in", 1), ["0 /in 1", "1 /both 1", "2 /out 1"]);
}

#[test]
fn a_switch_takes_the_first_side_that_fits() {
    let system = Builder::new("test");
    let [even, small, other] = ["even", "small", "other"].map(|name| system.output::<i32>(name));
    system.input("in").switch().when(|it| it % 2 == 0, even).when(|it| *it < 5, small).otherwise(other);
    let mut running = Running::new(system);
    assert_eq!(running.trace("/in", 2), ["0 /in 2", "1 /even 2"]);
    assert_eq!(running.send_all("/in", [7, 3, 8]), ["/other 7", "/small 3", "/even 8"]);
}

#[test]
fn fused_steps_take_one_tick() {
    let system = Builder::new("test");
    let steps = system.input::<i32>("in").fuse().map(|it| it + 1).filter(|it| it % 2 == 0);
    steps.filter_map(|it| u8::try_from(it).ok()).link().fuse().map(|it| it / 2).to(system.output("out"));
    let mut running = Running::new(system);
    assert_eq!(running.trace("/in", 3), ["0 /in 3", "1 /#1 4", "2 /out 2"]);
    assert_eq!(running.send_all("/in", [2, 999, 5]), ["/out 3"]);
}

/// Two lines that meet at one output. With a state that is used twice, the first is no pipeline.
fn lines(second_state: Option<&str>) -> Running {
    let system = Builder::new("test");
    let (output, first) = (system.output("out"), system.state("first", 0));
    let second = second_state.map_or(first, |name| system.state(name, 0));
    let mix = |state: &mut u32, it: u32| {
        *state = (*state * 31 + it) % 1_009;
        *state
    };
    let part = system.inner("part", |part| {
        let (input, output) = (part.input::<u32>("in"), part.output("out"));
        input.filter(|it| it % 3 != 0).delay().to(output);
        (input, output)
    });
    system.input("a").map_with(first, mix).through(part).map_with(second, mix).to(output);
    system.input("b").map_with(first, mix).to(output);
    Running::new(system)
}

#[test]
fn many_signals_at_once_equal_one_after_the_other() {
    // Long stretches span several batches of a pipeline.
    let inputs = (0..1_500_u32).map(|it| (if it % 700 < 3 { "/b" } else { "/a" }, it));
    for second_state in [Some("second"), None] {
        let (mut together, mut singly) = (lines(second_state), lines(second_state));
        let (mut list, mut expected) = (Signals::new(), Signals::new());
        for (path, value) in inputs.clone() {
            let port = together.system.port(path).unwrap();
            list.push(port, value);
            // A trace never takes the short cut.
            expected.append(singly.runner.trace(port, value).0);
        }
        let outputs = together.runner.run(list);
        assert!(expected.len() > 900);
        assert_eq!(together.lines(&outputs), singly.lines(&expected));
        assert_eq!(together.runner.counts(), singly.runner.counts());
    }
}

#[test]
fn links_that_work_ahead_change_no_output_and_no_limit() {
    // It counts down in a cycle that leads back into the first links, so the limit falls on the larger numbers.
    let countdown = |ticks_max| {
        let system = Builder::new("test");
        system.limits(Limits { ticks_max, ..Limits::default() });
        let [again, done] = ["again", "done"].map(|name| system.contact::<u32>(name));
        let head = system.input::<u32>("in").filter(|it| it % 7 != 0).map(|it| it % 9 + 1);
        let count = |seen: &mut u32, it| {
            *seen += 1;
            (*seen, it)
        };
        let counted = head.map(|it| it - 1).map_with(system.state("seen", 0), count);
        counted.map(|(_, it)| it).switch().when(|it| *it == 0, done).otherwise(again);
        again.feed_back(head);
        done.discard();
        counted.to(system.output("out"));
        Running::new(system)
    };
    for ticks_max in [0, 3, 5, 20, 21, 22, 23, 24, 100] {
        let (mut together, mut singly) = (countdown(ticks_max), countdown(ticks_max));
        let expected = Vec::from_iter((0..600_u32).flat_map(|it| singly.send("/in", it)));
        assert_eq!(together.send_all("/in", 0..600_u32), expected, "{ticks_max} ticks");
        assert_eq!(together.runner.counts(), singly.runner.counts());
    }
}
