//! DNS over real loopback sockets: datagrams, connections, and recursors.

mod support;

use std::collections::BTreeSet;
use std::io::Write;
use std::net::IpAddr;
use std::time::Duration;

use self::support::{Behaviour, framed, query, read_framed, recursor, start, summary};
use domain::base::iana::{Rcode, Rtype};
use quorate_base::metrics::Value;
use quorate_dns::{Listeners, RecursorStrategy, Settings, Zone};
use quorate_state::{CheckStatus, Operation, PreparedQuery, Selector};
use tokio::time::Instant;

#[test]
fn what_does_not_fit_a_datagram_is_sent_over_a_connection() {
    let running = start(Settings { enable_truncate: true, ..Settings::default() });
    running.register_webs(20);
    assert_eq!(summary(&running.ask("n1.node.consul", Rtype::A)), (Rcode::NOERROR, 1, false));
    assert_eq!(summary(&running.ask("web.service.consul", Rtype::SRV)), (Rcode::NOERROR, 3, true));
    assert_eq!(summary(&running.ask_tcp("web.service.consul", Rtype::SRV)), (Rcode::NOERROR, 20, false));
    assert_eq!(summary(&running.ask("nobody.service.consul", Rtype::A)), (Rcode::NXDOMAIN, 0, false));
    assert_eq!(summary(&running.ask("example.org", Rtype::A)), (Rcode::REFUSED, 0, false));
}

#[test]
fn a_panic_fails_its_query_and_nothing_else() {
    let running = start(Settings { udp_sockets: 1, ..Settings::default() });
    running.register_webs(1);
    let selector = Selector { service: "web".into(), ..Selector::default() };
    let prepared = PreparedQuery { name: "site".into(), selector, ..PreparedQuery::default() };
    running.commit(Operation::QueryCreate(prepared.into()));
    for ask in [support::Running::ask, support::Running::ask_tcp] {
        running.tripwire.arm();
        assert_eq!(summary(&ask(&running, "site.query.consul", Rtype::A)), (Rcode::SERVFAIL, 0, false));
        assert_eq!(summary(&ask(&running, "site.query.consul", Rtype::A)), (Rcode::NOERROR, 1, false));
    }
}

#[test]
fn an_answer_comes_from_the_address_that_was_asked() {
    let ask = |port: u16, to: IpAddr| {
        let any: IpAddr = if to.is_ipv4() { [0, 0, 0, 0].into() } else { std::net::Ipv6Addr::UNSPECIFIED.into() };
        let socket = std::net::UdpSocket::bind((any, 0)).unwrap();
        socket.set_read_timeout(Some(support::TIMEOUT)).unwrap();
        socket.send_to(&query(7, "n1.node.consul", Rtype::A), (to, port)).unwrap();
        let mut buffer = [0; 512];
        let (length, from) = socket.recv_from(&mut buffer).unwrap();
        assert_eq!(summary(&buffer[..length]), (Rcode::NOERROR, 1, false));
        from
    };
    let everywhere: &[(&str, &[&str])] =
        &[("0.0.0.0", &["127.0.0.1", "127.0.0.2", "127.9.9.9"]), ("::", &["::1", "127.0.0.2"])];
    for (address, asked) in everywhere {
        if !quorate_prerequisites::has(
            &format!("the address {address}"),
            std::net::UdpSocket::bind((*address, 0)).is_ok(),
        ) {
            continue;
        }
        let running = support::start_on(address.parse().unwrap(), Settings::default());
        let port = running.address.port();
        for asked in asked.iter().map(|asked| asked.parse::<IpAddr>().unwrap()) {
            assert_eq!(ask(port, asked), std::net::SocketAddr::new(asked, port));
        }
    }
}

#[test]
fn a_registration_is_visible_to_the_next_question() {
    let running = start(Settings::default());
    for number in 1..=3 {
        running.register(&format!("late-{number}"), "10.2.0.1", Some("late"));
        assert_eq!(summary(&running.ask("late.service.consul", Rtype::A)), (Rcode::NOERROR, 1, false));
    }
}

#[test]
fn no_question_is_lost_with_many_clients() {
    let running = start(Settings { udp_sockets: 2, ..Settings::default() });
    running.register_webs(5);
    let clients: Vec<_> = (0..16).map(|_| running.udp()).collect();
    for round in 0..100u16 {
        for client in &clients {
            client.send(&query(round, "web.service.consul", Rtype::A)).unwrap();
        }
        for client in &clients {
            let mut buffer = [0; 512];
            let length = client.recv(&mut buffer).unwrap();
            assert_eq!(buffer[..2], round.to_be_bytes());
            assert_eq!(summary(&buffer[..length]), (Rcode::NOERROR, 3, false));
        }
    }
    assert!(recorded(&running, "consul.dns.domain_query") >= 1_500);
}

