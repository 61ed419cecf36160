//! A caller that was frozen and replaced wakes up, and is the first to reach a new start of its callee.

use super::*;
use crate::build::Builder;
use crate::hosts::messages::{Body, Data, Frame, Routers};

const OLD: Generation = Generation { view: 4, serial: 0 };
const NEW: Generation = Generation { view: 5, serial: 0 };

fn start(image: Option<Vec<u8>>) -> Part {
    let system = Builder::new("sum");
    let input = system.input::<u8>("in").crosses();
    let sum = system.state("sum", 0).portable();
    input.update(sum, |sum, it| *sum += it);
    let system = system.build().unwrap();
    let layout = Arc::new(Layout::new(system.schema()));
    let image = image.map(|it| Image::decode(&it).unwrap());
    Part::new((&system, layout), (0, "/"), OLD, image, &Discards::default()).unwrap()
}

fn send(part: &mut Part, caller: Generation, body: Body) -> Outbox {
    let session = SessionId { caller, attempt: 1, callee: OLD };
    part.receive(String::new(), Frame { from: GATEWAY.into(), to: ("/".into(), OLD), session, body });
    part.work(|| false)
}

/// The caller has had `read` answers in a lineage that this start has begun.
fn lets_in(part: &mut Part, caller: Generation, lineage: Generation, read: u64) -> bool {
    let open = Open { lineage: (lineage, 0), oldest: read, read, contacts: vec!["/in".into()], ..Open::default() };
    send(part, caller, Body::Open(open)).iter().any(|(_, frame)| matches!(frame.body, Body::Opened { .. }))
}

/// The start after one in which the new caller has made call 10, and released its answer.
fn after_a_move(lineage: Generation) -> Part {
    let mut part = start(None);
    assert!(lets_in(&mut part, NEW, lineage, 10));
    let bytes = vec![7, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1].into();
    send(&mut part, NEW, Body::Data(Data { bytes, ..Data::default() }));
    send(&mut part, NEW, Body::Data(Data { number: 1, released: 11, ..Data::default() }));
    assert_eq!(part.upstream.ledger.read, 11);
    start(Some(part.capture().unwrap().encode().unwrap()))
}

#[test]
fn a_replaced_caller_cannot_repeat_its_calls() {
    for lineage in [OLD, NEW] {
        let mut part = after_a_move(lineage);
        assert!(!lets_in(&mut part, OLD, OLD, 10));
        assert!(lets_in(&mut part, NEW, lineage, 11));
    }
}

#[test]
fn a_caller_that_has_just_begun_is_refused_only_by_its_router() {
    assert!(lets_in(&mut after_a_move(NEW), OLD, OLD, 0), "epochs begin again with a new provider");
    let mut part = after_a_move(NEW);
    part.configure(&Routers::from([(GATEWAY.into(), Route { generation: NEW, node: String::new() })]), |_| None, None);
    assert!(!lets_in(&mut part, OLD, OLD, 0));
}
