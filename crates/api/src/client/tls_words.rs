//! TLS errors in Go's words: those of rustls contain the names of Rust types.

use rustls::CertificateError;
use rustls::pki_types::ServerName;

/// The error if the other side does not speak TLS.
pub const NO_TLS: &str = "tls: first record does not look like a TLS handshake";

/// Describes an error.
pub fn tls_words(error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidMessage(_) => NO_TLS.to_owned(),
        rustls::Error::InvalidCertificate(reason) => {
            format!("tls: failed to verify certificate: {}", certificate_words(reason))
        }
        rustls::Error::AlertReceived(alert) => format!("remote error: tls: {}", alert_words(*alert)),
        rustls::Error::PeerIncompatible(_) => "tls: no version or algorithm that both sides support".to_owned(),
        _ => "tls: the handshake failed".to_owned(),
    }
}

/// Describes an alert. rustls has its name as one word, such as `HandshakeFailure`.
fn alert_words(alert: rustls::AlertDescription) -> String {
    let mut words = String::new();
    for letter in format!("{alert:?}").chars() {
        if letter.is_ascii_uppercase() && !words.is_empty() {
            words.push(' ');
        }
        words.push(letter.to_ascii_lowercase());
    }
    words
}

/// Why a certificate is refused, in Go's words but without times, which would differ between runs.
fn certificate_words(reason: &CertificateError) -> String {
    match reason {
        CertificateError::Other(other)
            if matches!(other.0.downcast_ref(), Some(webpki::Error::UnsupportedCertVersion)) =>
        {
            "x509: certificate is older than version 3 and can't be verified".to_owned()
        }
        // Errors that rustls has no name for mostly concern an authority's certificate that is not trusted itself.
        CertificateError::UnknownIssuer | CertificateError::Other(_) => {
            "x509: certificate signed by unknown authority".to_owned()
        }
        CertificateError::Expired
        | CertificateError::ExpiredContext { .. }
        | CertificateError::NotValidYet
        | CertificateError::NotValidYetContext { .. } => "x509: certificate has expired or is not yet valid".to_owned(),
        CertificateError::NotValidForNameContext { expected, presented } => name_words(expected, presented),
        CertificateError::BadEncoding => "x509: malformed certificate".to_owned(),
        CertificateError::BadSignature => "x509: invalid signature".to_owned(),
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "x509: certificate specifies an incompatible key usage".to_owned()
        }
        CertificateError::UnhandledCriticalExtension => "x509: unhandled critical extension".to_owned(),
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "x509: cannot verify signature: algorithm unimplemented".to_owned()
        }
        _ => "x509: it can't be verified".to_owned(),
    }
}

/// The certificate is for different names. They have the form `DnsName("a")` or `IpAddress(1.2.3.4)`.
fn name_words(expected: &ServerName<'_>, presented: &[String]) -> String {
    let expected_text = expected.to_str();
    let is_address = matches!(expected, ServerName::IpAddress(_));
    let (before, after) = if is_address { ("IpAddress(", ")") } else { ("DnsName(\"", "\")") };
    let names: Vec<_> = presented.iter().filter_map(|name| name.strip_prefix(before)?.strip_suffix(after)).collect();
    match (names.is_empty(), is_address) {
        (true, true) => {
            format!("x509: cannot validate certificate for {expected_text} because it doesn't contain any IP SANs")
        }
        (true, false) => {
            format!("x509: certificate is not valid for any names, but wanted to match {expected_text}")
        }
        (false, _) => format!("x509: certificate is valid for {}, not {expected_text}", names.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alerts_are_spelled_out() {
        assert_eq!(alert_words(rustls::AlertDescription::HandshakeFailure), "handshake failure");
    }

    #[test]
    fn old_certificates_are_not_blamed_on_their_authority() {
        let old = rustls::OtherError(std::sync::Arc::new(webpki::Error::UnsupportedCertVersion));
        let words = certificate_words(&CertificateError::Other(old));
        assert_eq!(words, "x509: certificate is older than version 3 and can't be verified");
    }

    #[test]
    fn a_wrong_name_is_reported_as_in_go() {
        let two = [r#"DnsName("a.b")"#, "IpAddress(1.2.3.4)", r#"DnsName("*.c")"#];
        for (expected, presented, words) in [
            ("x.y", &two[..], "certificate is valid for a.b, *.c, not x.y"),
            ("5.6.7.8", &two, "certificate is valid for 1.2.3.4, not 5.6.7.8"),
            ("5.6.7.8", &two[..1], "cannot validate certificate for 5.6.7.8 because it doesn't contain any IP SANs"),
            ("x.y", &two[1..2], "certificate is not valid for any names, but wanted to match x.y"),
        ] {
            let expected = ServerName::try_from(expected).unwrap();
            let presented: Vec<_> = presented.iter().map(|name| (*name).to_owned()).collect();
            assert_eq!(name_words(&expected, &presented), format!("x509: {words}"));
        }
    }
}
