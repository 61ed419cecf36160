//! Mutual TLS. Certificates are secrets of their own, so a new one changes no listener, and cuts no connection.

use quorate_mesh::Tree as _;
use quorate_mesh::model::{Mesh, TlsVersions};
use serde_json::{Value, json};

use super::{Planner, ads_without_timeout, extension};
use crate::inputs::{Data, Input};
use crate::resources::Kind;

const ROOTS: &str = "roots";

pub(super) struct MeshTls {
    /// Empty while the roots are not known.
    pub(super) cluster_id: String,
    incoming: TlsVersions,
    outgoing: TlsVersions,
}

impl MeshTls {
    /// Adds the roots.
    pub(super) fn plan(planner: &mut Planner<'_>, mesh: &Mesh) -> Self {
        let rules = mesh.tls.clone().unwrap_or_default();
        let incoming = rules.incoming.unwrap_or_default();
        let outgoing = rules.outgoing.unwrap_or_default();
        let roots = planner.read("the roots", Input::Roots);
        let Some(Data::Roots { cluster_id, pem }) = roots.as_deref() else {
            planner.is_guessing = true;
            return Self { cluster_id: String::new(), incoming, outgoing };
        };
        planner.add(Kind::Secret, json!({"name": ROOTS, "validation_context": {"trusted_ca": {"inline_string": pem}}}));
        Self { cluster_id: cluster_id.clone(), incoming, outgoing }
    }

    /// Matches the id of a service.
    pub(super) fn id(&self, datacenter: &str, service: &str) -> Value {
        json!({"exact": quorate_ca::service_id(&self.cluster_id, datacenter, service)})
    }

    /// The transport socket of a listener. It takes any certificate of the mesh; the intentions decide.
    pub(super) fn server(&self, service: &str) -> Value {
        let mut common = common(&self.incoming, leaf(service));
        common.set("validation_context_sds_secret_config", secret(ROOTS));
        downstream(json!({"common_tls_context": common, "require_client_certificate": true}))
    }

    /// The transport socket of a cluster, whose endpoints must have this id.
    pub(super) fn client(&self, caller: &str, sni: &str, id: &Value) -> Value {
        let mut common = common(&self.outgoing, leaf(caller));
        common["combined_validation_context"] = json!({
            "default_validation_context": {"match_typed_subject_alt_names": [{"san_type": "URI", "matcher": id}]},
            "validation_context_sds_secret_config": secret(ROOTS),
        });
        upstream(json!({"common_tls_context": common, "sni": sni}))
    }
}

/// Adds the certificate of a service. Returns whether there is one.
pub(super) fn add_leaf(planner: &mut Planner<'_>, service: &str) -> bool {
    add_certificate(planner, &format!("leaf.{service}"), service, Vec::new())
}

/// Adds the certificate that an ingress gateway shows to its clients, and returns a reference to it.
pub(super) fn add_gateway_leaf(planner: &mut Planner<'_>, service: &str, hosts: Vec<String>) -> Option<Value> {
    let name = format!("ingress.{service}");
    add_certificate(planner, &name, service, hosts).then(|| secret(&name))
}

fn add_certificate(planner: &mut Planner<'_>, name: &str, service: &str, hosts: Vec<String>) -> bool {
    let found = planner.read(format_args!("the certificate of {service:?}"), Input::Leaf(service.into(), hosts));
    let Some(Data::Leaf { chain, key }) = found.as_deref() else { return false };
    let own = json!({"certificate_chain": {"inline_string": chain}, "private_key": {"inline_string": key.exposed}});
    planner.add(Kind::Secret, json!({"name": name, "tls_certificate": own}));
    true
}

/// What both ends of TLS have: a reference to a certificate, and the versions and cipher suites in `rules`.
pub(super) fn common(rules: &TlsVersions, certificate: Value) -> Value {
    let mut parameters = json!({});
    parameters.fill("tls_minimum_protocol_version", rules.min_version.as_str().into());
    parameters.fill("tls_maximum_protocol_version", rules.max_version.as_str().into());
    // Envoy's clients stop at TLS 1.2 by default.
    if rules.min_version == "TLSv1_3" {
        parameters.fill("tls_maximum_protocol_version", "TLSv1_3".into());
    }
    parameters.fill("cipher_suites", rules.cipher_suites.iter().map(|name| cipher_suite(name)).collect());
    json!({"tls_params": parameters, "tls_certificate_sds_secret_configs": [certificate]})
}

pub(super) fn downstream(context: Value) -> Value {
    extension("tls", "transport_sockets.tls.v3.DownstreamTlsContext", context)
}

pub(super) fn upstream(context: Value) -> Value {
    extension("tls", "transport_sockets.tls.v3.UpstreamTlsContext", context)
}

fn leaf(service: &str) -> Value {
    secret(&format!("leaf.{service}"))
}

fn secret(name: &str) -> Value {
    json!({"name": name, "sds_config": ads_without_timeout()})
}

/// From IANA's name to OpenSSL's.
fn cipher_suite(name: &str) -> String {
    let name = name.trim_start_matches("TLS_").trim_start_matches("RSA_WITH_");
    let changes = [("_WITH", ""), ("AES_", "AES"), ("_CBC", ""), ("POLY1305_SHA256", "POLY1305"), ("_", "-")];
    changes.iter().fold(name.to_owned(), |name, (from, to)| name.replace(from, to))
}
