//! Certificates that servers issue to client agents: who gets one, renewal, and rotation.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use quorate_base::metrics::Registry;
use quorate_base::{Host, MemoryDisk, WallClock};
use quorate_fakes::MemoryNetwork;
use quorate_gossip::Gossip;
use quorate_node::extension::Predecessors;
use quorate_node::*;
use quorate_peer::{Endpoint, Identity, OwnCertificate, Target, Tls, TlsSettings};
use quorate_protocol::*;
use quorate_state::{FORMAT_NEWEST, Operation, Response, Root, ServiceCa, ServiceRoot};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::world::{self, SERVERS, ip, until};

const SERVER_NAME: &str = "server.dc1.consul";
const CLIENT: u8 = 4;
const LIFETIME: Duration = Duration::from_secs(10);
const ROOT_LIFETIME: Duration = Duration::from_secs(120);

/// A wall clock that follows the paused one.
struct Wall(Instant);

impl WallClock for Wall {
    fn now_ms(&self) -> u64 {
        1_800_000_000_000 + self.0.elapsed().as_millis() as u64
    }
}

/// Three servers that verify their callers, and the machine of a client agent.
pub(super) struct Closed {
    pub(super) servers: Vec<(Handle, Cluster)>,
    network: MemoryNetwork,
    host: Host,
    /// The client agent's.
    tls: Arc<Tls>,
}

impl Closed {
    pub(super) async fn start(change: impl Fn(&mut Config)) -> Self {
        let network = MemoryNetwork::new(1);
        let wall = Arc::new(Wall(Instant::now()));
        let host = |number: u8| {
            let network = network.switch_on(ip(number), Arc::new(AtomicBool::new(true)));
            let disk = Arc::new(MemoryDisk::new(1 << 30));
            Host { network, disk, wall: wall.clone(), ..Host::seeded(number.into()) }
        };
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let operator = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let tls = |host: &Host, own: Option<OwnCertificate>| {
            let authorities = [operator.der().clone()].into_iter().collect();
            let server_name = Some(SERVER_NAME.to_owned());
            let verify_incoming = own.is_some();
            let settings = TlsSettings { own, authorities, verify_incoming, server_name, ..TlsSettings::default() };
            Arc::new(Tls::new(host, settings).unwrap())
        };
        let mut servers = Vec::new();
        for number in SERVERS {
            let host = host(number);
            let key = KeyPair::generate().unwrap();
            let certificate = CertificateParams::new([SERVER_NAME.to_owned()]).unwrap().signed_by(&key, &operator);
            let own = OwnCertificate::new(vec![certificate.unwrap().der().clone()], &key.into()).unwrap();
            let usual = Issuing::new("consul".to_owned());
            let issuing =
                Some(Issuing { accepts_tokens: true, lifetime: LIFETIME, root_lifetime: ROOT_LIFETIME, ..usual });
            let mut config = Config { issuing, ..world::config(number, Registry::default()) };
            change(&mut config);
            let cluster = ClusterConfig { tls: tls(&host, Some(own)), ..world::cluster(&host, number) };
            servers.push(start_cluster(config, cluster, Vec::new(), &host).await.unwrap());
        }
        let host = host(CLIENT);
        Self { servers, tls: tls(&host, None), network, host }
    }

    /// The client agent's enrolment at a server.
    fn enrolment(&self, server: u8) -> Enrolment {
        Enrolment {
            in_use: None,
            host: self.host.clone(),
            tls: self.tls.clone(),
            datacenter: "dc1".to_owned(),
            names: CertificateNames { node: format!("n{CLIENT}"), ..CertificateNames::default() },
            servers: vec![format!("{}:8300", ip(server))],
            discovery: Vec::new(),
            fallback: None,
            credential: Credential::AgentToken,
            files: IssuedFiles(format!("/from-{server}").into()),
        }
    }

    /// Starts the client agent, which renews its certificate from then on.
    async fn start_client(&self, enrolment: Enrolment, due: Renewal) -> (Handle, Cluster) {
        let config = world::config(CLIENT, Registry::default());
        let cluster = ClusterConfig { tls: self.tls.clone(), ..world::cluster(&self.host, CLIENT) };
        let (node, cluster) = start_cluster(config, cluster, Vec::new(), &self.host).await.unwrap();
        self.host.spawn(enrolment.keep(node.identities().clone(), due, |_| {}));
        (node, cluster)
    }

    /// Whether all servers accept a new connection with the client agent's certificate.
    async fn is_accepted(&self) -> bool {
        let name = "n".to_owned();
        let datacenter = "dc1".to_owned();
        let role = quorate_peer::Role::Client;
        let identity = Identity { id: NodeId::max(), name, datacenter, role, cluster: None };
        // An endpoint would keep its connection.
        let endpoint = Endpoint::new(self.host.clone(), identity, self.tls.clone(), &Registry::default());
        for number in SERVERS {
            let to =
                Target { id: NodeId::from_u128(number.into()), name: None, address: format!("{}:8300", ip(number)) };
            if let Err(error) = endpoint.reach(&to).await {
                println!("server {number}: {error}");
                return false;
            }
        }
        true
    }

