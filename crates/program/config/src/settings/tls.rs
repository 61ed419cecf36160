//! What the configuration says about TLS on one interface: `tls.https`, `tls.grpc` or `tls.internal_rpc`, falling back to
//! `tls.defaults`.

use std::path::{Path, PathBuf};

use quorate_http::tls::{CipherSuite, TlsError, TlsFiles, TlsVersion};

use super::Resolver;
use crate::introduced;

const DEFAULTS: &str = "tls.defaults";

/// How messages name the key of each file.
pub(super) type Culprits = Vec<(PathBuf, String)>;

/// Why a file can't be used, with the location of the key that names it.
pub(super) fn explained(culprits: &Culprits, error: &TlsError) -> String {
    let named = culprits.iter().find(|(path, _)| error.file().starts_with(path));
    named.map(|(_, culprit)| format!("{culprit}: {error}")).unwrap_or_else(|| error.to_string())
}

/// A group of keys, such as `tls.https`.
#[derive(Clone, Copy)]
pub(super) struct TlsGroup<'r, 'a> {
    resolver: &'r Resolver<'a>,
    name: &'static str,
}

impl<'a> Resolver<'a> {
    pub(super) fn tls(&self, name: &'static str) -> TlsGroup<'_, 'a> {
        TlsGroup { resolver: self, name }
    }

    /// Whether a group names a certificate or its key, or gets them from the servers.
    pub(super) fn has_certificate(&self, group: &'static str) -> bool {
        ["cert_file", "key_file"].iter().any(|key| self.tls(group).file(key).is_some()) || self.enrols()
    }

    /// The certificates and rules of HTTPS or gRPC; none without a certificate. One from the servers is used if none is
    /// configured.
    pub(super) fn server_files(&self, group: &'static str) -> Option<TlsFiles> {
        let group = self.tls(group);
        // Checked even without a certificate, or the errors would only surface once one is added.
        let version_min = group.version();
        let cipher_suites = group.cipher_suites();
        group.check_authority(&["verify_incoming"]);
        let (certificate_file, key_file, issuer_file) = match group.certificate() {
            Some((certificate, key)) => (certificate, key, None),
            None if self.enrols() => {
                let issued = introduced::files(Path::new(self.text("data_dir")?));
                (issued.certificate(), issued.certificate(), Some(issued.roots()))
            }
            None => return None,
        };
        Some(TlsFiles {
            certificate_file,
            key_file,
            authority_file: group.file("ca_file"),
            authority_directory: group.file("ca_path"),
            issuer_file,
            verify_clients: group.flag("verify_incoming"),
            version_min,
            cipher_suites,
        })
    }
}

