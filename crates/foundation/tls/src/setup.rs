//! How TLS is spoken, and the configurations of rustls for both ends.

use std::sync::Arc;

use rustls::client::ResolvesClientCert;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, ring};
use rustls::server::ResolvesServerCert;
use rustls::time_provider::{DefaultTimeProvider, TimeProvider};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ServerConfig, SupportedProtocolVersion};

use crate::chain::Roots;
use crate::key_exchange::P521;
use crate::verifiers::{AnyCertificate, ClientVerifier, ServerVerifier};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TlsVersion {
    #[default]
    V1_2,
    V1_3,
}

/// A cipher suite of TLS 1.2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CipherSuite(rustls::CipherSuite);

impl CipherSuite {
    /// The suite with this IANA name, if it is supported.
    pub fn by_name(name: &str) -> Option<Self> {
        // The older names of these two lack the hash.
        let name = match name {
            "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305" => "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
            "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305" => "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
            name => name,
        };
        let suites = ring::ALL_CIPHER_SUITES.iter().filter(|suite| suite.tls13().is_none());
        suites.map(|suite| suite.suite()).find(|suite| suite.as_str() == Some(name)).map(Self)
    }
}

/// Which servers a client accepts.
#[derive(Clone, Debug)]
pub enum Trust {
    /// Those with a certificate from these roots, for the name that the client asks for.
    Verified(Arc<Roots>),
    /// Those with a certificate from these roots, for any name.
    AnyName(Arc<Roots>),
    /// All. Anybody in between can then read and change what is sent.
    Anybody,
}

/// How TLS is spoken. By default in versions 1.2 and 1.3, with all cipher suites, by the system's clock.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The oldest version that is spoken.
    pub version_min: TlsVersion,
    /// The cipher suites of TLS 1.2; empty for all. Those of TLS 1.3 can't be chosen.
    pub cipher_suites: Vec<CipherSuite>,
    /// Says when certificates have expired.
    pub clock: Arc<dyn TimeProvider>,
}

impl Default for Setup {
    fn default() -> Self {
        Self { version_min: TlsVersion::V1_2, cipher_suites: Vec::new(), clock: Arc::new(DefaultTimeProvider) }
    }
}

/// What a node brings to the connections that it opens.
#[derive(Clone, Debug)]
pub struct Client {
    /// How it speaks TLS.
    pub setup: Setup,
    /// Its CAs; empty if it has none.
    pub roots: Arc<Roots>,
    pub own: Option<Arc<dyn ResolvesClientCert>>,
}

/// Why building a configuration can't fail.
const HAS_SUITES: &str = "TLS 1.3 and its suites are always enabled";

impl Setup {
    /// A client, which presents a certificate to servers that ask if it has one.
    pub fn client(&self, trust: Trust, own: Option<Arc<dyn ResolvesClientCert>>) -> ClientConfig {
        self.client_with(self.provider(), trust, own)
    }

    /// A client for heavy traffic. Like Go, it prefers AES-128, which takes a quarter less time than AES-256.
    pub fn bulk_client(&self, trust: Trust, own: Option<Arc<dyn ResolvesClientCert>>) -> ClientConfig {
        let mut provider = Arc::unwrap_or_clone(self.provider());
        provider.cipher_suites.sort_by_key(|known| known.suite() != rustls::CipherSuite::TLS13_AES_128_GCM_SHA256);
        self.client_with(Arc::new(provider), trust, own)
    }

    fn client_with(
        &self,
        provider: Arc<CryptoProvider>,
        trust: Trust,
        own: Option<Arc<dyn ResolvesClientCert>>,
    ) -> ClientConfig {
        let verifier: Arc<dyn ServerCertVerifier> = match trust {
            Trust::Verified(roots) => Arc::new(ServerVerifier { roots, checks_name: true }),
            Trust::AnyName(roots) => Arc::new(ServerVerifier { roots, checks_name: false }),
            Trust::Anybody => Arc::new(AnyCertificate::new(provider.clone())),
        };
        let builder = ClientConfig::builder_with_details(provider, self.clock.clone());
        let builder = builder.with_protocol_versions(&self.versions()).expect(HAS_SUITES);
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        match own {
            Some(own) => builder.with_client_cert_resolver(own),
            None => builder.with_no_client_auth(),
        }
    }

    /// A server. If there are roots for `clients`, each client needs a certificate from them, and
    /// no session is resumed: that would skip the check, even after the certificate has expired.
    pub fn server(&self, own: Arc<dyn ResolvesServerCert>, clients: Option<Arc<Roots>>) -> ServerConfig {
        let builder = ServerConfig::builder_with_details(self.provider(), self.clock.clone());
        let builder = builder.with_protocol_versions(&self.versions()).expect(HAS_SUITES);
        let Some(roots) = clients else { return builder.with_no_client_auth().with_cert_resolver(own) };
        let mut config =
            builder.with_client_cert_verifier(Arc::new(ClientVerifier::new(roots))).with_cert_resolver(own);
        config.send_tls13_tickets = 0;
        config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
        config
    }

    fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        match self.version_min {
            TlsVersion::V1_2 => vec![&TLS13, &TLS12],
            TlsVersion::V1_3 => vec![&TLS13],
        }
    }

    /// The algorithms, for a configuration with a verifier of its own.
    pub fn provider(&self) -> Arc<CryptoProvider> {
        #[expect(deprecated, reason = "the provider with post-quantum key exchange is a second crypto library in C")]
        let mut provider = ring::default_provider();
        provider.kx_groups.push(&P521);
        if !self.cipher_suites.is_empty() {
            let is_chosen = |suite| self.cipher_suites.contains(&CipherSuite(suite));
            provider.cipher_suites.retain(|known| known.tls13().is_some() || is_chosen(known.suite()));
        }
        Arc::new(provider)
    }
}