/// The value of a counter, or the number of values in a sample.
fn recorded(running: &support::Running, name: &str) -> u64 {
    let readings = running.metrics.read().readings;
    let counts = readings.into_iter().filter(|reading| reading.name.name == name).map(|reading| match reading.value {
        Value::Sample { count, .. } => count,
        Value::Counter { total, .. } => total as u64,
        other => panic!("{other:?}"),
    });
    counts.sum()
}

#[test]
fn invalid_packets_get_no_answer_and_do_no_harm() {
    let running = start(Settings::default());
    let socket = running.udp();
    for rubbish in [&b""[..], b"x", &[0xff; 512], &[0; 11]] {
        socket.send(rubbish).unwrap();
    }
    // The next answer belongs to the next question.
    socket.send(&query(99, "n1.node.consul", Rtype::A)).unwrap();
    let mut buffer = [0; 512];
    let length = socket.recv(&mut buffer).unwrap();
    assert_eq!(buffer[..2], 99u16.to_be_bytes());
    assert_eq!(summary(&buffer[..length]), (Rcode::NOERROR, 1, false));
}

#[test]
fn queries_on_a_connection_may_arrive_together_or_in_pieces() {
    let running = start(Settings::default());
    running.register_webs(5);
    let mut stream = running.tcp();
    let together: Vec<u8> = (0..200).flat_map(|id| framed(&query(id, "web.service.consul", Rtype::SRV))).collect();
    stream.write_all(&together).unwrap();
    for id in 0..200u16 {
        let answer = read_framed(&mut stream).unwrap();
        assert_eq!(answer[..2], id.to_be_bytes());
        assert_eq!(summary(&answer), (Rcode::NOERROR, 5, false));
    }
    for byte in framed(&query(300, "n1.node.consul", Rtype::A)) {
        stream.write_all(&[byte]).unwrap();
    }
    assert_eq!(read_framed(&mut stream).unwrap()[..2], 300u16.to_be_bytes());
    // A client that closes its sending side still gets its answer.
    stream.write_all(&framed(&query(301, "n1.node.consul", Rtype::A))).unwrap();
    stream.shutdown(std::net::Shutdown::Write).unwrap();
    assert_eq!(read_framed(&mut stream).unwrap()[..2], 301u16.to_be_bytes());
    assert!(read_framed(&mut stream).is_err());
    // An impossible length ends the connection.
    let mut stream = running.tcp();
    stream.write_all(&[0xff, 0xff]).unwrap();
    assert!(read_framed(&mut stream).is_err());
}

#[test]
fn a_new_zone_applies_immediately_on_every_thread_and_connection() {
    let running = start(Settings { udp_sockets: 4, ..Settings::default() });
    running.register_as("w1", "10.3.0.1", "web", CheckStatus::Warning);
    // Enough clients to reach each thread, most likely, and a connection.
    let clients: Vec<_> = (0..32).map(|_| running.udp()).collect();
    let mut stream = running.tcp();
    let question = query(7, "web.service.consul", Rtype::A);
    let mut ask_all = || {
        let mut answers = BTreeSet::new();
        for client in &clients {
            client.send(&question).unwrap();
            let mut buffer = [0; 512];
            let length = client.recv(&mut buffer).unwrap();
            answers.insert(summary(&buffer[..length]));
        }
        stream.write_all(&framed(&question)).unwrap();
        answers.insert(summary(&read_framed(&mut stream).unwrap()));
        Vec::from_iter(answers)
    };
    assert_eq!(ask_all(), [(Rcode::NOERROR, 1, false)]);
    // The healthy instances that the threads remember were found under the old settings.
    let only_passing = Settings { only_passing: true, udp_sockets: 4, ..Settings::default() };
    running.server.set_zone(Zone::new(only_passing).unwrap());
    assert_eq!(ask_all(), [(Rcode::NXDOMAIN, 0, false)]);
    running.server.set_zone(Zone::new(Settings { domain: "moved".into(), ..Settings::default() }).unwrap());
    assert_eq!(ask_all(), [(Rcode::REFUSED, 0, false)]);
}

