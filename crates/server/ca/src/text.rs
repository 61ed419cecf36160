//! Bytes as the API shows them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The bytes that fill a line of PEM.
const LINE_BYTES: usize = 48;

/// One block of PEM.
pub fn pem(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(LINE_BYTES).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

/// Like `0a:ff`.
pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(":")
}