    async fn roots(&self, request: CaRequest) -> Result<Vec<Root>, Refusal> {
        match self.servers[0].0.serve(Request::local(Body::Ca(request))).await.reply().await? {
            Reply::Roots(roots) => Ok(roots),
            other => panic!("{other:?}"),
        }
    }

    /// Why a request is refused on a connection without a certificate. The caller claims to be a node itself.
    async fn refusal(&self, body: Body) -> String {
        let request = message::encode_request(&Request::by(Caller::itself(), body), FORMAT_NEWEST).unwrap();
        let answer = quorate_peer::enrol(&self.host, &self.tls, "10.0.0.1:8300", &request, &false.into()).await;
        answer.expect_err("it is refused").to_string()
    }
}

fn sign(dns_name: &str, address: u8) -> Body {
    let dns_names = vec![dns_name.to_owned()];
    let ip_addresses = vec![ip(address)];
    let names = CertificateNames { node: "a".to_owned(), dns_names, ip_addresses };
    let public_key = KeyPair::generate().unwrap().public_key_raw().into();
    Body::Ca(CaRequest::Sign(Applicant { names, public_key, private_key: Default::default() }))
}

#[tokio::test(start_paused = true)]
async fn any_server_enrols_an_agent_and_answers_nothing_else_without_a_certificate() {
    let closed = Closed::start(|_| {}).await;
    for server in SERVERS {
        closed.enrolment(server).begin(&Caller::anonymous()).await.unwrap();
        until("the certificate is accepted", async || closed.is_accepted().await).await;
    }
    assert_eq!(closed.roots(CaRequest::Roots).await.unwrap().len(), 1);
    let others = [CaRequest::Roots, CaRequest::Rotate].map(Body::Ca);
    for body in others.into_iter().chain([Body::Counts, Body::Save(Consistency::Default)]) {
        assert!(closed.refusal(body).await.ends_with("a node without a certificate can only ask for one"));
    }
    assert!(closed.refusal(sign(SERVER_NAME, CLIENT)).await.ends_with("is a name of servers"));
    assert!(closed.refusal(sign("a", 2)).await.ends_with("10.0.0.2 is the address of a server"));
}

#[tokio::test(start_paused = true)]
async fn a_token_is_not_enough_unless_the_servers_say_so() {
    let closed = Closed::start(|config| config.issuing.as_mut().unwrap().accepts_tokens = false).await;
    assert!(closed.refusal(sign("a", CLIENT)).await.ends_with("set auto_encrypt.allow_tls"));
}