#[test]
fn one_client_can_not_take_all_connections() {
    /// As many as one client may have.
    const CONNECTIONS_PER_CLIENT_MAX: usize = 256;
    let running = start(Settings::default());
    let question = framed(&query(1, "n1.node.consul", Rtype::A));
    let mut held: Vec<_> = (0..CONNECTIONS_PER_CLIENT_MAX).map(|_| running.tcp()).collect();
    for stream in &mut held {
        stream.write_all(&question).unwrap();
        assert!(read_framed(stream).is_ok());
    }
    let mut refused = running.tcp();
    // The connection may be closed before the question is sent.
    let _ = refused.write_all(&question);
    assert!(read_framed(&mut refused).is_err());
    assert_eq!(recorded(&running, "quorate.dns.refused_connections"), 1);
    let mut other = running.tcp_from([127, 0, 0, 2]);
    other.write_all(&question).unwrap();
    assert!(read_framed(&mut other).is_ok());
    // A freed place can be used again.
    drop(held.pop());
    support::eventually(|| {
        let mut stream = running.tcp();
        stream.write_all(&question).is_ok() && read_framed(&mut stream).is_ok()
    });
}

#[test]
fn a_client_that_does_not_read_is_disconnected_and_delays_nobody() {
    let running = start(Settings::default());
    running.register_webs(50);
    let mut deaf = running.tcp();
    deaf.set_write_timeout(Some(Duration::from_millis(200))).unwrap();
    let question = framed(&query(1, "web.service.consul", Rtype::SRV));
    // Until the answers fill all buffers on the way, and then the questions do.
    while deaf.write_all(&question).is_ok() {}
    assert_eq!(summary(&running.ask_tcp("web.service.consul", Rtype::SRV)), (Rcode::NOERROR, 50, false));
    support::eventually(|| deaf.take_error().unwrap().is_some());
}

#[test]
fn recursors_are_asked_in_order_until_one_answers() {
    let recursors = [Behaviour::Silent, Behaviour::Refuses, Behaviour::Forged].map(recursor).to_vec();
    let running = start(Settings { recursors, recursor_timeout: Duration::from_millis(200), ..Settings::default() });
    running.register("far", "www.example.org", Some("far"));
    let answer = running.ask("example.org", Rtype::A);
    assert_eq!(answer[..2], 7u16.to_be_bytes());
    assert_eq!(summary(&answer), (Rcode::NOERROR, 1, false));
    // The alias for the node's address, and the address.
    assert_eq!(summary(&running.ask("far.service.consul", Rtype::A)), (Rcode::NOERROR, 2, false));
    assert_eq!(summary(&running.ask_tcp("far.node.consul", Rtype::A)), (Rcode::NOERROR, 2, false));
    assert_eq!(summary(&running.ask("4.3.2.1.in-addr.arpa", Rtype::PTR)), (Rcode::NOERROR, 0, false));
    // Too large: truncated in a datagram, complete over a connection.
    assert_eq!(summary(&running.ask("example.org", Rtype::TXT)), (Rcode::NOERROR, 0, true));
    assert_eq!(summary(&running.ask_tcp("example.org", Rtype::TXT)), (Rcode::NOERROR, 5, false));
    // The zone is still answered.
    assert_eq!(summary(&running.ask("n1.node.consul", Rtype::A)), (Rcode::NOERROR, 1, false));
}

#[test]
fn without_an_answer_from_any_recursor_the_question_fails() {
    let recursors = [Behaviour::Silent, Behaviour::Refuses].map(recursor).to_vec();
    let running = start(Settings {
        recursors,
        recursor_strategy: RecursorStrategy::Random,
        recursor_timeout: Duration::from_millis(100),
        ..Settings::default()
    });
    running.register("far", "www.example.org", Some("far"));
    assert_eq!(summary(&running.ask("example.org", Rtype::A)), (Rcode::SERVFAIL, 0, false));
    // Where the name leads is unknown, which is not the same as nowhere.
    assert_eq!(summary(&running.ask("far.service.consul", Rtype::A)), (Rcode::SERVFAIL, 1, false));
}

#[test]
fn a_recursor_with_a_closed_port_delays_no_question() {
    /// Nothing listens there.
    const CLOSED: &str = "127.0.0.1:1";
    let recursors = vec![CLOSED.parse().unwrap(), recursor(Behaviour::Answers)];
    // Far longer than the test waits.
    let recursor_timeout = Duration::from_secs(3_600);
    let running = start(Settings { recursors, recursor_timeout, ..Settings::default() });
    for _ in 0..5 {
        assert_eq!(summary(&running.ask("example.org", Rtype::A)), (Rcode::NOERROR, 1, false));
    }
    assert_eq!(summary(&running.ask_tcp("example.org", Rtype::A)), (Rcode::NOERROR, 1, false));
}

