//! The file with the keys of gossip. Whatever can be read is written and read again unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_gossip::keyring::Keyring;

fuzz_target!(|text: &str| {
    if let Ok(keyring) = Keyring::from_file(text) {
        assert_eq!(Keyring::from_file(&keyring.to_file()), Ok(keyring));
    }
});
