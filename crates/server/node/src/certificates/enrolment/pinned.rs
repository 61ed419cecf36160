//! Finds out whether a server belongs to the cluster that a join token is for, without showing the token.

use quorate_base::Host;
use quorate_ca::{Invitation, cluster};
use quorate_peer::{DialError, Managed, Tls, TlsError};
use quorate_tls::Roots;

/// A server that shows the CA which a token pins. Only a handshake proves that it has a certificate of that CA.
pub struct PinnedServer {
    roots: Roots,
    /// The name in its certificate: `server.DATACENTER.DOMAIN`.
    name: String,
}

/// Why a join token can't be used at an address.
#[derive(Debug, thiserror::Error)]
pub enum NotPinned {
    #[error(transparent)]
    Unreachable(DialError),
    #[error("{0} is not a server of the cluster that the join token is for, or has had eight new CAs since")]
    OtherCluster(String),
    #[error("{address} is not a server in the domain {domain:?}")]
    OtherDomain { address: String, domain: String },
    #[error("the servers are in the datacenter {theirs:?}, and this node is in {own:?}; use -datacenter={theirs}")]
    OtherDatacenter { theirs: String, own: String },
}

impl PinnedServer {
    pub async fn at(
        host: &Host,
        tls: &Tls,
        address: &str,
        token: &Invitation,
        domain: &str,
    ) -> Result<Self, NotPinned> {
        let chain = quorate_peer::certificates_at(host, tls, address).await.map_err(NotPinned::Unreachable)?;
        let roots = Roots::from_iter(chain.iter().filter(|certificate| token.pins(certificate)).cloned());
        let own = chain.first().filter(|_| !roots.is_empty());
        let own = own.ok_or_else(|| NotPinned::OtherCluster(address.to_owned()))?;
        match cluster::server_name_of(own, domain) {
            Some(name) => Ok(Self { roots, name }),
            None => Err(NotPinned::OtherDomain { address: address.to_owned(), domain: domain.to_owned() }),
        }
    }

    /// Fails unless the server is in this datacenter.
    pub fn of_datacenter(self, own: &str) -> Result<Self, NotPinned> {
        match self.name.split('.').nth(1).unwrap_or_default() {
            theirs if theirs == own => Ok(self),
            theirs => Err(NotPinned::OtherDatacenter { theirs: theirs.to_owned(), own: own.to_owned() }),
        }
    }

    /// Has `tls` trust only such servers, and present no certificate.
    pub(super) fn trust(self, tls: &Tls) -> Result<(), TlsError> {
        let managed = Managed { authorities: self.roots, server_name: self.name, ..Managed::default() };
        tls.manage(managed)
    }
}