impl<'a> TlsGroup<'_, 'a> {
    /// The path of the key that applies: the group's own if it is set, even to an empty string.
    fn path(self, key: &str) -> String {
        let own = format!("{}.{key}", self.name);
        if self.resolver.entry(&own).is_some() { own } else { format!("{DEFAULTS}.{key}") }
    }

    fn text(self, key: &str) -> Option<&'a str> {
        self.resolver.text(&self.path(key)).filter(|text| !text.is_empty())
    }

    pub(super) fn file(self, key: &str) -> Option<PathBuf> {
        self.text(key).map(PathBuf::from)
    }

    pub(super) fn flag(self, key: &str) -> bool {
        self.resolver.flag(&self.path(key)).unwrap_or(false)
    }

    fn report(self, key: &str, problem: impl std::fmt::Display) {
        self.resolver.report(&self.path(key), problem);
    }

    /// If no CA is configured, reports an error for each of these flags that is on.
    pub(super) fn check_authority(self, flags: &[&str]) {
        if self.text("ca_file").or(self.text("ca_path")).is_none() {
            let verifying = flags.iter().filter(|flag| self.flag(flag));
            verifying.for_each(|flag| self.report(flag, "it needs a CA: ca_file or ca_path"));
        }
    }

    /// Refuses what would choose or weaken the certificates that the cluster manages.
    pub(super) fn check_managed(self) {
        for key in ["ca_file", "ca_path", "cert_file", "key_file"].into_iter().filter(|key| self.text(key).is_some()) {
            self.report(
                key,
                "a node that joins with a token uses the cluster's CA; for the API, set this in tls.https",
            );
        }
        for key in ["verify_incoming", "verify_outgoing", "verify_server_hostname"] {
            if self.resolver.flag(&format!("{}.{key}", self.name)) == Some(false) {
                self.report(key, "it is always on in a cluster that is joined with tokens");
            }
        }
    }

    /// This node's certificate and key files. Reports any that is missing.
    pub(super) fn certificate(self) -> Option<(PathBuf, PathBuf)> {
        match (self.file("cert_file"), self.file("key_file")) {
            (Some(certificate), Some(key)) => return Some((certificate, key)),
            (Some(_), None) => self.report("cert_file", "it needs its key: key_file"),
            (None, Some(_)) => self.report("key_file", "it needs its certificate: cert_file"),
            (None, None) if self.flag("verify_incoming") && !self.resolver.enrols() => {
                self.report("verify_incoming", "it needs a certificate: cert_file and key_file");
            }
            (None, None) => {}
        }
        None
    }

    pub(super) fn culprits(self) -> Culprits {
        let named = |key| Some((self.file(key)?, self.resolver.entry(&self.path(key))?.culprit()));
        ["cert_file", "key_file", "ca_file", "ca_path"].into_iter().filter_map(named).collect()
    }

    pub(super) fn version(self) -> TlsVersion {
        let Some(text) = self.text("tls_min_version") else { return TlsVersion::V1_2 };
        match text {
            "TLS_AUTO" | "TLSv1_2" | "tls12" => {}
            "TLSv1_3" | "tls13" => return TlsVersion::V1_3,
            "TLSv1_0" | "TLSv1_1" | "tls10" | "tls11" => {
                let problem = format_args!("{text} is not supported; the oldest version is TLSv1_2");
                self.resolver.warn(&self.path("tls_min_version"), problem);
            }
            _ => self.report("tls_min_version", format_args!("{text:?}: it must be TLS_AUTO, TLSv1_2 or TLSv1_3")),
        }
        TlsVersion::V1_2
    }

    /// The suites of TLS 1.2 that may be used; empty if none are chosen. Those of TLS 1.3 can't be chosen.
    pub(super) fn cipher_suites(self) -> Vec<CipherSuite> {
        const KEY: &str = "tls_cipher_suites";
        let Some(text) = self.text(KEY) else { return Vec::new() };
        if self.version() == TlsVersion::V1_3 {
            // Suites in `tls.defaults` are meant for groups that still allow TLS 1.2.
            let is_for_others =
                self.path(KEY).starts_with(DEFAULTS) && self.resolver.tls(DEFAULTS).version() != TlsVersion::V1_3;
            if !is_for_others {
                self.report(KEY, "the cipher suites of TLS 1.3 can't be chosen");
            }
            return Vec::new();
        }
        let mut suites = Vec::new();
        let mut unsafe_suites = 0;
        for name in text.split(',').map(str::trim) {
            match CipherSuite::by_name(name) {
                Some(suite) => suites.push(suite),
                None if UNSAFE_SUITES.contains(&name) => {
                    unsafe_suites += 1;
                    let problem = format_args!("{name} is left out: suites with CBC are not supported");
                    self.resolver.warn(&self.path(KEY), problem);
                }
                None => self.report(KEY, format_args!("there is no cipher suite {name:?}")),
            }
        }
        // An empty list would enable all suites, which is not what was asked for.
        if suites.is_empty() && unsafe_suites > 0 {
            self.report(KEY, "none of these cipher suites is supported");
        }
        suites
    }
}

/// Suites that Consul can use and that are not safe enough to be used here.
const UNSAFE_SUITES: &[&str] = &[
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
];
