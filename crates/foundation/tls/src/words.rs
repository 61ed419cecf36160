//! The errors of a handshake in words: those of rustls contain the names of Rust types.

use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

use crate::refusal::Refusal;

/// The error if the other side does not speak TLS.
pub const NO_TLS: &str = "tls: first record does not look like a TLS handshake";

/// What to add when the two sides have nothing in common: an alert doesn't say what is missing.
const OFFERED: &str = "this side has at most TLS 1.2 and 1.3 with ECDHE and AES-GCM or ChaCha20-Poly1305, and the \
                       other side may support none of these";

/// The error of rustls within that of a stream, if there is one.
pub fn tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

/// Describes an error as Go does, for output that people and programs know from Consul.
pub fn describe(error: &Error) -> String {
    match error {
        Error::InvalidMessage(InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion) => {
            NO_TLS.to_owned()
        }
        Error::InvalidMessage(_) => "tls: the other side sent a malformed message".to_owned(),
        Error::InvalidCertificate(reason) => format!("tls: failed to verify certificate: x509: {}", refused(reason)),
        Error::NoCertificatesPresented => "tls: the other side didn't provide a certificate".to_owned(),
        Error::AlertReceived(alert) => format!("remote error: tls: {}", alert_words(*alert)),
        Error::PeerIncompatible(_) => "tls: no version or algorithm that both sides support".to_owned(),
        Error::PeerMisbehaved(how) => format!("tls: the other side broke the protocol: {}", spelled_out(how)),
        Error::InappropriateMessage { .. } | Error::InappropriateHandshakeMessage { .. } => {
            "tls: unexpected message".to_owned()
        }
        Error::DecryptError => "tls: a message could not be decrypted".to_owned(),
        Error::NoApplicationProtocol => "tls: no application protocol that both sides support".to_owned(),
        Error::General(reason) => format!("tls: the handshake failed: {reason}"),
        _ => "tls: the handshake failed".to_owned(),
    }
}

/// Describes an error, and says what to do about it.
pub fn explain(error: &Error) -> String {
    let words = describe(error);
    match remedy(error) {
        Some(remedy) => format!("{words}; {remedy}"),
        None => words,
    }
}

/// Describes the error of a stream, with a remedy if one is known. The error may have nothing to do with TLS.
pub fn explain_io(error: &io::Error) -> String {
    tls_error(error).map_or_else(|| error.to_string(), explain)
}

fn remedy(error: &Error) -> Option<String> {
    use AlertDescription as Alert;
    let remedy = match error {
        Error::InvalidCertificate(reason) => return Some(Refusal::from_rustls(reason)?.remedy()),
        Error::NoCertificatesPresented => "it needs one, because this side verifies its clients",
        Error::AlertReceived(Alert::CertificateRequired) => "the other side wants a client certificate",
        Error::AlertReceived(Alert::UnknownCA) => "the other side doesn't trust the CA of this side's certificate",
        Error::AlertReceived(Alert::CertificateExpired) => "renew this side's certificate, or check the clocks",
        Error::AlertReceived(Alert::BadCertificate | Alert::CertificateUnknown | Alert::UnsupportedCertificate) => {
            "the other side refused this side's certificate, and its log may say why"
        }
        Error::PeerIncompatible(_)
        | Error::AlertReceived(Alert::HandshakeFailure | Alert::InsufficientSecurity | Alert::ProtocolVersion) => {
            OFFERED
        }
        _ => return None,
    };
    Some(remedy.to_owned())
}

fn refused(reason: &CertificateError) -> String {
    if let Some(refusal) = Refusal::from_rustls(reason) {
        return refusal.to_string();
    }
    let words = match reason {
        CertificateError::Expired | CertificateError::NotValidYet => "certificate has expired or is not yet valid",
        CertificateError::BadSignature => "invalid signature",
        CertificateError::UnhandledCriticalExtension => "unhandled critical extension",
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "cannot verify signature: algorithm unimplemented"
        }
        _ => "it can't be verified",
    };
    words.to_owned()
}

fn alert_words(alert: AlertDescription) -> String {
    match alert {
        AlertDescription::UnknownCA => "unknown certificate authority".to_owned(),
        AlertDescription::CertificateExpired => "expired certificate".to_owned(),
        AlertDescription::CertificateUnknown => "unknown certificate".to_owned(),
        AlertDescription::Unknown(number) => format!("alert {number}"),
        alert => spelled_out(&alert),
    }
}

/// The name of a variant, such as `HandshakeFailure`, as words.
fn spelled_out(variant: &impl std::fmt::Debug) -> String {
    let mut words = String::new();
    let mut is_in_word = false;
    for letter in format!("{variant:?}").chars().take_while(char::is_ascii_alphanumeric) {
        if letter.is_ascii_uppercase() && is_in_word {
            words.push(' ');
        }
        is_in_word = !letter.is_ascii_uppercase();
        words.push(letter.to_ascii_lowercase());
    }
    words
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::ServerName;

    use super::*;

    #[test]
    fn alerts_are_spelled_out() {
        assert_eq!(alert_words(AlertDescription::HandshakeFailure), "handshake failure");
        assert_eq!(alert_words(AlertDescription::UnknownCA), "unknown certificate authority");
    }

    #[test]
    fn a_wrong_name_is_reported_as_in_go() {
        let two = [r#"DnsName("a.b")"#, "IpAddress(1.2.3.4)", r#"DnsName("*.c")"#];
        for (expected, presented, words) in [
            ("x.y", &two[..], "certificate is valid for a.b, *.c, not x.y"),
            ("5.6.7.8", &two, "certificate is valid for 1.2.3.4, not 5.6.7.8"),
            ("5.6.7.8", &two[..1], "cannot validate certificate for 5.6.7.8 because it doesn't contain any IP SANs"),
            ("x.y", &two[1..2], "certificate is not valid for any names, but wanted to match x.y"),
            ("x.y", &["DnsName(\"a\nb\")"], r"certificate is valid for a\nb, not x.y"),
        ] {
            let expected = ServerName::try_from(expected).unwrap();
            let presented = presented.iter().map(|name| (*name).to_owned()).collect();
            assert_eq!(refused(&CertificateError::NotValidForNameContext { expected, presented }), words);
        }
    }
}
