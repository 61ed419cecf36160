//! TLS over real sockets: who may talk to whom, and what the errors say.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::support::*;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_peer::Denial;
use quorate_peer::*;
use quorate_tls::Roots;
use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
use rustls::pki_types::CertificateDer;

const SERVER_NAME: &str = "server.dc1.consul";
const WRONG_NAME: &str = "certificate is valid for client.dc1.consul, not server.dc1.consul";
const UNKNOWN_CA: &str = "x509: certificate signed by unknown authority; add the certificate of its CA to ca_file";

/// A CA that signs certificates.
struct Ca {
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

impl Ca {
    fn new(name: &str) -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).unwrap().der().clone();
        Self { certificate, issuer: Issuer::new(params, key) }
    }

    fn sign(&self, name: &str) -> OwnCertificate {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        OwnCertificate::new(vec![certificate.der().clone()], &key.into()).unwrap()
    }

    /// All that can be verified is verified.
    fn strict(&self, name: &str) -> TlsSettings {
        TlsSettings {
            own: Some(self.sign(name)),
            authorities: Roots::from_iter([self.certificate.clone()]),
            verify_incoming: true,
            verify_outgoing: true,
            server_name: Some(SERVER_NAME.to_owned()),
            ..TlsSettings::default()
        }
    }
}

/// A server on the loopback interface.
fn serve_with(tls: Arc<Tls>) -> (Server, Target) {
    let endpoint = node(identity(2), tls);
    let at = "127.0.0.1:0".parse().unwrap();
    let server = endpoint.listen(at, Limits::default(), Arc::new(Answers::default())).unwrap();
    let to = target(2, server.address());
    (server, to)
}

fn node(identity: Identity, tls: Arc<Tls>) -> Endpoint {
    Endpoint::new(Host::real(), identity, tls, &Registry::default())
}

fn tls(settings: TlsSettings) -> Arc<Tls> {
    Arc::new(Tls::new(&Host::real(), settings).unwrap())
}

/// Calls a server with these settings from a node with those. Returns the error without the address.
async fn try_call(server: TlsSettings, caller: TlsSettings, role: Role) -> Result<(), String> {
    let (_server, to) = serve_with(tls(server));
    let caller = node(Identity { role, ..identity(1) }, tls(caller));
    match caller.call(&to, call(ECHO, vec![1; 100_000])).await {
        Ok(answer) => {
            assert_eq!(answer, vec![1; 100_000]);
            Ok(())
        }
        Err(error) => Err(error.to_string().split_once(": ").unwrap().1.to_owned()),
    }
}

#[tokio::test]
async fn both_sides_verify_each_other() {
    let ours = Ca::new("ours");
    assert_eq!(try_call(ours.strict(SERVER_NAME), ours.strict(SERVER_NAME), Role::Server).await, Ok(()));
    // The certificate of a client agent is good enough for a client agent.
    let agent = "client.dc1.consul";
    assert_eq!(try_call(ours.strict(SERVER_NAME), ours.strict(agent), Role::Client).await, Ok(()));
    let error = try_call(ours.strict(SERVER_NAME), ours.strict(agent), Role::Server).await.unwrap_err();
    let expected =
        "is not accepted as a server: its certificate is not valid for server.dc1.consul, as a server's must be";
    assert!(error.ends_with(expected), "{error}");
    // And not for a server.
    let error = try_call(ours.strict(agent), ours.strict(agent), Role::Client).await.unwrap_err();
    assert!(error.starts_with("TLS failed: ") && error.contains(WRONG_NAME), "{error}");
}

#[tokio::test]
async fn strangers_are_refused() {
    let ours = Ca::new("ours");
    let theirs = Ca::new("theirs");
    let error = try_call(theirs.strict(SERVER_NAME), ours.strict(SERVER_NAME), Role::Server).await.unwrap_err();
    assert!(error.starts_with("TLS failed: ") && error.contains(UNKNOWN_CA), "{error}");
    let careless = || TlsSettings { own: Some(theirs.sign(SERVER_NAME)), ..ours.strict(SERVER_NAME) };
    let error = try_call(ours.strict(SERVER_NAME), careless(), Role::Server).await.unwrap_err();
    assert!(error.starts_with("TLS failed: remote error: tls: unknown certificate authority; "), "{error}");
    let anonymous = || TlsSettings { own: None, verify_incoming: false, ..ours.strict(SERVER_NAME) };
    let error = try_call(ours.strict(SERVER_NAME), anonymous(), Role::Client).await.unwrap_err();
    assert!(error.starts_with("TLS failed: remote error: tls: certificate required; "), "{error}");
}