#[test]
fn a_dead_recursor_delays_few_questions() {
    let recursors = [Behaviour::Silent, Behaviour::Answers].map(recursor).to_vec();
    let timeout = Duration::from_secs(1);
    let running = start(Settings { recursors, recursor_timeout: timeout, ..Settings::default() });
    let mut held_up = 0;
    for _ in 0..20 {
        let asked = Instant::now();
        assert_eq!(summary(&running.ask("example.org", Rtype::A)), (Rcode::NOERROR, 1, false));
        held_up += usize::from(asked.elapsed() >= timeout);
    }
    // Three questions find out, and after some seconds one more tries again.
    assert!((1..=5).contains(&held_up), "{held_up}");
}

#[test]
fn recursors_are_asked_the_way_the_client_asked_and_its_spelling_is_kept() {
    let running = start(Settings { recursors: vec![recursor(Behaviour::Lowers)], ..Settings::default() });
    for answer in [running.ask("wWw.eXample.oRg", Rtype::A), running.ask_tcp("wWw.eXample.oRg", Rtype::A)] {
        assert_eq!(summary(&answer), (Rcode::NOERROR, 1, false));
        assert_eq!(&answer[12..29], b"\x03wWw\x07eXample\x03oRg\0");
    }
    // Asked over a connection from the start, it answers in one piece.
    assert_eq!(summary(&running.ask_tcp("example.org", Rtype::TXT)), (Rcode::NOERROR, 5, false));
    let over_udp_only = recursor(Behaviour::NoConnections);
    running.server.set_zone(Zone::new(Settings { recursors: vec![over_udp_only], ..Settings::default() }).unwrap());
    assert_eq!(summary(&running.ask_tcp("example.org", Rtype::A)), (Rcode::NOERROR, 1, false));
}

#[test]
fn a_busy_connection_delays_others_by_a_few_answers_at_most() {
    let running = start(Settings::default());
    running.register_webs(250);
    // Both connections are accepted before it starts.
    let mut hog = running.tcp();
    let mut other = running.tcp();
    let little = framed(&query(1, "n1.node.consul", Rtype::A));
    for stream in [&mut hog, &mut other] {
        stream.write_all(&little).unwrap();
        assert_eq!(summary(&read_framed(stream).unwrap()), (Rcode::NOERROR, 1, false));
    }
    hog.write_all(&framed(&query(2, "web.service.consul", Rtype::SRV)).repeat(300)).unwrap();
    assert_eq!(summary(&read_framed(&mut hog).unwrap()), (Rcode::NOERROR, 250, false));
    // The minimum of a few tries, since other processes may delay the test.
    let tries = (0..3).map(|_| {
        let before = recorded(&running, "consul.dns.domain_query");
        other.write_all(&little).unwrap();
        assert_eq!(summary(&read_framed(&mut other).unwrap()), (Rcode::NOERROR, 1, false));
        recorded(&running, "consul.dns.domain_query") - before
    });
    let between = tries.min().unwrap();
    assert!(between < 40, "{between} answers came first");
}

#[test]
fn a_waiting_question_does_not_delay_later_ones() {
    let recursors = [Behaviour::Silent, Behaviour::Answers].map(recursor).to_vec();
    let running = start(Settings { recursors, recursor_timeout: Duration::from_secs(1), ..Settings::default() });
    let mut stream = running.tcp();
    let names = ["example.org", "n1.node.consul", "www.example.org", "n1.node.consul"];
    for (id, name) in (0u16..).zip(names) {
        stream.write_all(&framed(&query(id, name, Rtype::A))).unwrap();
    }
    let order: Vec<u16> = (0..4)
        .map(|_| {
            let answer = read_framed(&mut stream).unwrap();
            assert_eq!(summary(&answer), (Rcode::NOERROR, 1, false));
            u16::from_be_bytes([answer[0], answer[1]])
        })
        .collect();
    assert_eq!(order[..2], [1, 3]);
    assert_eq!(BTreeSet::from_iter(&order[2..]), BTreeSet::from([&0, &2]));
}

#[test]
fn without_allow_stale_the_leader_answers() {
    let running = start(Settings { allow_stale: false, ..Settings::default() });
    assert_eq!(summary(&running.ask("n1.node.consul", Rtype::A)), (Rcode::NOERROR, 1, false));
    assert_eq!(summary(&running.ask_tcp("n1.node.consul", Rtype::A)), (Rcode::NOERROR, 1, false));
}

#[test]
fn an_address_in_use_is_an_error() {
    let running = start(Settings::default());
    assert!(Listeners::bind(running.address, 1).is_err());
}
