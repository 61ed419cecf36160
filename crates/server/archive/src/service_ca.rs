//! Converts between the CA of services and its entries in `state.bin`: the roots, then the keys, then the
//! configuration.
//!
//! Consul keeps the key of each configuration that it ever had. Only the one that signs is restored.

use quorate_base::msgpack::Value;
use quorate_state::{Index, Secret, ServiceCa, ServiceCaConfig, ServiceRoot};
use ring::digest::{SHA256, digest};
use serde_json::{Map, Value as Json, json};

use crate::acl::Unfit;
use crate::json::{field, put, put_struct, to_json};
use crate::kind::Kind;
use crate::time;
use crate::wire::{Struct, Wire, never, nil_if_empty, tables};

const NS_PER_MS: i64 = 1_000_000;

/// How many bytes of roots are restored, which is enough for hundreds. They must fit into one log entry.
const ROOTS_BYTES_MAX: usize = 1 << 20;

tables! {
    ServiceRoot {
        "ID" => id;
        "Name" => name;
        "SerialNumber" => serial_number;
        "SigningKeyID" => signing_key_id;
        "ExternalTrustDomain" => external_trust_domain;
        "NotBefore" => not_before_ms, read read_time_ms, write never;
        "NotAfter" => not_after_ms, read read_time_ms, write never;
        "RootCert" => certificate;
        "IntermediateCerts" => intermediates, write nil_if_empty;
        "Active" => is_active;
        "RotatedOutAt" => rotated_out_ms, read read_time_ms, write never;
        "PrivateKeyType" => key_type;
        "PrivateKeyBits" => key_bits;
        "CreateIndex" => create_index;
        "ModifyIndex" => modify_index;
    }
}

/// Appends all entries of the CA. `last_index` is that of the state.
pub(crate) fn write(out: &mut Vec<u8>, ca: &ServiceCa, last_index: Index) {
    ca.roots.iter().for_each(|root| write_root(out, root));
    let settings: Map<String, Json> = quorate_json::from_str(&ca.config.settings.exposed).unwrap_or_default();
    if let Some(root) = ca.roots.iter().find(|root| root.is_active && !ca.key.exposed.is_empty()) {
        let key = json!({
            "ID": key_id(&settings, ca),
            "PrivateKey": ca.key.exposed,
            "RootCert": root.certificate,
            "IntermediateCert": ca.intermediate,
            "CreateIndex": root.create_index,
            // Consul counts serial numbers from here. Each that it has used took an index, so none is used again.
            "ModifyIndex": last_index,
        });
        out.push(Kind::CA_KEY.number());
        put(out, &key);
    }
    let config = json!({
        "ClusterID": ca.cluster_id,
        "Provider": ca.config.provider,
        "Config": settings,
        "ForceWithoutCrossSigning": ca.config.force_without_cross_signing,
        "CreateIndex": ca.config.create_index,
        "ModifyIndex": ca.config.modify_index,
    });
    out.push(Kind::CA_CONFIG.number());
    put(out, &config);
}

fn write_root(out: &mut Vec<u8>, root: &ServiceRoot) {
    out.push(Kind::CA_ROOT.number());
    put_root(out, root);
}

/// Writes a root of the CA, with its times.
pub fn put_root(out: &mut Vec<u8>, root: &ServiceRoot) {
    let times =
        [("NotBefore", root.not_before_ms), ("NotAfter", root.not_after_ms), ("RotatedOutAt", root.rotated_out_ms)];
    let bytes = |ms: u64| time::bytes(i64::try_from(ms).unwrap_or(i64::MAX).saturating_mul(NS_PER_MS));
    let times: Vec<_> = times.into_iter().filter(|(_, ms)| *ms > 0).map(|(name, ms)| (name, bytes(ms))).collect();
    put_struct(out, &root.write(), &times);
}

/// The id under which Consul looks for the key of a configuration. If it finds none, it makes a new root.
fn key_id(settings: &Map<String, Json>, ca: &ServiceCa) -> String {
    let setting = |(name, default): (&str, &str)| match settings.iter().find(|(key, _)| key.eq_ignore_ascii_case(name))
    {
        None | Some((_, Json::Null)) => default.to_owned(),
        Some((_, Json::String(text))) => text.clone(),
        Some((_, other)) => other.to_string(),
    };
    let parts =
        [("PrivateKey", ""), ("RootCert", ""), ("PrivateKeyType", "ec"), ("PrivateKeyBits", "256")].map(setting);
    let is_primary = ca.intermediate.is_empty();
    let hash = digest(&SHA256, format!("{},{is_primary}", parts.join(",")).as_bytes());
    hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(":")
}

/// Puts the CA together from its entries.
#[derive(Default)]
pub(crate) struct CaReader {
    ca: ServiceCa,
    roots_bytes: usize,
    /// When the best key so far was written.
    key_index: Index,
}

impl CaReader {
    /// Takes a root, which has this many bytes.
    pub(crate) fn add_root(&mut self, entry: &Value<'_>, bytes: usize) -> Result<(), Unfit> {
        let root = ServiceRoot::read(entry);
        self.roots_bytes += bytes;
        let is_needed = root.is_active && self.active_root().is_none();
        if self.roots_bytes > ROOTS_BYTES_MAX && !is_needed {
            return Err(Unfit::LeftOut("former root certificates of the mesh, beyond the first MiB"));
        }
        self.ca.roots.push(root);
        Ok(())
    }

    fn active_root(&self) -> Option<&ServiceRoot> {
        self.ca.roots.iter().find(|root| root.is_active)
    }

    /// Takes a key, if it is the newest of the active root.
    pub(crate) fn add_key(&mut self, entry: &Value<'_>) {
        let root = field(entry, "RootCert").text();
        let index = field(entry, "ModifyIndex").unsigned();
        if self.active_root().is_some_and(|active| active.certificate.trim() == root.trim()) && index >= self.key_index
        {
            self.key_index = index;
            self.ca.key = Secret { exposed: field(entry, "PrivateKey").text() };
            self.ca.intermediate = field(entry, "IntermediateCert").text();
        }
    }

    /// Takes the configuration, and returns the CA. Consul 1.2 wrote an empty one if it had none.
    pub(crate) fn finish(self, entry: &Value<'_>) -> Option<ServiceCa> {
        let config = read_ca_config(entry)?;
        let index = self.ca.roots.iter().map(|root| root.modify_index).fold(config.modify_index, Index::max);
        let cluster_id = field(entry, "ClusterID").text();
        Some(ServiceCa { cluster_id, config, modify_index: index, roots_index: index, ..self.ca })
    }
}

/// Reads the CA's configuration; `None` if it names no provider.
pub fn read_ca_config(entry: &Value<'_>) -> Option<ServiceCaConfig> {
    let settings = Some(to_json(field(entry, "Config"))).filter(Json::is_object).unwrap_or_else(|| json!({}));
    Some(ServiceCaConfig {
        provider: Some(field(entry, "Provider").text()).filter(|provider| !provider.is_empty())?,
        settings: Secret { exposed: settings.to_string() },
        force_without_cross_signing: field(entry, "ForceWithoutCrossSigning").is_true(),
        create_index: field(entry, "CreateIndex").unsigned(),
        modify_index: field(entry, "ModifyIndex").unsigned(),
    })
}

/// 0 if there is none.
fn read_time_ms(value: &Value<'_>) -> u64 {
    let ns = time::read(value.bytes()).ok().flatten().unwrap_or(0);
    u64::try_from(ns / NS_PER_MS).unwrap_or(0)
}