#[tokio::test]
async fn one_port_serves_plain_and_tls_unless_it_verifies() {
    let ours = Ca::new("ours");
    let offered = || TlsSettings { own: Some(ours.sign("any.name")), ..TlsSettings::default() };
    let any_name = || TlsSettings {
        authorities: Roots::from_iter([ours.certificate.clone()]),
        verify_outgoing: true,
        ..TlsSettings::default()
    };
    assert_eq!(try_call(offered(), TlsSettings::default(), Role::Server).await, Ok(()));
    assert_eq!(try_call(offered(), any_name(), Role::Server).await, Ok(()));
    assert_eq!(
        try_call(ours.strict(SERVER_NAME), TlsSettings::default(), Role::Server).await.unwrap_err(),
        "the connection was refused: this server accepts only connections with TLS (its verify_incoming is set); set \
         verify_outgoing on the calling node"
    );
    assert_eq!(
        try_call(TlsSettings::default(), any_name(), Role::Server).await.unwrap_err(),
        "the connection was refused: this server has no certificate and accepts only connections without TLS"
    );
}

#[tokio::test]
async fn certificates_are_replaced_in_service() {
    let old = Ca::new("old");
    let new = Ca::new("new");
    let server_tls = tls(old.strict(SERVER_NAME));
    let (server, to) = serve_with(server_tls.clone());
    let caller_tls = tls(old.strict(SERVER_NAME));
    let connect = || node(identity(1), caller_tls.clone());
    let open = connect();
    assert!(open.call(&to, call(ECHO, "")).await.is_ok());

    let broken = TlsSettings { authorities: Roots::default(), ..new.strict(SERVER_NAME) };
    assert_eq!(Tls::new(&Host::real(), broken).err(), Some(TlsError::NoCa));

    server_tls.replace(&tls(new.strict(SERVER_NAME)));
    assert!(open.call(&to, call(ECHO, "")).await.is_ok(), "an open connection continues");
    assert!(connect().call(&to, call(ECHO, "")).await.is_err());
    caller_tls.replace(&tls(new.strict(SERVER_NAME)));
    assert!(connect().call(&to, call(ECHO, "")).await.is_ok());
    server.stop(Duration::from_secs(1)).await;
}

#[tokio::test]
async fn a_process_that_is_gone_is_noticed_over_real_sockets() {
    let ours = Ca::new("ours");
    let (server, to) = serve_with(tls(ours.strict(SERVER_NAME)));
    let caller = node(identity(1), tls(ours.strict(SERVER_NAME)));
    let to = Target { address: to.address.replace("127.0.0.1", "localhost"), ..to };
    let mut monitor = caller.monitor(&to, Duration::from_secs(1));
    assert_eq!(monitor.changed().await, Reach::Open);
    drop(server);
    while monitor.changed().await != Reach::Gone {}
}

/// A server that trusts an issuer, and answers each enrolment with its request.
#[derive(Clone)]
struct Issuing(CertificateDer<'static>, Answers);

impl Handler for Issuing {
    fn call(&self, request: Request) -> BoxFuture<'static, Result<Bytes, Refusal>> {
        self.1.call(request)
    }

    fn registrar(&self) -> Option<Arc<dyn Registrar>> {
        Some(Arc::new(self.clone()))
    }
}

impl Registrar for Issuing {
    fn issuers(&self) -> Vec<CertificateDer<'static>> {
        vec![self.0.clone()]
    }

    fn enrol(&self, request: Bytes, _: SocketAddr) -> BoxFuture<'static, Result<Bytes, Denial>> {
        Box::pin(async { if request.is_empty() { Err("no".into()) } else { Ok(request) } })
    }
}

fn serve_issuing(settings: TlsSettings, issuer: &Ca) -> (Server, Target) {
    let handler = Arc::new(Issuing(issuer.certificate.clone(), Answers::default()));
    let server = node(identity(2), tls(settings)).listen("127.0.0.1:0".parse().unwrap(), Limits::default(), handler);
    let server = server.unwrap();
    let to = target(2, server.address());
    (server, to)
}

fn without_certificate(ca: &Ca) -> Arc<Tls> {
    tls(TlsSettings { own: None, verify_incoming: false, ..ca.strict(SERVER_NAME) })
}