#[tokio::test(start_paused = true)]
async fn every_server_has_the_leader_check_the_token() {
    let acl =
        AclConfig { default_policy: DefaultPolicy::Deny, initial_management: "root".into(), ..AclConfig::default() };
    let closed = Closed::start(|config| config.acl = Some(acl.clone())).await;
    for server in SERVERS {
        let enrolment = closed.enrolment(server);
        assert!(timeout(LIFETIME, enrolment.begin(&Caller::anonymous())).await.is_err());
        enrolment.begin(&Caller::with_token("root")).await.unwrap();
    }
    let refusal = closed.refusal(sign("a", CLIENT)).await;
    assert!(refusal.contains("Permission denied"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn an_agent_is_accepted_at_all_times_while_certificates_and_roots_expire() {
    let closed = Closed::start(|_| {}).await;
    let enrolment = closed.enrolment(1);
    let due = enrolment.begin(&Caller::anonymous()).await.unwrap();
    // Renewals must do without an enrolment.
    let _client = closed
        .start_client(Enrolment { credential: Credential::IntroTokenFile("/none".into()), ..enrolment }, due)
        .await;
    let first = closed.roots(CaRequest::Roots).await.unwrap();
    let started = Instant::now();
    while started.elapsed() < ROOT_LIFETIME + LIFETIME {
        sleep(LIFETIME / 4).await;
        assert!(closed.is_accepted().await, "after {:?}", started.elapsed());
    }
    let last = closed.roots(CaRequest::Roots).await.unwrap();
    assert!(last.len() == 1 && last != first, "{last:?}");
}

#[tokio::test(start_paused = true)]
async fn an_old_root_outlasts_what_it_signed_and_an_expired_certificate_is_replaced() {
    let closed = Closed::start(|_| {}).await;
    closed.enrolment(1).begin(&Caller::anonymous()).await.unwrap();
    let old = closed.roots(CaRequest::Roots).await.unwrap().remove(0);
    let roots = closed.roots(CaRequest::Rotate).await.unwrap();
    assert_eq!(roots.iter().map(|root| root.certificate == old.certificate).collect::<Vec<_>>(), [false, true]);
    sleep(LIFETIME - Duration::from_secs(2)).await;
    assert!(closed.is_accepted().await);
    sleep(Duration::from_secs(4)).await;
    assert!(!closed.is_accepted().await);
    assert_eq!(closed.roots(CaRequest::Roots).await.unwrap(), roots[..1]);

    // The agent starts with what it has kept.
    let due = closed.enrolment(1).begin(&Caller::anonymous()).await.unwrap();
    assert!(!closed.is_accepted().await);
    let (client, _cluster) = closed.start_client(closed.enrolment(1), due).await;
    until("it is served", async || client.serve(Request::local(Body::Counts)).await.reply().await.is_ok()).await;
}

#[tokio::test(start_paused = true)]
async fn a_distant_follower_accepts_the_first_certificate_of_a_new_root() {
    let closed = Closed::start(|_| {}).await;
    closed.roots(CaRequest::Roots).await.unwrap();
    let leader = SERVERS.into_iter().zip(&closed.servers).find(|(_, (node, _))| node.leads()).unwrap().0;
    closed.network.set_distance(ip(leader), ip(leader % 3 + 1), Duration::from_millis(200));
    closed.enrolment(leader).begin(&Caller::anonymous()).await.unwrap();
    assert!(closed.is_accepted().await);
}

#[tokio::test(start_paused = true)]
async fn the_number_of_roots_is_bounded() {
    let closed = Closed::start(|_| {}).await;
    closed.enrolment(1).begin(&Caller::anonymous()).await.unwrap();
    for count in 2..=quorate_state::ROOTS_MAX {
        assert_eq!(closed.roots(CaRequest::Rotate).await.unwrap().len(), count);
    }
    let refusal = closed.roots(CaRequest::Rotate).await.unwrap_err();
    assert!(refusal.to_string().starts_with("16 roots are still trusted"), "{refusal}");
}

/// Stands for Consul's way of asking.
struct NeverAsked;

impl extension::FallbackRegistrar for NeverAsked {
    fn kind(&self) -> &'static str {
        "a Consul server"
    }

    fn enrol<'a>(
        &'a self,
        server: SocketAddr,
        _: &'a Caller,
        _: &'a CaRequest,
    ) -> BoxFuture<'a, Result<Grant, EnrolmentError>> {
        panic!("{server} was asked as a server of Consul")
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_server_that_has_greeted_is_the_only_one_asked() {
    let closed = Closed::start(|_| {}).await;
    let network = &closed.host.network;
    let agent = Caller::anonymous();
    // This passes on a server's greeting, and nothing more.
    let mut relay = network.listen((ip(CLIENT), 8300).into()).unwrap();
    let stalling = async {
        let (mut caller, _) = relay.accept().await.unwrap();
        let mut server = network.connect((ip(1), 8300).into()).await.unwrap();
        server.write_u8(caller.read_u8().await.unwrap()).await.unwrap();
        timeout(Duration::from_secs(3), tokio::io::copy(&mut server, &mut caller)).await.unwrap_err();
    };
    closed.enrolment(2).begin(&agent).await.expect("the next server would answer at once");
    let mut enrolment = Enrolment { fallback: Some(Arc::new(NeverAsked)), ..closed.enrolment(CLIENT) };
    enrolment.servers.extend(closed.enrolment(2).servers);
    tokio::select! {
        () = stalling => {}
        _ = enrolment.begin(&agent) => panic!("the next server was asked"),
    }
}

struct Unreachable;

impl Predecessors for Unreachable {
    fn holder<'a>(&'a self, _: &'a Gossip, _: &'a Caller) -> BoxFuture<'a, Option<Result<Holder, Refusal>>> {
        Box::pin(async { None })
    }
}

#[tokio::test(start_paused = true)]
async fn the_ca_from_consul_counts_only_for_the_certificates_of_agents() {
    let closed = Closed::start(|config| config.predecessors = Some(Arc::new(Unreachable))).await;
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, "Consul");
    let consul = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let root = ServiceRoot { certificate: consul.pem(), is_active: true, ..ServiceRoot::default() };
    let set_ca = Operation::SetServiceCa(ServiceCa { roots: vec![root], ..ServiceCa::default() }.into());
    until("the CA is stored", async || closed.servers[0].0.propose(set_ca.clone()).await == Ok(Response::Flag(true)))
        .await;
    let present = |paths: &[&str]| {
        let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
        let key = KeyPair::generate().unwrap();
        let uri = |path| rcgen::SanType::URI(format!("spiffe://a.consul/{path}").try_into().unwrap());
        params.subject_alt_names.extend(paths.iter().map(uri));
        let certificate = params.signed_by(&key, &consul).unwrap().der().clone();
        closed.tls.present(&OwnCertificate::new(vec![certificate], &key.into()).unwrap());
    };
    let agent = "agent/client/dc/dc1/id/n";
    let service = "ns/default/dc/dc1/svc/web";
    present(&[agent]);
    until("all servers accept an agent", async || closed.is_accepted().await).await;
    for paths in [&[service][..], &[service, agent], &[agent, service], &["gateway/mesh/dc/dc1"], &[]] {
        present(paths);
        assert!(!closed.is_accepted().await, "{paths:?}");
    }
}
