//! TLS between nodes: `tls.internal_rpc`, falling back to `tls.defaults`.

mod review;

use std::path::PathBuf;

use quorate_peer::TlsSettings;
use quorate_tls::{CipherSuite, TlsVersion, files};

use super::Resolver;
use super::tls::{Culprits, explained};

/// TLS between nodes. By default there is none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeTls {
    /// This node's certificate and key files. Without them, other nodes can only connect in plaintext.
    certificate: Option<(PathBuf, PathBuf)>,
    /// The authorities for the certificates of other nodes.
    authority_file: Option<PathBuf>,
    /// A directory of such files.
    authority_directory: Option<PathBuf>,
    /// Whether other nodes must use TLS and show a certificate.
    verify_incoming: bool,
    /// Whether this node uses TLS to reach others, which must present a certificate.
    verify_outgoing: bool,
    /// The name that server certificates must be valid for, if it is verified.
    server_name: Option<String>,
    /// The oldest version that is spoken.
    version_min: TlsVersion,
    /// The accepted cipher suites of TLS 1.2; empty for all.
    cipher_suites: Vec<CipherSuite>,
    /// How messages name the key of each file.
    culprits: Culprits,
    /// Whether the certificates come from a cluster that is joined with tokens. All is verified then.
    is_managed: bool,
}

impl NodeTls {
    /// Whether other nodes can connect with TLS.
    pub fn is_accepted(&self) -> bool {
        self.certificate.is_some()
    }

    /// `verify_incoming`, `verify_outgoing` and `verify_server_hostname`.
    pub fn verifications(&self) -> [bool; 3] {
        [self.verify_incoming, self.verify_outgoing, self.server_name.is_some()].map(|is_on| is_on || self.is_managed)
    }

    pub fn version_min(&self) -> &'static str {
        match self.version_min {
            TlsVersion::V1_2 => "TLSv1_2",
            TlsVersion::V1_3 => "TLSv1_3",
        }
    }

    /// Describes how TLS is used in each direction.
    pub fn summary(&self) -> String {
        let incoming = match (&self.certificate, self.verify_incoming) {
            _ if self.is_managed => return "required, with certificates from the cluster".to_owned(),
            (None, _) if !self.verify_outgoing => return "off".to_owned(),
            (None, _) => "off",
            (Some(_), false) => "optional",
            (Some(_), true) => "required",
        };
        let outgoing = if self.verify_outgoing { "required" } else { "off" };
        let names = if self.server_name.is_some() { ", server names verified" } else { "" };
        format!("incoming {incoming}, outgoing {outgoing}{names}")
    }

    /// Reads the files, at the start and again at each reload. An error names the key and the file.
    pub fn load(&self) -> Result<TlsSettings, String> {
        let own = self.certificate.as_ref().map(|(certificate, key)| files::own_certificate(certificate, key));
        let own = own.transpose().map_err(|error| explained(&self.culprits, &error))?;
        let authorities = files::roots(self.authority_file.as_deref(), self.authority_directory.as_deref());
        Ok(TlsSettings {
            own,
            authorities: authorities.map_err(|error| explained(&self.culprits, &error))?,
            verify_incoming: self.verify_incoming,
            verify_outgoing: self.verify_outgoing,
            server_name: self.server_name.clone(),
            version_min: self.version_min,
            cipher_suites: self.cipher_suites.clone(),
        })
    }
}

