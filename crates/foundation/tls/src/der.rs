//! Reads DER where the parser of certificates doesn't.

use x509_parser::asn1_rs::{Any, FromDer as _};

use crate::refusal::Refusal;

/// The values that these bytes consist of.
pub(crate) fn elements(mut bytes: &[u8]) -> Result<Vec<Any<'_>>, Refusal> {
    let mut elements = Vec::new();
    while !bytes.is_empty() {
        let (rest, element) = Any::from_der(bytes).map_err(|_| Refusal::Malformed)?;
        elements.push(element);
        bytes = rest;
    }
    Ok(elements)
}