#[tokio::test]
async fn without_a_certificate_a_node_can_enrol_and_do_nothing_else() {
    let ours = Ca::new("ours");
    let issuer = Ca::new("issuer");
    let host = Host::real();
    let (_server, to) = serve_issuing(ours.strict(SERVER_NAME), &issuer);
    let caller = without_certificate(&ours);
    let problem = async |to: &Target, request| {
        enrol(&host, &caller, &to.address, request, &false.into()).await.unwrap_err().problem
    };
    assert_eq!(enrol(&host, &caller, &to.address, b"please", &false.into()).await.unwrap(), "please");
    assert_eq!(problem(&to, b"").await, DialProblem::Denied("no".to_owned()));

    let client = node(Identity { role: Role::Client, ..identity(1) }, caller.clone());
    let ((), called) = tokio::join!(caller.refused(), client.call(&to, call(ECHO, "")));
    assert!(called.unwrap_err().to_string().contains("remote error: tls: certificate required"));

    let (_server, to) = serve_with(tls(ours.strict(SERVER_NAME)));
    assert!(problem(&to, b"please").await.to_string().contains("this server issues no certificates"));
    // The request has a secret, which only a server may see.
    let (_server, to) = serve_issuing(ours.strict("client.dc1.consul"), &issuer);
    assert!(problem(&to, b"please").await.to_string().contains(WRONG_NAME));
}

#[tokio::test]
async fn an_issued_certificate_is_never_a_servers_whatever_its_name() {
    let ours = Ca::new("ours");
    let issuer = Ca::new("issuer");
    let issued = without_certificate(&ours);
    issued.present(&issuer.sign(SERVER_NAME));
    issued.replace(&without_certificate(&ours));
    let try_call = async |to: &Target, role, tls: &Arc<Tls>| {
        let called = node(Identity { role, ..identity(1) }, tls.clone()).call(to, call(ECHO, "")).await;
        called.map(drop).map_err(|error| error.to_string())
    };
    for server_name in [Some(SERVER_NAME.to_owned()), None] {
        let (_server, to) = serve_issuing(TlsSettings { server_name, ..ours.strict(SERVER_NAME) }, &issuer);
        assert_eq!(try_call(&to, Role::Client, &issued).await, Ok(()));
        assert_eq!(try_call(&to, Role::Server, &tls(ours.strict(SERVER_NAME))).await, Ok(()));
        let error = try_call(&to, Role::Server, &issued).await.unwrap_err();
        assert!(error.ends_with("not accepted as a server: its certificate was issued to a client agent"), "{error}");
    }
    let impostor = TlsSettings { own: Some(issuer.sign(SERVER_NAME)), ..ours.strict(SERVER_NAME) };
    let (_server, to) = serve_issuing(impostor, &issuer);
    assert!(try_call(&to, Role::Client, &issued).await.unwrap_err().contains(UNKNOWN_CA));
}

#[test]
fn settings_that_make_no_sense_are_refused() {
    let ours = Ca::new("ours");
    let error = |settings| Tls::new(&Host::real(), settings).unwrap_err();
    assert_eq!(error(TlsSettings { verify_outgoing: true, ..TlsSettings::default() }), TlsError::NoCa);
    assert_eq!(error(TlsSettings { own: None, ..ours.strict(SERVER_NAME) }), TlsError::NoCertificate);
    let name = "no name".to_owned();
    assert_eq!(
        error(TlsSettings { server_name: Some(name.clone()), ..ours.strict(SERVER_NAME) }),
        TlsError::Name(name)
    );
}

#[tokio::test]
async fn all_nodes_may_share_one_certificate_that_is_its_own_ca() {
    let shared = || {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new([SERVER_NAME.to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        OwnCertificate::new(vec![params.self_signed(&key).unwrap().der().clone()], &key.into()).unwrap()
    };
    let settings = |own: &OwnCertificate, trusted: &OwnCertificate| TlsSettings {
        own: Some(own.clone()),
        authorities: Roots::from_iter([trusted.certificate().clone()]),
        ..Ca::new("unused").strict(SERVER_NAME)
    };
    let ours = shared();
    let theirs = shared();
    assert_eq!(try_call(settings(&ours, &ours), settings(&ours, &ours), Role::Server).await, Ok(()));
    let error = try_call(settings(&ours, &ours), settings(&theirs, &ours), Role::Server).await.unwrap_err();
    assert!(error.contains("unknown certificate authority"), "{error}");
    let error = try_call(settings(&theirs, &ours), settings(&ours, &ours), Role::Server).await.unwrap_err();
    assert!(error.contains(UNKNOWN_CA), "{error}");
}
