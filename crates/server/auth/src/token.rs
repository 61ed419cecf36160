//! Takes a JWT apart: a JWS in the compact form of RFC 7515.

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::error::Error;

/// The longest JWT. The largest in practice, with some 200 groups, take a third of this.
pub const JWT_BYTES_MAX: usize = 32 * 1024;

/// A JWT whose signature has not been verified.
pub(crate) struct Token {
    /// The algorithm that it claims to be signed with.
    pub(crate) algorithm: String,
    /// The id of the key that it claims to be signed with; empty for none.
    pub(crate) key_id: String,
    /// What the signature covers.
    pub(crate) signed: String,
    pub(crate) payload: Vec<u8>,
    pub(crate) signature: Vec<u8>,
}

#[derive(Deserialize)]
struct Header {
    alg: Option<String>,
    kid: Option<String>,
    crit: Option<IgnoredAny>,
}

impl Token {
    /// Parses a JWT. White space is ignored, since tokens are often read from files.
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        if text.len() > JWT_BYTES_MAX {
            return Err(format!("the JWT has {} bytes, and the limit is {JWT_BYTES_MAX}", text.len()).into());
        }
        let text: String = text.split_whitespace().collect();
        let [header, payload, signature] = text.splitn(4, '.').collect::<Vec<_>>()[..] else {
            return Err("square/go-jose: compact JWS format must have three parts".into());
        };
        let signed = format!("{header}.{payload}");
        let header = decode(header)?;
        let payload = decode(payload)?;
        let signature = decode(signature)?;
        let header: Header = quorate_json::from_slice(&header).map_err(|_| "the header of the JWT is malformed")?;
        if header.crit.is_some() {
            return Err("the JWT needs extensions (crit), and none are supported".into());
        }
        let algorithm = header.alg.unwrap_or_default();
        let key_id = header.kid.unwrap_or_default();
        Ok(Self { algorithm, key_id, signed, payload, signature })
    }
}

/// Decodes base64url. Some providers pad it, although they shouldn't.
pub(crate) fn decode(text: &str) -> Result<Vec<u8>, Error> {
    const LENIENT: GeneralPurpose = GeneralPurpose::new(
        &base64::alphabet::URL_SAFE,
        GeneralPurposeConfig::new()
            .with_decode_allow_trailing_bits(true)
            .with_decode_padding_mode(DecodePaddingMode::Indifferent),
    );
    LENIENT.decode(text).map_err(|error| {
        let offset = match error {
            base64::DecodeError::InvalidByte(offset, _) => offset,
            _ => text.len().saturating_sub(1),
        };
        format!("illegal base64 data at input byte {offset}").into()
    })
}