impl Resolver<'_> {
    /// `server_name` is the name that server certificates are valid for.
    pub(super) fn node_tls(&self, server_name: String) -> NodeTls {
        let group = self.tls("tls.internal_rpc");
        if self.is_joined {
            group.check_managed();
            return NodeTls {
                version_min: group.version(),
                cipher_suites: group.cipher_suites(),
                is_managed: true,
                ..NodeTls::default()
            };
        }
        group.check_authority(&["verify_incoming", "verify_outgoing", "verify_server_hostname"]);
        // An agent that enrols sends its token, which only a server may see.
        let verify_name = group.flag("verify_server_hostname") || self.enrols();
        NodeTls {
            certificate: group.certificate(),
            authority_file: group.file("ca_file"),
            authority_directory: group.file("ca_path"),
            // A client agent does not listen, so it needs no certificate for that.
            verify_incoming: group.flag("verify_incoming") && !self.enrols(),
            // A name is only verified where there is TLS.
            verify_outgoing: group.flag("verify_outgoing") || verify_name,
            server_name: verify_name.then_some(server_name),
            version_min: group.version(),
            cipher_suites: group.cipher_suites(),
            culprits: group.culprits(),
            is_managed: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorate_base::Host;
    use quorate_tls::Purpose;
    use rustls::pki_types::UnixTime;

    use super::*;
    use crate::network::Machine;
    use crate::{Sources, read};

    /// TLS between nodes with these keys in `tls`. `DIR` stands for the directory.
    fn node_tls(directory: &Path, tls: &str) -> NodeTls {
        let hcl = format!("tls {{ {} }}", tls.replace("DIR", &directory.display().to_string()));
        let sources = Sources { is_dev: true, hcl: vec![hcl], ..Sources::default() };
        read(sources, &Machine::this()).unwrap().settings.peers.tls
    }

    /// Makes `NAME.pem` and `NAME.key`.
    fn make(directory: &Path, name: &str) {
        let made = rcgen::generate_simple_self_signed(["server.dc1.consul".to_owned()]).unwrap();
        std::fs::write(directory.join(format!("{name}.pem")), made.cert.pem()).unwrap();
        std::fs::write(directory.join(format!("{name}.key")), made.signing_key.serialize_pem()).unwrap();
    }

    #[test]
    fn files_are_read_each_time_and_a_wrong_one_is_named_with_its_key() {
        let directory = std::env::temp_dir().join(format!("quorate-node-tls-{}", std::process::id()));
        std::fs::create_dir_all(directory.join("authorities")).unwrap();
        make(&directory, "one");
        make(&directory, "two");
        std::fs::copy(directory.join("two.pem"), directory.join("authorities/two.pem")).unwrap();
        let tls = node_tls(
            &directory,
            r#"defaults { ca_file = "DIR/one.pem" cert_file = "DIR/one.pem" key_file = "DIR/one.key" verify_incoming = true }
               internal_rpc { ca_path = "DIR/authorities" verify_server_hostname = true tls_min_version = "TLSv1_3" }"#,
        );
        let settings = tls.load().unwrap();
        assert_eq!(settings.version_min, TlsVersion::V1_3);
        for name in ["one", "two"] {
            let [certificate, key] = ["pem", "key"].map(|kind| directory.join(format!("{name}.{kind}")));
            let own = files::own_certificate(&certificate, &key).unwrap();
            let now = UnixTime::now();
            assert_eq!(settings.authorities.verify(own.certificate(), &[], Purpose::Server, None, now), Ok(()));
        }
        assert_eq!((settings.verify_incoming, settings.verify_outgoing), (true, true));
        assert_eq!(settings.server_name.as_deref(), Some("server.dc1.consul"));
        assert_eq!(tls.summary(), "incoming required, outgoing required, server names verified");
        let first = settings.own.as_ref().unwrap().certificate().clone();
        quorate_peer::Tls::new(&Host::real(), settings).unwrap();

        std::fs::copy(directory.join("two.key"), directory.join("one.key")).unwrap();
        let problem = tls.load().unwrap_err();
        assert!(problem.starts_with("-hcl:1: \"tls.defaults.key_file\": ") && problem.contains("one.key"), "{problem}");
        std::fs::copy(directory.join("two.pem"), directory.join("one.pem")).unwrap();
        assert_ne!(tls.load().unwrap().own.unwrap().certificate(), &first);
        std::fs::remove_dir_all(directory.join("authorities")).unwrap();
        let problem = tls.load().unwrap_err();
        assert!(problem.starts_with("-hcl:2: \"tls.internal_rpc.ca_path\": "), "{problem}");
        std::fs::remove_dir_all(&directory).unwrap();
    }

    #[test]
    fn without_files_connections_are_plain() {
        let settings = node_tls(Path::new(""), "").load().unwrap();
        assert!(settings.own.is_none() && settings.authorities.is_empty() && !settings.verify_outgoing);
    }
}
