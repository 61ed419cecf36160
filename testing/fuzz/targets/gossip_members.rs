//! The file with what a member of a pool remembers when it is restarted. Whatever can be read is written and read again
//! unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_gossip::pool::SavedState;

fuzz_target!(|text: &str| {
    if let Ok(saved) = SavedState::from_text(text) {
        assert_eq!(SavedState::from_text(&saved.to_text()), Ok(saved));
    }
});
