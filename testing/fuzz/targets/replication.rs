//! What a different datacenter sends to a replica. Whatever it is, it changes nothing outside its feed, and leaves a
//! state that a snapshot brings back unchanged.

#![no_main]

use std::sync::Arc;

use libfuzzer_sys::fuzz_target;
use quorate_protocol::message::decode_reply;
use quorate_protocol::{FederationReply, Reply, Update};
use quorate_state::{Changes, Command, FederationOperation, Feed, Operation, State};

fn apply(state: &mut State, operation: FederationOperation) {
    let command = Command::new(1, Operation::Federation(operation.into()));
    state.apply(state.index() + 2, command, &mut Changes::default());
}

fuzz_target!(|bytes: &[u8]| {
    let Ok(Ok(Reply::Federation(reply))) = decode_reply(bytes) else { return };
    let FederationReply::Pull(delta) = *reply else { return };
    for feed in [Feed::Acls, Feed::Config, Feed::Keys("config/".into())] {
        let mut state = State::new();
        let (datacenter, incarnation) = Default::default();
        apply(&mut state, FederationOperation::Adopt { datacenter, incarnation, federation: Arc::default() });
        // The second time, it meets what the first has written.
        for _ in 0..2 {
            let Update { changes, end, .. } = Update::plan(&feed, delta.clone(), &state);
            let (feed, changes) = (feed.clone(), changes.into());
            apply(&mut state, FederationOperation::Copy { feed, step: 0, changes, end: Some(end) });
        }
        assert_eq!(state.cursor(&feed), Some(&delta.cursor));
        assert_eq!(state.key_count(), if Feed::OF_PRIMARY.contains(&feed) { 0 } else { state.keys_under(b"config/").count() });
        assert!(state.tokens().all(|token| feed == Feed::Acls && !token.is_local));
        assert!(feed == Feed::Config || state.config_entries().next().is_none());
        let mut again = State::from_records();
        state.records().for_each(|record| again.push(record));
        assert_eq!(again.finish(), state);
    }
});
