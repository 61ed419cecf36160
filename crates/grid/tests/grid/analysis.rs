//! Questions about a schema, and schemas from outside.

use quorate_grid::schema::{LinkKind, Schema};
use quorate_grid::{Builder, Runner, StaticSystem};

/// One signal on `/in` takes every way.
fn ways() -> StaticSystem {
    let system = Builder::new("ways");
    let (input, joined) = (system.input::<u8>("in"), system.contact("joined"));
    let slow = system.inner("slow", |system| {
        let (input, output) = (system.input::<u8>("in"), system.output("out"));
        system.inner("empty", |_| ());
        input.delay().delay().try_map(|_| Err::<u8, _>("no")).discard();
        input.delay().delay().delay().to(output);
        (input, output)
    });
    system.inner("last", |_| ());
    input.through(slow).to(joined);
    input.delay().delay().delay().delay().named("late").to(joined);
    // The second nested run passes the stop of the first, so that one ends only at the output.
    let (first, second) = (system.contact::<u8>("first"), system.contact::<u8>("second"));
    let passed = second.delay().named("passed");
    first.nested(second, passed.delay()).to(system.output("out"));
    let _ = joined.nested(first, passed);
    system.build().unwrap()
}

#[test]
fn a_distance_is_the_tick_in_which_the_first_signal_arrives() {
    let system = ways();
    let (schema, (_, trace)) = (system.schema(), Runner::new(&system).trace(system.port::<u8>("/in").unwrap(), 0));
    let distance = |from, to| schema.distance(schema.contact(from).unwrap(), schema.contact(to).unwrap());
    // A trace shows the input of an inner system only from inside.
    for path in schema.contacts.iter().map(|it| it.path.as_str()).filter(|path| *path != "/slow/in") {
        let first = trace.steps.iter().find(|step| step.path == path && step.ticks.len() == 1);
        assert_eq!(distance("/in", path), first.map(|step| step.ticks[0]), "{path}");
    }
    assert_eq!([distance("/in", "/slow/in"), distance("/in", "/out")], [Some(1), Some(4)]);
    assert_eq!([distance("/slow/in", "/slow/out"), distance("/slow/in", "/joined")], [Some(4), None]);
    assert_eq!([distance("/out", "/out"), distance("/joined", "/in")], [Some(0), None]);
}

#[test]
fn neighbours_and_inner_systems_are_listed() {
    let system = ways();
    let schema = system.schema();
    let (joined, path) = (schema.contact("/joined").unwrap(), |it: usize| schema.contacts[it].path.as_str());
    assert_eq!(Vec::from_iter(schema.predecessors_of(joined).into_iter().map(path)), ["/slow/out", "/late"]);
    assert_eq!(Vec::from_iter(schema.successors_of(joined).into_iter().map(path)), ["/first"]);
    let within = |path| schema.systems_within(schema.system(path).unwrap()).map(|it| schema.systems[it].path.as_str());
    assert_eq!(Vec::from_iter(within("/")), ["/slow", "/slow/empty", "/last"]);
    assert_eq!(Vec::from_iter(within("/slow")), ["/slow/empty"]);
}

#[test]
fn a_broken_schema_is_not_deserialized() {
    let refuses = |expected: &str, change: fn(&mut Schema)| {
        let mut schema = ways().schema().clone();
        change(&mut schema);
        let error = quorate_json::from_str::<Schema>(&serde_json::to_string(&schema).unwrap()).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    };
    refuses("is missing", |it| it.systems.clear());
    refuses("is missing", |it| it.contacts.clear());
    refuses("system 0 does not come after", |it| it.systems[0].parent = Some(0));
    refuses("system 1 does not come after", |it| it.systems[1].parent = Some(2));
    refuses("system 1 does not come after", |it| it.systems[1].parent = None);
    refuses("contact 1 belongs to no system", |it| it.contacts[1].system = 4);
    refuses("link 0 belongs to no system", |it| it.links[0].system = 4);
    refuses("link 0 uses", |it| it.links[0].from = it.contacts.len());
    refuses("link 0 uses", |it| it.links[0].to.push(99));
    refuses("link 0 uses", |it| it.links[0].state = Some(0));
    refuses("link 0 uses", |it| it.links[0].kind = LinkKind::Nested { stops: vec![99] });
    refuses("link 0 needs", |it| it.links[0].kind = LinkKind::Try);
}
