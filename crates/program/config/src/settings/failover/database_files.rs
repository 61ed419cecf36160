//! Reports what is wrong with the certificates for database servers, each with its key and its file.

use quorate_mysql::{Tls, TlsMode};
use quorate_tls::{OwnCertificate, Roots, Unusable, pem};
use rustls::pki_types::UnixTime;

use super::Block;

impl Block<'_, '_> {
    /// Checks the files that this mode uses.
    pub(super) fn check_database_files(self, tls: &Tls) {
        if let Some(client) = tls.client.as_ref().filter(|_| tls.mode != TlsMode::Off)
            && let Some(chain) = self.usable("database.cert_file", pem::certificates(&client.chain_pem))
        {
            let own = pem::private_key(&client.key_pem).and_then(|key| OwnCertificate::new(chain, &key));
            self.usable("database.key_file", own);
        }
        if let Some(text) = tls.authorities_pem.as_ref().filter(|_| tls.mode == TlsMode::Verified) {
            let roots = pem::certificates(text).map(Roots::from_iter);
            self.usable("database.ca_file", roots.and_then(|roots| roots.check(UnixTime::now())));
        }
    }

    fn usable<T>(self, key: &str, read: Result<T, Unusable>) -> Option<T> {
        let file = self.text(key).unwrap_or_default();
        read.map_err(|error| self.report(key, format_args!("{file}: {error}"))).ok()
    }
}
