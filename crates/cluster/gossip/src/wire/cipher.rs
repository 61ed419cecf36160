//! AES-GCM, as memberlist uses it: a byte for the version, the nonce, the encrypted content and its tag.
//!
//! In version 0 the content is padded to whole blocks. Members that speak version 1 of memberlist's protocol write
//! that. Those that we can share a pool with know version 2, too, and read both, so here version 0 is only read.

use aes_gcm::aead::inout::InOutBuf;
use aes_gcm::aes::Aes192;
use aes_gcm::aes::cipher::consts::U12;
use aes_gcm::{AeadInOut, Aes128Gcm, Aes256Gcm, AesGcm, Error, KeyInit, Tag};

use crate::keyring::{Key, Keyring};

type Aes192Gcm = AesGcm<Aes192, U12>;

/// Makes each packet's encryption different. It must be random: two packets with the same one reveal each other.
pub type Nonce = [u8; 12];

/// How much longer the content becomes.
pub(super) const OVERHEAD: usize = 1 + size_of::<Nonce>() + TAG_BYTES;

const TAG_BYTES: usize = 16;
const PADDED: u8 = 0;
const UNPADDED: u8 = 1;
const BLOCK_BYTES: usize = 16;

/// Appends the encrypted `content` to `out`. The receiver must know `associated`, which is not sent.
///
/// An error means that the content has more than 64 GiB.
pub(super) fn encrypt(
    key: &Key,
    nonce: Nonce,
    content: &[u8],
    associated: &[u8],
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    out.push(UNPADDED);
    out.extend_from_slice(&nonce);
    let start = out.len();
    out.extend_from_slice(content);
    let nonce = nonce.into();
    let buffer = InOutBuf::from(&mut out[start..]);
    let tag = match key {
        Key::Short(key) => Aes128Gcm::new(key.into()).encrypt_inout_detached(&nonce, associated, buffer),
        Key::Medium(key) => Aes192Gcm::new(key.into()).encrypt_inout_detached(&nonce, associated, buffer),
        Key::Long(key) => Aes256Gcm::new(key.into()).encrypt_inout_detached(&nonce, associated, buffer),
    }?;
    out.extend_from_slice(&tag);
    Ok(())
}

/// The content, if one of the keys fits and nothing was changed on the way.
pub(super) fn decrypt(keyring: &Keyring, bytes: &[u8], associated: &[u8]) -> Option<Vec<u8>> {
    let (&version, rest) = bytes.split_first().filter(|(version, _)| **version <= UNPADDED)?;
    let (nonce, rest) = rest.split_first_chunk::<{ size_of::<Nonce>() }>()?;
    let (encrypted, tag) = rest.split_last_chunk::<TAG_BYTES>()?;
    let mut content = encrypted.to_vec();
    // A wrong key leaves the content as it is.
    let fits = |key: &Key| decrypt_in_place(key, *nonce, &mut content, associated, (*tag).into()).is_ok();
    if !keyring.keys().iter().any(fits) {
        return None;
    }
    if version == PADDED {
        content.truncate(unpadded_length(&content)?);
    }
    Some(content)
}

/// The length without the padding, in which each byte holds the padding's length. All of them are checked, because the
/// version is not authenticated: an attacker who changes it must not be able to truncate a message.
fn unpadded_length(content: &[u8]) -> Option<usize> {
    let padding = *content.last()?;
    let length = content.len().checked_sub(padding.into())?;
    let is_padded = content.len().is_multiple_of(BLOCK_BYTES)
        && (1..=BLOCK_BYTES).contains(&padding.into())
        && content[length..].iter().all(|byte| *byte == padding);
    is_padded.then_some(length)
}

fn decrypt_in_place(key: &Key, nonce: Nonce, content: &mut [u8], associated: &[u8], tag: Tag) -> Result<(), Error> {
    let nonce = nonce.into();
    let buffer = InOutBuf::from(content);
    match key {
        Key::Short(key) => Aes128Gcm::new(key.into()).decrypt_inout_detached(&nonce, associated, buffer, &tag),
        Key::Medium(key) => Aes192Gcm::new(key.into()).decrypt_inout_detached(&nonce, associated, buffer, &tag),
        Key::Long(key) => Aes256Gcm::new(key.into()).decrypt_inout_detached(&nonce, associated, buffer, &tag),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn padding_must_be_complete() {
        let padded = |length: usize, padding: u8| {
            let mut content = vec![99; length];
            content.resize(length + usize::from(padding), padding);
            unpadded_length(&content)
        };
        assert_eq!((padded(0, 16), padded(9, 7), padded(31, 1)), (Some(0), Some(9), Some(31)));
        assert_eq!((padded(9, 6), padded(0, 32), unpadded_length(&[])), (None, None, None));
        assert_eq!(unpadded_length(&[[99; 14].as_slice(), &[1, 2]].concat()), None);
    }
}
