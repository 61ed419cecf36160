//! The first byte of everything in memberlist: what follows.

pub(super) const PING: u8 = 0;
pub(super) const INDIRECT_PING: u8 = 1;
pub(super) const ACK: u8 = 2;
pub(super) const SUSPECT: u8 = 3;
pub(super) const ALIVE: u8 = 4;
pub(super) const DEAD: u8 = 5;
/// One side's full state. Only in streams.
pub(super) const EXCHANGE: u8 = 6;
/// Several messages. Only in datagrams.
pub(super) const COMPOUND: u8 = 7;
/// A message from the layer above.
pub(super) const USER: u8 = 8;
pub(super) const COMPRESSED: u8 = 9;
/// Only in streams. Encrypted datagrams start with the version of the encryption.
pub(super) const ENCRYPTED: u8 = 10;
pub(super) const NACK: u8 = 11;
/// A checksum of the rest. Only in datagrams.
pub(super) const CHECKSUM: u8 = 12;
/// Why a request failed. Only in streams.
pub(super) const ERROR: u8 = 13;
/// The label of the pool, before everything else. Far from the versions of the encryption.
pub(super) const LABEL: u8 = 244;
