//! The certificates and CAs that an agent uses, and who renews each.

use std::sync::Arc;

use quorate_config::Settings;
use quorate_http::tls::Tls;
use quorate_mysql::TlsMode;
use quorate_node::Handle;
use quorate_tls::{OwnCertificate, Roots, Validity, files, pem};

const RELOAD: &str = "replace it, and run `quorate reload`";
/// Replacing a CA in one go would cut off everybody who has not done so yet.
const ROTATE: &str = "add a new CA beside it everywhere, then replace the certificates that it has signed, and only then \
    remove it; run `quorate reload` after each change";
const RESTART: &str = "replace it, and restart the agent";

/// Who replaces a certificate.
#[derive(Clone, Copy)]
pub(super) enum Renewal {
    Manual,
    /// The cluster, before only this fraction of its life is left.
    Automatic {
        overdue_part: i64,
    },
}

/// Certificates are renewed with at least three tenths of their life left.
const ISSUED: Renewal = Renewal::Automatic { overdue_part: 5 };
/// Roots are renewed when a tenth is left.
const ROOT: Renewal = Renewal::Automatic { overdue_part: 20 };

/// Certificates that are used together.
enum Group {
    /// A certificate with its intermediates. It ends with the first of them.
    Chain(Vec<Validity>),
    /// CAs, of which a peer needs one.
    Bundle(Vec<Validity>),
}

/// One use of certificates.
pub(super) struct Source {
    /// Its name in the gauge and in the log.
    pub(super) label: &'static str,
    pub(super) renewal: Renewal,
    /// What the operator should do before it expires.
    pub(super) remedy: &'static str,
    read: Box<dyn Fn() -> Group + Send + Sync>,
}

impl Source {
    fn new(label: &'static str, remedy: &'static str, read: impl Fn() -> Group + Send + Sync + 'static) -> Self {
        Self { label, renewal: Renewal::Manual, remedy, read: Box::new(read) }
    }

    fn renewed(self, renewal: Renewal) -> Self {
        Self { renewal, ..self }
    }

    /// `None` if this use has no certificate now. Bundles often keep old CAs, so those that expired before `since`
    /// count only if there is no other.
    pub(super) fn first_to_expire(&self, since: i64) -> Option<Validity> {
        match (self.read)() {
            Group::Chain(all) => all.into_iter().min_by_key(|it| it.not_after),
            Group::Bundle(all) => all.into_iter().min_by_key(|it| (it.not_after < since, it.not_after)),
        }
    }
}

/// The parts of an agent that have certificates.
pub(in crate::agent) struct InUse<'a> {
    pub(in crate::agent) settings: &'a Settings,
    pub(in crate::agent) node: &'a Handle,
    pub(in crate::agent) node_tls: &'a Arc<quorate_peer::Tls>,
    pub(in crate::agent) https: Option<&'a Arc<Tls>>,
    pub(in crate::agent) grpc: Option<&'a Arc<Tls>>,
    pub(in crate::agent) failover_api: Option<&'a Arc<Tls>>,
}

impl InUse<'_> {
    pub(super) fn sources(self) -> Vec<Source> {
        let mut sources = Vec::from(between_nodes(self.node_tls));
        sources.extend(self.https.into_iter().flat_map(|tls| served(tls, "https", "https_ca")));
        sources.extend(self.grpc.into_iter().flat_map(|tls| served(tls, "grpc", "grpc_ca")));
        sources.extend(self.failover_api.into_iter().flat_map(|tls| served(tls, "failover_api", "failover_api_ca")));
        sources.extend(of_cluster(self.node));
        sources.push(for_auth_methods(self.node.clone()));
        let failover = self.settings.failover.as_ref();
        let lease = self.settings.lease.as_ref();
        let database = failover.map(|it| &it.database).or(lease.map(|it| &it.database));
        sources.extend(database.into_iter().flat_map(|database| for_databases(&database.tls)));
        let consul = failover.and_then(|failover| failover.consul.as_ref());
        sources.extend(consul.into_iter().flat_map(|consul| for_consul(&consul.tls)));
        let introductions = self.settings.certificates.introductions.as_ref();
        sources.extend(introductions.map(|introductions| for_identity_provider(&introductions.method)));
        sources
    }
}

fn between_nodes(tls: &Arc<quorate_peer::Tls>) -> [Source; 3] {
    let [own, ca, issued] = [(); 3].map(|()| tls.clone());
    let stuck = "the servers should have renewed it; the log says why that fails";
    [
        Source::new("internal_rpc", RELOAD, move || Group::Chain(validities(&own.configured_chain()))),
        Source::new("internal_rpc_ca", ROTATE, move || {
            let all = of_roots(&ca.authorities());
            // An expired CA may be the one that has signed this node's certificate.
            if ca.trusts_own_certificate() { Group::Bundle(all) } else { Group::Chain(all) }
        }),
        Source::new("issued", stuck, move || Group::Chain(validities(&issued.issued_chain()))).renewed(ISSUED),
    ]
}

