//! Revocation lists, as libpq uses them: each certificate of the chain needs a current list of its issuer.

use std::fs;
use std::path::Path;

use quorate_tls::Roots;
use quorate_tls::files::FileError;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use x509_parser::prelude::{CertificateRevocationList, FromDer as _, X509Certificate};

/// The most certificates in a chain that is followed.
const CHAIN_MAX: usize = 12;

#[derive(Debug)]
pub(super) struct Revocations(Vec<CertificateRevocationListDer<'static>>);

impl Revocations {
    /// Reads the lists in a file, and those in a directory that `openssl rehash` has prepared.
    pub(super) fn read(file: Option<&Path>, directory: Option<&Path>) -> Result<Self, FileError> {
        let mut paths = Vec::from_iter(file.map(Path::to_owned));
        if let Some(directory) = directory {
            let entries = fs::read_dir(directory).and_then(Iterator::collect::<Result<Vec<_>, _>>);
            let entries = entries.map_err(|error| FileError::new(directory, error))?;
            paths.extend(entries.iter().map(fs::DirEntry::path).filter(|path| is_hashed_list(path)));
        }
        let mut lists = Vec::new();
        for path in paths {
            let found =
                CertificateRevocationListDer::pem_file_iter(&path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
            for list in found.map_err(|error| FileError::new(&path, error))? {
                CertificateRevocationList::from_der(&list)
                    .map_err(|_| FileError::new(&path, "a revocation list in it is malformed"))?;
                lists.push(list);
            }
        }
        Ok(Self(lists))
    }

    /// Follows a chain that has been verified, up to its root.
    pub(super) fn check(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        roots: &Roots,
        now: UnixTime,
    ) -> Result<(), String> {
        let roots = Vec::from_iter(roots.certificates().filter_map(|der| parse(der)));
        let intermediates = Vec::from_iter(intermediates.iter().filter_map(|der| parse(der)));
        let leaf = parse(certificate).ok_or("the certificate is malformed")?;
        let mut current = &leaf;
        for _ in 0..CHAIN_MAX {
            let issuer = roots.iter().chain(&intermediates).find(|ca| {
                ca.subject().as_raw() == current.issuer().as_raw()
                    && current.verify_signature(Some(ca.public_key())).is_ok()
            });
            if let Some(issuer) = issuer {
                self.check_one(current, issuer, now)?;
            }
            match issuer.filter(|issuer| *issuer != current) {
                Some(issuer) => current = issuer,
                None if roots.contains(current) => return Ok(()),
                None => break,
            }
        }
        Err(format!("can't verify the issuer of \"{}\" to look for its revocation list", current.subject()))
    }

    fn check_one(
        &self,
        subject: &X509Certificate<'_>,
        issuer: &X509Certificate<'_>,
        now: UnixTime,
    ) -> Result<(), String> {
        let now = now.as_secs().cast_signed();
        let mut is_covered = false;
        for (_, list) in self.0.iter().filter_map(|der| CertificateRevocationList::from_der(der).ok()) {
            if list.issuer().as_raw() != issuer.subject().as_raw()
                || list.verify_signature(issuer.public_key()).is_err()
            {
                continue;
            }
            if list.iter_revoked_certificates().any(|revoked| *revoked.serial() == subject.serial) {
                return Err(format!("the certificate of \"{}\" is revoked", subject.subject()));
            }
            // A critical extension makes a list partial, such as a delta.
            is_covered |= list.extensions().iter().all(|extension| !extension.critical)
                && list.last_update().timestamp() <= now
                && list.next_update().is_none_or(|next| now < next.timestamp());
        }
        if is_covered {
            return Ok(());
        }
        Err(format!("sslcrl and sslcrldir have no complete and current revocation list of \"{}\"", issuer.subject()))
    }
}

fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(der).ok().map(|(_, certificate)| certificate)
}

/// Whether its name ends like `.r0`.
fn is_hashed_list(path: &Path) -> bool {
    let number = path.extension().and_then(|extension| extension.to_str()?.strip_prefix('r'));
    number.is_some_and(|number| number.parse::<u32>().is_ok())
}
