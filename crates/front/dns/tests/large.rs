//! Services so large that their answers fill a message of 64 KiB.

use domain::base::Message;
use domain::base::iana::{Rcode, Rtype};
use quorate_dns::{Foreign, Outcome, Responder, Settings, Shuffle, Transport, Zone};
use quorate_state::{Changes, Command, Node, Operation, Registration, Service, State};

/// The largest possible message.
const MESSAGE_BYTES_MAX: usize = 65_535;

/// A service on this many nodes, each with about 400 bytes of metadata.
fn state(instances: usize) -> State {
    let mut state = State::new();
    for number in 1..=instances {
        register(&mut state, number, &format!("10.1.{}.{}", number / 256, number % 256));
    }
    state
}

fn register(state: &mut State, number: usize, address: &str) {
    let node = Node {
        name: format!("n{number}"),
        address: address.to_owned(),
        meta: ["a", "b"].map(|key| (key.to_owned(), "x".repeat(200))).into(),
        ..Node::default()
    };
    let service = Service { id: "web".into(), name: "web".into(), port: 80, ..Service::default() };
    let registration = Registration { node, service: Some(service), ..Registration::default() };
    let operation = Operation::Register(Box::new(registration));
    state.apply(state.index() + 1, Command::new(1, operation), &mut Changes::default());
}

fn query(kind: Rtype) -> Vec<u8> {
    let mut query = b"\0\x07\x01\0\0\x01\0\0\0\0\0\0\x03web\x07service\x06consul\0".to_vec();
    query.extend(kind.to_int().to_be_bytes());
    query.extend([0, 1]);
    query
}

/// The number of answers and additional records over a connection, and whether the message is marked as truncated.
fn counts(instances: usize, kind: Rtype) -> (usize, usize, bool) {
    let settings = Settings { enable_truncate: true, ..Settings::default() };
    let mut responder = Responder::new(Zone::new(settings).unwrap(), Shuffle::new(7));
    let mut out = Vec::new();
    let outcome = responder.respond(&state(instances), &query(kind), Transport::Tcp, &Foreign::default(), &mut out);
    assert!(matches!(outcome, Outcome::Answered(_)));
    assert!(out.len() <= MESSAGE_BYTES_MAX, "{} bytes", out.len());
    let message = Message::from_slice(&out).unwrap();
    let (_, answer, _, additional) = message.sections().unwrap();
    (answer.map(Result::unwrap).count(), additional.map(Result::unwrap).count(), message.header().tc())
}

#[test]
fn texts_are_left_out_if_not_all_instances_fit() {
    assert_eq!(counts(50, Rtype::SRV), (50, 150, false));
    assert_eq!(counts(300, Rtype::SRV), (300, 300, false));
    assert_eq!(counts(300, Rtype::A), (300, 0, false));
}

#[test]
fn addresses_are_left_out_before_answers_and_truncation_is_flagged() {
    let (answers, addresses, is_cut) = counts(1_500, Rtype::SRV);
    assert_eq!((answers, is_cut), (1_500, false));
    assert!((1..1_500).contains(&addresses), "{addresses}");
    let (answers, addresses, is_cut) = counts(2_000, Rtype::SRV);
    assert!(is_cut && (1_500..2_000).contains(&answers) && addresses <= 1, "{answers} {addresses}");
    assert_eq!(counts(4_000, Rtype::A), (4_000, 0, false));
    assert!(counts(5_000, Rtype::A).2);
}

#[test]
fn a_small_answer_finds_a_rare_address_and_has_it_once() {
    let settings = Settings { enable_truncate: true, udp_answer_limit: 3, ..Settings::default() };
    let mut responder = Responder::new(Zone::new(settings).unwrap(), Shuffle::new(7));
    let mut ask = |state: &State, kind: Rtype| {
        let mut out = Vec::new();
        let outcome = responder.respond(state, &query(kind), Transport::Udp, &Foreign::default(), &mut out);
        assert!(matches!(outcome, Outcome::Answered(_)));
        let message = Message::from_slice(&out).unwrap();
        assert_eq!(message.header().rcode(), Rcode::NOERROR);
        (message.header_counts().ancount(), message.header().tc())
    };
    let mut state = state(100);
    assert_eq!(ask(&state, Rtype::A), (3, true));
    assert_eq!(ask(&state, Rtype::AAAA), (0, false));
    for (number, address, answers) in [(1, "fd00::1", 1), (2, "fd00::1", 1), (1, "10.0.0.1", 1), (2, "10.0.0.2", 0)] {
        register(&mut state, number, address);
        assert_eq!(ask(&state, Rtype::AAAA), (answers, false));
    }
}