fn served(tls: &Arc<Tls>, label: &'static str, ca_label: &'static str) -> [Source; 2] {
    let own = tls.clone();
    let ca = tls.clone();
    [
        Source::new(label, RELOAD, move || Group::Chain(of_own(own.configured_certificate()))),
        Source::new(ca_label, ROTATE, move || Group::Bundle(of_roots(&ca.authorities()))),
    ]
}

/// The CAs in the state.
fn of_cluster(node: &Handle) -> [Source; 3] {
    let source = |label, remedy, read: fn(&Handle) -> Option<String>| {
        let node = node.clone();
        Source::new(label, remedy, move || Group::Chain(of_pem(read(&node).unwrap_or_default().as_bytes())))
    };
    let set_config = "replace it with `quorate connect ca set-config -config-file=FILE`";
    let stuck = "the primary datacenter should have renewed it; the leader's log says why that fails";
    [
        source("agent_ca", "it is replaced when a client agent next asks for a certificate", Handle::agent_ca_root)
            .renewed(ROOT),
        source("service_ca_root", set_config, Handle::service_ca_root).renewed(ROOT),
        source("service_ca_intermediate", stuck, Handle::service_ca_intermediate).renewed(ISSUED),
    ]
}

fn for_databases(tls: &quorate_mysql::Tls) -> [Source; 2] {
    let client = tls.client.as_ref().filter(|_| tls.mode != TlsMode::Off);
    let own = client.map(|client| of_pem(&client.chain_pem)).unwrap_or_default();
    let cas = tls.authorities_pem.as_deref().filter(|_| tls.mode == TlsMode::Verified).map(of_pem).unwrap_or_default();
    fixed(("failover_database", own), ("failover_database_ca", cas))
}

/// The client has just read the same files, and has reported their errors.
fn for_consul(tls: &quorate_api::client::TlsSettings) -> [Source; 2] {
    let paths = tls.certificate_file.as_deref().zip(tls.key_file.as_deref());
    let own = paths.and_then(|(certificate, key)| files::own_certificate(certificate, key).ok());
    let cas = files::roots(tls.authority_file.as_deref(), tls.authority_directory.as_deref()).unwrap_or_default();
    fixed(("failover_consul", of_own(own)), ("failover_consul_ca", of_roots(&cas)))
}

fn for_auth_methods(node: Handle) -> Source {
    Source::new(
        "auth_method_ca",
        "replace it with `quorate acl auth-method update -name=NAME -config=@FILE`",
        move || {
            Group::Bundle(
                node.stored_auth_methods().iter().flat_map(|method| of_method(&method.config.exposed)).collect(),
            )
        },
    )
}

/// The CAs of the provider of intro tokens.
fn for_identity_provider(method: &str) -> Source {
    let cas = of_method(method);
    Source::new("auto_config_ca", RESTART, move || Group::Bundle(cas.clone()))
}

/// A certificate and CAs that are read only at the start.
fn fixed((label, own): (&'static str, Vec<Validity>), (ca_label, cas): (&'static str, Vec<Validity>)) -> [Source; 2] {
    [
        Source::new(label, RESTART, move || Group::Chain(own.clone())),
        Source::new(ca_label, RESTART, move || Group::Bundle(cas.clone())),
    ]
}

fn validities<'a, Der: AsRef<[u8]> + 'a>(certificates: impl IntoIterator<Item = &'a Der>) -> Vec<Validity> {
    certificates.into_iter().filter_map(|certificate| Validity::of(certificate.as_ref())).collect()
}

fn of_own(own: Option<OwnCertificate>) -> Vec<Validity> {
    own.map(|own| validities(&own.certified_key().cert)).unwrap_or_default()
}

fn of_roots(roots: &Roots) -> Vec<Validity> {
    validities(roots.certificates())
}

/// The certificates in the JSON of an auth method, whichever key its type has them in.
fn of_method(json: &str) -> Vec<Validity> {
    of_pem(json.replace("\\r", "").replace("\\n", "\n").replace('"', "\n").as_bytes())
}

fn of_pem(text: &[u8]) -> Vec<Validity> {
    validities(&pem::certificates(text).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ca_that_had_expired_at_the_start_counts_only_if_there_is_no_other() {
        let first = |ends: &'static [i64]| {
            let validity = |end: &i64| Validity { subject: String::new(), not_before: 0, not_after: *end };
            let source = Source::new("", "", move || Group::Bundle(ends.iter().map(validity).collect()));
            source.first_to_expire(100).map(|validity| validity.not_after)
        };
        assert_eq!([first(&[]), first(&[50]), first(&[300, 50, 200])], [None, Some(50), Some(200)]);
    }
}
