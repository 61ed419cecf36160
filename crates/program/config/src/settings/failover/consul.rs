//! The separate Consul in which primaries are published too.

use std::path::PathBuf;

use quorate_api::client::{Address, ClientSettings, TlsSettings};

use super::block::{Block, path};
use crate::entry::asks;

const ADDRESS: &str = "consul.address";
const TOKEN: &str = "consul.token";
const DATACENTER: &str = "consul.datacenter";
const EVERYWHERE: &str = "consul.all_datacenters";
const TLS_KEYS: [&str; 4] = ["consul.ca_file", "consul.cert_file", "consul.key_file", "consul.tls_server_name"];

/// How that Consul is reached. `Debug` shows no token.
#[derive(Clone, Debug)]
pub struct ConsulSettings {
    /// Where its HTTP API is.
    pub address: Address,
    /// The token and timeouts.
    pub client: ClientSettings,
    /// The certificates for HTTPS.
    pub tls: TlsSettings,
    /// Whether each datacenter that it knows gets the keys.
    pub writes_everywhere: bool,
}

impl Block<'_, '_> {
    /// `None` without an address.
    pub(super) fn consul(self) -> Option<ConsulSettings> {
        let is_set = |key: &&str| self.0.entry(&path(key)).is_some_and(|entry| asks(&entry.value));
        let Some(address) = self.text(ADDRESS) else {
            [TOKEN, DATACENTER, EVERYWHERE].into_iter().chain(TLS_KEYS).for_each(|key| self.require(key, ADDRESS));
            return None;
        };
        if address.contains('@') {
            self.report(ADDRESS, "it can't have a user or a password; use consul.token");
            return None;
        }
        let address: Address = self.parsed(ADDRESS, address, str::parse)?;
        if let Some(key) = TLS_KEYS.into_iter().find(is_set).filter(|_| !address.is_tls()) {
            self.report(key, "it needs an address that starts with https://");
        }
        let datacenter = self.text(DATACENTER);
        let writes_everywhere = self.flag(EVERYWHERE, false);
        if datacenter.is_some() && writes_everywhere {
            self.report(DATACENTER, "set either this or all_datacenters");
        }
        let token = self.secret(TOKEN, self.text(TOKEN).unwrap_or_default());
        let client = ClientSettings { token, datacenter: datacenter.unwrap_or_default().into(), ..Default::default() };
        let [authorities, certificate, key, server_name] = TLS_KEYS.map(|key| self.text(key));
        let tls = TlsSettings {
            authority_file: authorities.map(PathBuf::from),
            certificate_file: certificate.map(PathBuf::from),
            key_file: key.map(PathBuf::from),
            server_name: server_name.map(str::to_owned),
            ..TlsSettings::default()
        };
        Some(ConsulSettings { address, client, tls, writes_everywhere })
    }
}
