//! The certificate authority of services. The state neither reads nor checks its PEM and JSON.

use super::{Index, Secret};

/// The certificate authority of services. Unlike that of client agents, it travels in archives.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceCa {
    /// The trust domain, without `.consul`.
    pub cluster_id: String,
    pub config: ServiceCaConfig,
    /// The trusted roots.
    pub roots: Vec<ServiceRoot>,
    /// The key that signs leaf certificates here, in PEM. Empty if an archive brought none.
    pub key: Secret,
    /// In a secondary datacenter, the certificate of `key`, in PEM. Empty in the primary.
    pub intermediate: String,
    /// When anything last changed. In an operation, the index that the proposer has read; 0 if there was no CA.
    pub modify_index: Index,
    /// When the roots or the trust domain last changed.
    pub roots_index: Index,
}

/// The configuration of the services' CA.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceCaConfig {
    /// The provider; `consul` is the built-in one.
    pub provider: String,
    /// The provider's settings as a JSON object. They may hold a key.
    pub settings: Secret,
    /// Whether a root may be replaced although it can't sign its successor.
    pub force_without_cross_signing: bool,
    /// When it was first set.
    pub create_index: Index,
    /// When it last changed.
    pub modify_index: Index,
}

/// A root of the services' CA. All of it is public. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ServiceRoot {
    /// The certificate's fingerprint.
    pub id: String,
    /// A name for people to read.
    pub name: String,
    /// The certificate's serial number.
    pub serial_number: u64,
    /// The id of the key that signs leaf certificates under it.
    pub signing_key_id: String,
    /// The id of the cluster that it was made for.
    pub external_trust_domain: String,
    /// When it becomes valid.
    pub not_before_ms: u64,
    /// When it expires.
    pub not_after_ms: u64,
    /// The certificate, in PEM.
    pub certificate: String,
    /// Cross-signed and intermediate certificates, in PEM.
    pub intermediates: Vec<String>,
    /// Whether new certificates are issued under it.
    pub is_active: bool,
    /// When it was replaced; 0 if it wasn't.
    pub rotated_out_ms: u64,
    /// `ec` or `rsa`.
    pub key_type: String,
    /// The size of its key.
    pub key_bits: u32,
    /// When it was added.
    pub create_index: Index,
    /// When it last changed.
    pub modify_index: Index,
}
