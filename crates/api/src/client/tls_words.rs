//! TLS errors in Go's words: those of rustls contain the names of Rust types.

use rustls::{CertificateError, Error};

/// The error if the other side does not speak TLS.
pub const NO_TLS: &str = quorate_tls::NO_TLS;

/// Describes an error.
pub fn tls_words(error: &Error) -> String {
    let Error::InvalidCertificate(CertificateError::Other(other)) = error else { return quorate_tls::describe(error) };
    // Only rustls's own verifier has these errors.
    match other.0.downcast_ref() {
        Some(webpki::Error::UnsupportedCertVersion) => {
            "tls: failed to verify certificate: x509: certificate is older than version 3 and can't be verified"
                .to_owned()
        }
        // The others mostly concern a CA's certificate that is not trusted itself.
        Some(_) => quorate_tls::describe(&CertificateError::UnknownIssuer.into()),
        None => quorate_tls::describe(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_certificates_are_not_blamed_on_their_authority() {
        let old = rustls::OtherError(std::sync::Arc::new(webpki::Error::UnsupportedCertVersion));
        let words = tls_words(&CertificateError::Other(old).into());
        assert!(words.ends_with("x509: certificate is older than version 3 and can't be verified"), "{words}");
    }
}
