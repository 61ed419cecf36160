//! Mutual TLS. Certificates are secrets of their own, so a new one changes no listener, and cuts no connection.

use quorate_mesh::Tree as _;
use serde_json::{Value, json};

use super::{Planner, ads_without_timeout, extension, with};
use crate::inputs::{Data, Input};
use crate::resources::Kind;

const ROOTS: &str = "roots";

pub(super) struct MeshTls<'a> {
    /// Empty while the roots are not known.
    pub(super) cluster_id: String,
    leaf: String,
    /// `TLS` of the config entry `mesh`.
    rules: &'a Value,
}

impl<'a> MeshTls<'a> {
    /// Adds the secrets of a service.
    pub(super) fn plan(planner: &mut Planner<'_>, service: &str, rules: &'a Value) -> Self {
        let mut tls = Self { cluster_id: String::new(), leaf: format!("leaf.{service}"), rules };
        if let Some(Data::Roots { cluster_id, pem }) = planner.read("the roots", Input::Roots).as_deref() {
            tls.cluster_id.clone_from(cluster_id);
            planner.add(
                Kind::Secret,
                json!({"name": ROOTS, "validation_context": {"trusted_ca": {"inline_string": pem}}}),
            );
        } else {
            planner.is_guessing = true;
        }
        if let Some(Data::Leaf { chain, key }) = planner.read("the certificate", Input::Leaf(service.into())).as_deref()
        {
            let own =
                json!({"certificate_chain": {"inline_string": chain}, "private_key": {"inline_string": key.exposed}});
            planner.add(Kind::Secret, json!({"name": tls.leaf, "tls_certificate": own}));
        }
        tls
    }

    /// The transport socket of a listener. It takes any certificate of the mesh; the intentions decide.
    pub(super) fn server(&self) -> Value {
        let mut common = self.common(&self.rules["Incoming"]);
        common.set("validation_context_sds_secret_config", secret(ROOTS));
        let context = json!({"common_tls_context": common, "require_client_certificate": true});
        extension("tls", "transport_sockets.tls.v3.DownstreamTlsContext", context)
    }

    /// The transport socket of a cluster, which must have one of these ids. Envoy would take an empty list for any id.
    pub(super) fn client(&self, sni: &str, id: Value, other_ids: Vec<Value>) -> Value {
        let ids = [id].into_iter().chain(other_ids).map(|id| json!({"san_type": "URI", "matcher": id}));
        let mut common = self.common(&self.rules["Outgoing"]);
        common["combined_validation_context"] = json!({
            "default_validation_context": {"match_typed_subject_alt_names": Value::from_iter(ids)},
            "validation_context_sds_secret_config": secret(ROOTS),
        });
        let context = json!({"common_tls_context": common, "sni": sni});
        extension("tls", "transport_sockets.tls.v3.UpstreamTlsContext", context)
    }

    fn common(&self, rules: &Value) -> Value {
        let version = |name| rules.has(name).then(|| rules[name].clone());
        let mut parameters = with(
            json!({}),
            [
                ("tls_minimum_protocol_version", version("TLSMinVersion")),
                ("tls_maximum_protocol_version", version("TLSMaxVersion")),
            ],
        );
        // Envoy's clients stop at TLS 1.2 by default.
        if rules.text("TLSMinVersion") == "TLSv1_3" {
            parameters.fill("tls_maximum_protocol_version", "TLSv1_3".into());
        }
        parameters.fill("cipher_suites", rules.texts("CipherSuites").into_iter().map(cipher_suite).collect());
        json!({"tls_params": parameters, "tls_certificate_sds_secret_configs": [secret(&self.leaf)]})
    }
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
