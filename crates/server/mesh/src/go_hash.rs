//! The steps by which Consul hashes a Go value, for hashes that appear in its answers.

/// Combines two hashes whose order matters.
pub fn pair(first: u64, second: u64) -> u64 {
    fnv([first.to_le_bytes(), second.to_le_bytes()].as_flattened())
}

/// FNV-1, with 64 bits.
pub fn fnv(bytes: &[u8]) -> u64 {
    const OFFSET: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;
    bytes.iter().fold(OFFSET, |sum, byte| sum.wrapping_mul(PRIME) ^ u64::from(*byte))
}
