//! Each problem that the check finds, with its path and its message.

use quorate_grid::{Builder, Contact, Fault, Problem};

use super::faults;

/// An input that is linked to an output.
fn wire(system: &Builder) -> (Contact<'_, i32>, Contact<'_, i32>) {
    let (input, output) = (system.input("in"), system.output("out"));
    input.to(output);
    (input, output)
}

#[test]
fn a_bad_name() {
    let rule = "a name needs at least one character, and only letters, digits, spaces, `_`, `-` and `.`";
    for name in ["", "a/b", "#7", "$errors"] {
        let system = Builder::new("test");
        wire(&system).0.delay().named(name).discard();
        system.state(name, 0);
        system.state("Größe 1_a-b.c", 0);
        assert_eq!(faults(system), vec![format!("/{name}: {rule}"); 2]);
    }
}

#[test]
fn a_name_that_is_used_twice() {
    let system = Builder::new("test");
    wire(&system).0.delay().named("out").discard();
    for _ in 0..2 {
        system.state("sum", 0);
        system.inner("part", |_| ());
    }
    // A state and a contact may have the same name.
    system.state("in", 0);
    let twice = |path| format!("{path}: two contacts, two states or two systems have this name");
    assert_eq!(faults(system), ["/part", "/out", "/sum"].map(twice));
}

#[test]
fn a_link_out_of_an_output() {
    let system = Builder::new("test");
    wire(&system).1.discard();
    assert_eq!(faults(system), ["/out: a link leads out of this output; link from the contact before it"]);
}

#[test]
fn a_link_onto_an_input() {
    let system = Builder::new("test");
    system.input("other").to(wire(&system).0);
    assert_eq!(faults(system), ["/in: a link leads onto this input from inside; link both to a new contact"]);
}

#[test]
fn a_link_across_a_boundary() {
    let system = Builder::new("test");
    let (outer, _) = wire(&system);
    let (input, hidden, stop) = system.inner("part", |part| {
        outer.discard();
        let input = part.input("in");
        let stop = input.delay().named("stop");
        stop.discard();
        (input, input.delay().named("hidden"), stop)
    });
    hidden.discard();
    let _ = outer.nested(input, stop);
    let rule = "uses it; from outside, a system is reached only through its inputs and outputs";
    let links = ["/in: a link of /part", "/part/hidden: a link of /", "/part/stop: a link of /"];
    assert_eq!(faults(system), links.map(|link| format!("{link} {rule}")));
}

#[test]
fn a_state_that_is_not_shared() {
    let system = Builder::new("test");
    let state = system.state("last", 0).shared_with("part");
    let input = system.inner("part", |part| {
        let input = part.input("in");
        input.save_to(state);
        input.to(part.inner("deeper", |deeper| {
            let input = deeper.input("in");
            input.save_to(state);
            input
        }));
        input
    });
    system.input("in").to(input);
    assert_eq!(faults(system), ["/last: a link of /part/deeper uses this state, which is not shared with it"]);
}

#[test]
fn a_state_that_is_shared_with_nobody() {
    let system = Builder::new("test");
    wire(&system).0.save_to(system.state("last", 0).shared_with("typo"));
    assert_eq!(faults(system), ["/last: this state is shared with /typo, which is no system"]);
}

#[test]
fn contacts_that_no_signal_can_reach() {
    let system = Builder::new("test");
    system.contact::<i32>("island").to(system.output("silent"));
    system.inner("part", |part| part.input::<i32>("in").discard());
    let expected = [
        "/island: no signal can reach this contact",
        "/silent: no signal can reach this output",
        "/part/in: no signal can reach this contact",
    ];
    assert_eq!(faults(system), expected);
}

#[test]
fn a_dead_end() {
    let system = Builder::new("test");
    let _ = system.input("in").through(system.inner("part", wire));
    system.errors();
    let rule = "no link leads on from this contact; to drop its signals, use `discard`";
    assert_eq!(faults(system), [format!("/part/out: {rule}"), format!("/$errors: {rule}")]);
}

#[test]
fn each_cycle_without_a_delay() {
    let system = Builder::new("test");
    let input = system.input("in");
    let [near, far, closed] = ["near", "far", "closed"].map(|name| system.contact::<i32>(name));
    [near, far, closed].into_iter().for_each(|contact| input.to(contact));
    near.to(near);
    far.through(system.inner("part", wire)).to(far);
    closed.feed_back(closed);
    let rule = "this cycle has no delay; close it with `feed_back`";
    let far = format!("/far: {rule}: /far -> /part/in -> /part/out -> /far");
    assert_eq!(faults(system), [format!("/near: {rule}: /near -> /near"), far]);
}

#[test]
fn a_handler_that_can_fail_is_a_cycle() {
    let system = Builder::new("test");
    system.errors().try_map(|error| error.message.parse::<i32>()).discard();
    let expected = "/$errors: this cycle has no delay; close it with `feed_back`: /$errors -> /$errors";
    assert_eq!(faults(system), [expected]);
}

#[test]
fn a_switch_without_otherwise() {
    let system = Builder::new("test");
    drop(system.input::<i32>("in").switch().when(|it| *it > 0, system.output("out")));
    assert_eq!(faults(system), ["/in: the switch on this contact has no `otherwise`"]);
}

#[test]
fn a_contact_or_state_of_a_different_builder() {
    let verbs: [for<'b> fn(Contact<'b, i32>, Contact<'b, i32>); 8] = [
        |own, foreign| own.to(foreign),
        |own, foreign| own.save_to(foreign.builder().state("theirs", 0)),
        |own, foreign| own.switch().otherwise(foreign),
        |own, foreign| own.merge(foreign).discard(),
        |own, foreign| own.collect_until(own.builder().state("list", Vec::new()), foreign, 9).discard(),
        |own, foreign| own.with_latest(own.builder().state("latest", None), foreign).discard(),
        |own, foreign| own.combine_latest(own.builder().state("latest", (None, None)), foreign).discard(),
        |own, foreign| own.nested_until(own.builder().output("start"), [foreign.into()]),
    ];
    for verb in verbs {
        let (system, other) = (Builder::new("test"), Builder::new("other"));
        verb(wire(&system).0, other.contact("theirs"));
        let expected = "/theirs: a verb was given this contact or state, which belongs to a different builder";
        assert_eq!(faults(system), [expected]);
    }
}

#[test]
fn limits_that_an_inner_system_sets() {
    let system = Builder::new("test");
    wire(&system);
    system.inner("inner", |system| system.limits(quorate_grid::Limits::default()));
    assert_eq!(faults(system), ["/inner: limits hold for all systems, so only the outermost may set them"]);
}

#[test]
fn all_faults_are_reported_at_once() {
    let system = Builder::new("test");
    wire(&system).1.discard();
    system.input::<i32>("a+b");
    system.output::<i32>("silent");
    let expected = [
        ("/a+b", Problem::BadName),
        ("/out", Problem::LinkOutOfOutput),
        ("/a+b", Problem::DeadEnd),
        ("/silent", Problem::UnreachableOutput),
    ];
    assert_eq!(system.build().unwrap_err().0, expected.map(|(path, problem)| Fault { path: path.into(), problem }));
}
