//! Real sockets and threads, with and without TLS.

use quorate_actor::System;
use quorate_actor::remote::Tls;
use quorate_actor::remote::protoactor::ProtoActor;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};

use crate::remote::*;

struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(rcgen::DnType::CommonName, "authority");
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    /// TLS with a certificate from this authority for `names`, which have spaces between them.
    fn issue(&self, names: &str, trusted: &Self) -> Tls {
        let key = KeyPair::generate().unwrap();
        let names = Vec::from_iter(names.split_whitespace().map(String::from));
        let certificate = CertificateParams::new(names).unwrap().signed_by(&key, &self.0).unwrap();
        Tls::from_pem(trusted.0.pem().as_bytes(), certificate.pem().as_bytes(), key.serialize_pem().as_bytes()).unwrap()
    }
}

/// The times are long, so that a busy machine is not taken for a dead peer.
fn node() -> Builder {
    let (silence_timeout, connect_timeout) = (30 * SECOND, 30 * SECOND);
    let patient = quorate_actor::remote::Settings { silence_timeout, connect_timeout, ..Default::default() };
    Remote::builder(&System::new()).settings(patient)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_tasks_ask_in_both_directions_over_one_connection() {
    let (a, b) = (start(node()).await, start(node()).await);
    let mut tasks = tokio::task::JoinSet::new();
    for task in 0..32 {
        let echo = if task % 2 == 0 { echo_on(&a, b.node()) } else { echo_on(&b, a.node()) };
        tasks.spawn(async move {
            for round in 0..200 {
                let text = format!("{task}-{round}");
                assert_eq!(echo.ask(|reply| Note::Echo(text.clone(), reply)).timeout(30 * SECOND).await, Ok(text));
            }
        });
    }
    tasks.join_all().await;
    assert_eq!((a.statistics().connections, b.statistics().connections), (1, 1));
    a.shutdown().await;
    assert_eq!(a.statistics().in_doubt, 0);
}

#[tokio::test]
async fn nodes_of_one_authority_talk() {
    let ours = Authority::new();
    let a = start(node().tls(ours.issue("127.0.0.1", &ours))).await;
    let b = start(node().tls(ours.issue("127.0.0.1", &ours))).await;
    let long = echo_on(&a, b.node()).ask(|reply| Note::Long(1 << 20, reply)).timeout(30 * SECOND);
    assert_eq!(long.await.unwrap().len(), 1 << 20);

    let by_name = || ours.issue("actors.internal", &ours).server_name("actors.internal").unwrap();
    let (c, d) = (start(node().tls(by_name())).await, start(node().tls(by_name())).await);
    ping(&echo_on(&c, d.node())).await.unwrap();
}

#[tokio::test]
async fn a_node_without_a_good_certificate_is_refused_in_either_role() {
    let (ours, theirs) = (Authority::new(), Authority::new());
    let good = start(node().tls(ours.issue("127.0.0.1", &ours))).await;
    // It trusts us, so only our own checks stand in its way.
    let stranger = start(node().tls(theirs.issue("127.0.0.1", &ours))).await;
    let misnamed = start(node().tls(ours.issue("elsewhere", &ours))).await;
    let plain = start(node()).await;
    for (from, to) in [(&stranger, &good), (&good, &stranger), (&good, &misnamed), (&plain, &good), (&good, &plain)] {
        assert_eq!(ping(&echo_on(from, to.node())).await, Err(SendError::Unreachable.into()), "{from:?} to {to:?}");
    }
    assert_eq!(good.statistics().connections, 0);
}

#[tokio::test]
async fn a_caller_that_shows_no_certificate_is_refused() {
    use rustls::pki_types::PrivateKeyDer;
    use std::sync::Arc;

    let ours = Authority::new();
    let good = start(node().tls(ours.issue("127.0.0.1", &ours))).await;
    let mut roots = rustls::RootCertStore::empty();
    roots.add(ours.0.der().clone()).unwrap();
    let client = rustls::ClientConfig::builder_with_provider(quorate_tls::Setup::default().provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let key = PrivateKeyDer::try_from(ours.0.key().serialize_der()).unwrap();
    let server = rustls::ServerConfig::builder_with_provider(quorate_tls::Setup::default().provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![ours.0.der().clone()], key);
    let anonymous = start(node().tls(Tls::from_configs(Arc::new(client), Arc::new(server.unwrap())))).await;
    assert_eq!(ping(&echo_on(&anonymous, good.node())).await, Err(SendError::Unreachable.into()));
    assert_eq!(good.statistics().connections, 0);
}

#[test]
fn files_that_are_not_certificates_are_named() {
    let error = Tls::from_pem(b"nothing", b"", b"").unwrap_err();
    assert_eq!(error.to_string(), "can't use the authorities: found no certificate in PEM format");
}

#[tokio::test]
async fn a_caller_must_have_a_certificate_for_the_name_that_it_advertises() {
    let ours = Authority::new();
    let plain = || ours.issue("127.0.0.1", &ours);
    for tls in [plain(), plain().server_name("actors.internal").unwrap()] {
        let (good, misnamed) = (start(node().tls(tls)).await, start(node().tls(ours.issue("elsewhere", &ours))).await);
        let mut events = events(&misnamed);
        assert_eq!(ping(&echo_on(&misnamed, good.node())).await, Err(SendError::Unreachable.into()));
        let event = format!("{:?}", events.expect().await);
        assert!(event.contains(&format!("certificate is not for the host of {}", misnamed.node())), "{event}");
    }
}

#[tokio::test]
async fn the_name_is_checked_on_both_wires_unless_any_is_allowed() {
    let ours = Authority::new();
    let plain = || ours.issue("127.0.0.1", &ours);
    for (tls, is_let_in) in [(plain(), false), (plain().allow_any_caller_name(), true)] {
        let (good, misnamed) = (start(node().tls(tls)).await, start(node().tls(ours.issue("elsewhere", &ours))).await);
        let _wires = [&good, &misnamed].map(|node| ProtoActor::builder(node).start().unwrap());
        for scheme in ["", "protoactor://"] {
            let (mut events, peer) = (events(&misnamed), format!("{scheme}{}", good.node()));
            let _watch = misnamed.address::<Note>(&peer, "echo").pid().watch(drop);
            let is_outcome = |it: &_| matches!(it, PeerEvent::Connected { node, .. } | PeerEvent::Unreachable { node, .. } if *node == peer);
            let event = events.expect_matching(is_outcome).await;
            assert_eq!(matches!(event, PeerEvent::Connected { .. }), is_let_in, "{event:?}");
        }
    }
}

const SHARED: &str = "actors.internal";

/// Whether a node on 127.0.0.1 lets in a peer on that host, and whether it dials one.
async fn accepts_and_dials(own: &Tls, peer: &Tls) -> [bool; 2] {
    let mut outcomes = [false; 2];
    for (to, outcome) in outcomes.iter_mut().enumerate() {
        let [own, peer] = [own, peer].map(|tls| node().tls(tls.clone().server_name(SHARED).unwrap()));
        let nodes = [start(own).await, start(peer).await];
        *outcome = ping(&echo_on(&nodes[1 - to], nodes[to].node())).timeout(30 * SECOND).await.is_ok();
    }
    outcomes
}

#[tokio::test]
async fn with_a_server_name_certificates_that_name_nodes_still_bind_them() {
    let ours = Authority::new();
    let issue = |host| ours.issue(&format!("{SHARED} {host}"), &ours);
    let (named, misnamed, nameless) = (issue("127.0.0.1"), issue("elsewhere"), issue(""));
    assert_eq!(accepts_and_dials(&named, &misnamed).await, [false; 2]);
    assert_eq!(accepts_and_dials(&named, &issue("127.0.0.1")).await, [true; 2]);
    assert_eq!(accepts_and_dials(&named, &nameless).await, [true; 2]);
    assert_eq!(accepts_and_dials(&misnamed, &issue("pod-7")).await, [true; 2]);
    let strict = named.clone().require_node_names();
    assert_eq!(accepts_and_dials(&strict, &nameless).await, [false; 2]);
    assert_eq!(accepts_and_dials(&strict, &named).await, [true; 2]);
    assert_eq!(accepts_and_dials(&named.allow_any_caller_name(), &misnamed).await, [true; 2]);
}

#[tokio::test(start_paused = true)]
async fn nodes_may_share_a_certificate_that_names_only_some_of_them() {
    let (ours, world) = (Authority::new(), World::default());
    // One has a renewed copy.
    let tls = || ours.issue(&format!("{SHARED} a"), &ours).server_name(SHARED).unwrap();
    let (a, b) = (start(world.node("a:1").tls(tls())).await, start(world.node("b:1").tls(tls())).await);
    ping(&echo_on(&b, a.node())).await.unwrap();
}

#[tokio::test]
async fn an_error_says_that_a_certificate_was_refused() {
    let ours = Authority::new();
    let good = start(node().tls(ours.issue("127.0.0.1", &ours))).await;
    let misnamed = start(node().tls(ours.issue("elsewhere", &ours))).await;
    for (from, to) in [(&good, &misnamed), (&misnamed, &good)] {
        let error = ping(&echo_on(from, to.node())).explained().await.unwrap_err().to_string();
        assert!(error.contains("certificate"), "{error}");
    }
}
