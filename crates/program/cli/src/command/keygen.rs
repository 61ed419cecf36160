//! `keygen`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_base::host::{Random as _, RealRandom};

use super::output::{Failure, print};

/// The length of a key for gossip encryption: AES-256.
const KEY_BYTES: usize = 32;

/// Prints a new key for gossip encryption, as the setting `encrypt` takes it.
pub(super) fn keygen() -> Result<(), Failure> {
    print(new_key())
}

pub(super) fn new_key() -> String {
    let mut key = [0; KEY_BYTES];
    RealRandom.fill(&mut key);
    STANDARD.encode(key)
}
