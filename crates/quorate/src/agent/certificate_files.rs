//! Compares the certificates and CAs that an agent uses with those in their files, for the doctor. A tool that renews a
//! certificate only replaces the file.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use quorate_base::panics::OrAbort as _;
use quorate_config::Configuration;
use quorate_config::settings::NodeTls;
use quorate_doctor::CertificateFiles;
use quorate_http::tls::Tls;

/// The keys of the files that are read only at the start, with the name of their use.
const READ_AT_START: [(&str, &str); 4] = [
    ("failover.database.cert_file", "failover_database"),
    ("failover.database.ca_file", "failover_database_ca"),
    ("failover.consul.cert_file", "failover_consul"),
    ("failover.consul.ca_file", "failover_consul_ca"),
];

/// All uses of certificates from files.
pub(super) struct Watched {
    between_nodes: Arc<quorate_peer::Tls>,
    /// The files that `between_nodes` was last loaded from.
    node_files: Mutex<NodeTls>,
    /// The servers' ports, with the name of their use.
    served: Vec<(&'static str, Arc<Tls>)>,
    fixed: Vec<Fixed>,
}

/// A file that is read only at the start.
struct Fixed {
    usage: &'static str,
    path: PathBuf,
    content: Vec<u8>,
}

impl Watched {
    pub(super) fn new(
        configuration: &Configuration,
        between_nodes: Arc<quorate_peer::Tls>,
        served: Vec<(&'static str, Arc<Tls>)>,
    ) -> Self {
        let fixed = READ_AT_START.into_iter().filter_map(|(key, usage)| {
            let path = PathBuf::from(configuration.merged.get(key)?.value.as_str()?);
            Some(Fixed { usage, content: std::fs::read(&path).ok()?, path })
        });
        let node_files = Mutex::new(configuration.settings.peers.tls.clone());
        Self { between_nodes, node_files, served, fixed: fixed.collect() }
    }

    /// Notes that a reload has loaded these files for connections between nodes.
    pub(super) fn set_node_files(&self, files: NodeTls) {
        *self.node_files.lock().or_abort() = files;
    }

    /// The uses whose files have changed. Blocking.
    pub(super) fn changed(&self) -> Vec<CertificateFiles> {
        let between_nodes = problem("internal_rpc", self.have_node_files_changed(), CertificateFiles::AwaitReload);
        let served = self
            .served
            .iter()
            .map(|(usage, tls)| problem(usage, tls.have_files_changed(), CertificateFiles::AwaitReload));
        let fixed = self.fixed.iter().map(|Fixed { usage, path, content }| {
            let has_changed = std::fs::read(path).map(|now| now != *content);
            problem(
                usage,
                has_changed.map_err(|error| format!("{}: {error}", path.display())),
                CertificateFiles::AwaitRestart,
            )
        });
        [between_nodes].into_iter().chain(served).chain(fixed).flatten().collect()
    }

    /// What the cluster has issued is in no file, and so is not compared.
    fn have_node_files_changed(&self) -> Result<bool, String> {
        let files = self.node_files.lock().or_abort().clone();
        let fresh = files.load()?;
        let has_new_certificate =
            fresh.own.is_some_and(|own| own.certified_key().cert != self.between_nodes.configured_chain());
        let in_use = self.between_nodes.authorities();
        Ok(has_new_certificate
            || !fresh.authorities.is_empty() && !fresh.authorities.certificates().eq(in_use.certificates()))
    }
}

fn problem(
    usage: &str,
    has_changed: Result<bool, impl ToString>,
    changed: fn(String) -> CertificateFiles,
) -> Option<CertificateFiles> {
    match has_changed {
        Ok(has_changed) => has_changed.then(|| changed(usage.to_owned())),
        Err(error) => Some(CertificateFiles::Unusable { usage: usage.to_owned(), reason: error.to_string() }),
    }
}
