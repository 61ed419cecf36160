//! Verifies this agent's own certificates as the other side of a connection will, so that a certificate which nobody
//! accepts is reported before a cluster fails to form.
//!
//! Other nodes are assumed to have the same TLS settings. Where a working cluster may differ in that, or a fault ends
//! by itself, there is only a warning.

use quorate_http::tls::TlsFiles;
use quorate_peer::TlsSettings;
use quorate_tls::files::{self, FileError};
use quorate_tls::{Purpose, Refusal, Roots, Unusable, is_self_issued};
use rustls::pki_types::{ServerName, UnixTime};

use super::super::Settings;
use super::super::tls::explained;

/// What is wrong with certificates that can be read. Each line names the file, the cause and the remedy.
#[derive(Debug, Default)]
pub struct Review {
    /// Why this node can't connect with others, or accepts no client.
    pub error: Option<String>,
    /// What some peers or clients may refuse.
    pub warnings: Vec<String>,
}

impl Settings {
    /// Whether this server forms a cluster alone, and so can serve without any connection to another node.
    pub fn is_sole_server(&self) -> bool {
        self.cluster.is_server && self.cluster.servers_expected == 1
    }

    /// Reads and verifies the certificates. Files that can't be read are reported where they are loaded.
    pub fn review_certificates(&self) -> Review {
        let mut review = Review::default();
        let now = UnixTime::now();
        if let Ok(loaded) = self.peers.tls.load() {
            self.review_for_nodes(&loaded, now, &mut review);
        }
        let failover = self.failover.as_ref().and_then(|failover| failover.api.tls.as_ref());
        let https = self.http.tls.iter().filter(|_| !self.http.https.is_empty());
        for served in https.chain(failover).filter(|served| served.issuer_file.is_none()) {
            let words = |error: FileError| self.http.tls_problem(&error);
            review.error = review.error.or_else(|| check_cas_of_clients(served, now).err().map(words));
            review.warnings.extend(doubt_of_clients(served, now).map(words));
        }
        review.warnings.dedup();
        review
    }

    fn review_for_nodes(&self, loaded: &TlsSettings, now: UnixTime, review: &mut Review) {
        let tls = &self.peers.tls;
        let is_server = self.cluster.is_server;
        let is_verifying = tls.verify_outgoing || (is_server && tls.verify_incoming);
        let Some(ca) = tls.authority_file.as_ref().or(tls.authority_directory.as_ref()).filter(|_| is_verifying) else {
            return;
        };
        if let Err(problem) = loaded.authorities.check(now) {
            review.error = Some(explained(&tls.culprits, &FileError::new(ca, problem)));
            return;
        }
        let (Some(own), Some((file, _))) = (&loaded.own, &tls.certificate) else { return };
        let name = tls.server_name.as_deref().and_then(|name| ServerName::try_from(name).ok());
        let as_server = is_server.then_some((Purpose::Server, name.as_ref()));
        let as_client = (tls.verify_outgoing && (tls.verify_incoming || !is_server)).then_some((Purpose::Client, None));
        let mut warning = None;
        for (purpose, name) in as_server.into_iter().chain(as_client) {
            let verified = loaded.authorities.verify(own.certificate(), own.intermediates(), purpose, name, now);
            let Err(refusal) = verified else { continue };
            let has_fellows = is_server && !self.is_sole_server();
            let is_certain = match (refusal.cause(), purpose) {
                (Refusal::NotYetValid(_), _) => false,
                // Servers and client agents may have different CAs, and nodes may list each other's own certificates.
                (Refusal::UnknownIssuer, _) => has_fellows && !is_self_issued(own.certificate()),
                (_, Purpose::Server) => true,
                (_, Purpose::Client) => tls.verify_incoming && !self.is_sole_server(),
            };
            let who = if purpose == Purpose::Server { "nodes" } else { "servers" };
            let ca = ca.display();
            let problem = format!("other {who} that verify it with {ca} will refuse it: {}", Unusable::from(refusal));
            let line = explained(&tls.culprits, &FileError::new(file, problem));
            if is_certain {
                review.error = Some(line);
                return;
            }
            warning.get_or_insert(line);
        }
        review.warnings.extend(warning);
    }
}

/// Fails if HTTPS verifies its clients, and could accept none.
fn check_cas_of_clients(served: &TlsFiles, now: UnixTime) -> Result<(), FileError> {
    let ca = served.authority_file.as_ref().or(served.authority_directory.as_ref()).filter(|_| served.verify_clients);
    let Some((ca, Ok(roots))) = ca.map(|ca| (ca, served.client_roots())) else { return Ok(()) };
    roots.check(now).map_err(|problem| FileError::new(ca, problem))
}

/// Why clients of HTTPS will refuse the certificate, whichever CAs they trust and whichever name they ask for.
fn doubt_of_clients(served: &TlsFiles, now: UnixTime) -> Option<FileError> {
    let own = files::own_certificate(&served.certificate_file, &served.key_file).ok()?;
    // Clients can trust a self-signed certificate itself, and then its signature doesn't matter.
    let roots: Roots = Some(own.certificate()).filter(|own| is_self_issued(own)).cloned().into_iter().collect();
    let refusal = roots.verify(own.certificate(), &[], Purpose::Server, None, now).err();
    let problem = Unusable::from(refusal.filter(|refusal| *refusal != Refusal::UnknownIssuer)?);
    Some(FileError::new(&served.certificate_file, format!("HTTPS clients that verify it will refuse it: {problem}")))
}
