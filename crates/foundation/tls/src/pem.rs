//! Certificates and keys in PEM text. Whatever stands between the blocks is skipped, as are blocks of other kinds.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::certificate::Certificate;
use crate::private_key::malformed;
use crate::refusal::Unusable;

/// What stands between `-----BEGIN LABEL-----` and `-----END LABEL-----`.
struct Block {
    label: String,
    /// Whether it has the header of OpenSSL's older encryption.
    is_encrypted: bool,
    /// `None` if it is damaged or cut off.
    der: Option<Vec<u8>>,
}

fn blocks(text: &[u8]) -> Vec<Block> {
    let mut blocks = Vec::<Block>::new();
    let mut body = None::<String>;
    for line in String::from_utf8_lossy(text).lines() {
        // Editors on Windows start a file with a byte order mark, and `cat` moves that anywhere.
        let line = line.trim_start_matches('\u{feff}').trim();
        let label = |prefix| line.strip_prefix(prefix)?.strip_suffix("-----");
        if let Some(label) = label("-----BEGIN ") {
            blocks.push(Block { label: label.to_owned(), is_encrypted: false, der: None });
            body = Some(String::new());
        } else if let (Some(block), Some(base64)) = (blocks.last_mut(), &mut body) {
            if label("-----END ") == Some(block.label.as_str()) {
                block.der = STANDARD.decode(base64.as_bytes()).ok();
                body = None;
            } else if line.contains(':') {
                block.is_encrypted |= line.contains("ENCRYPTED");
            } else {
                base64.extend(line.split_whitespace());
            }
        }
    }
    blocks
}

/// The certificates in a text, at least one. Malformed ones are left out, as in Go.
pub fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, Unusable> {
    let blocks = blocks(text);
    let found = blocks.iter().filter(|block| block.label == "CERTIFICATE").filter_map(|block| block.der.clone());
    let found: Vec<_> = found.filter(|der| Certificate::parse(der).is_ok()).map(CertificateDer::from).collect();
    if !found.is_empty() {
        return Ok(found);
    }
    let has = |label: &str| blocks.iter().any(|block| block.label.ends_with(label));
    let none = |remedy: &str| Unusable::new("it contains no certificate", remedy);
    Err(if has("TRUSTED CERTIFICATE") {
        none("it has OpenSSL's trust settings, so convert it with `openssl x509 -clrtrust`")
    } else if has("CERTIFICATE") {
        Unusable::new("the certificate is malformed", "check it with `openssl x509 -text`, or copy it again")
    } else if has("CERTIFICATE REQUEST") {
        none("it is a request for one, so have a CA sign it")
    } else if has("PKCS7") {
        none("it is PKCS #7, so convert it with `openssl pkcs7 -print_certs`")
    } else if has("PRIVATE KEY") {
        none("it has a private key, so check whether the two files are swapped")
    } else {
        none(not_pem(text, "it must have a line -----BEGIN CERTIFICATE-----"))
    })
}

/// The first private key in a text. Its form is taken from its bytes, since labels are often wrong.
pub fn private_key(text: &[u8]) -> Result<PrivateKeyDer<'static>, Unusable> {
    let none = |remedy: &str| Unusable::new("it contains no private key", remedy);
    let blocks = blocks(text);
    let has_certificate = blocks.iter().any(|block| block.label == "CERTIFICATE");
    match blocks.into_iter().find(|block| block.label.ends_with("PRIVATE KEY")) {
        None if has_certificate => Err(none("it has a certificate, so check whether the two files are swapped")),
        None => Err(none(not_pem(text, "it must have a line like -----BEGIN PRIVATE KEY-----"))),
        Some(block) if block.is_encrypted || block.label.starts_with("ENCRYPTED") => {
            Err(Unusable::new("the private key is encrypted", "remove its passphrase with `openssl pkey`"))
        }
        Some(block) if block.label.starts_with("OPENSSH") => {
            Err(Unusable::new("the private key is in OpenSSH's format", "convert it with `ssh-keygen -p -m PKCS8`"))
        }
        Some(block) => block.der.and_then(|der| PrivateKeyDer::try_from(der).ok()).ok_or_else(malformed),
    }
}

/// The remedy for a file that has no PEM.
fn not_pem(bytes: &[u8], otherwise: &'static str) -> &'static str {
    match bytes {
        [] => "it is empty, so check what writes it",
        [0x30, 0x80..=0x84, ..] | [0x30, _, 2, 1, ..] => {
            "it seems to be DER or PKCS #12, so convert it to PEM with openssl"
        }
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => "it is in UTF-16, so save it as UTF-8",
        _ => otherwise,
    }
}
