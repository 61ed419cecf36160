//! The files with what a member of a pool remembers when it is restarted: ours, and Consul's. Whatever can be read is
//! written and read again unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_gossip::pool::{SavedState, SerfSnapshot};

fuzz_target!(|text: &str| {
    if let Ok(saved) = SavedState::from_text(text) {
        assert_eq!(SavedState::from_text(&saved.to_text()), Ok(saved));
    }
    let snapshot = SerfSnapshot(text.to_owned());
    for rejoin_after_leave in [false, true] {
        let taken = snapshot.saved_state("me", rejoin_after_leave);
        assert_eq!(SavedState::from_text(&taken.to_text()).as_ref(), Ok(&taken));
        let returned = snapshot.continued(&taken);
        assert!(returned.is_handed_back() && !returned.has_left());
        let again = returned.saved_state("me", false);
        assert_eq!((again.times, again.members.is_empty()), (taken.times, taken.members.is_empty()));
        assert!(again.members.iter().all(|member| taken.members.contains(member)));
    }
});
