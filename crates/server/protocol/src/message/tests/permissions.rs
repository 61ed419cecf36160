//! What format 22 has added to answers. The values of `replies` never change.

use std::sync::Arc;

use crate::codec::FORMAT_BASELINE;
use crate::message::{decode_reply, encode_reply};
use crate::{Answer, Answered, Freshness, Indexed, Refusal, Reply};

/// The data last changed at 200, and the permissions at 300.
fn granted() -> Answered {
    let answer = Arc::new(Indexed::new(200, Answer::Keys(Vec::new())));
    Answered { has_new_permissions: true, permissions_index: 300, ..Answered::new(answer, Freshness::LEADER) }
}

pub(super) fn replies() -> Vec<(String, Result<Reply, Refusal>)> {
    vec![("answer-with-permissions-index".to_owned(), Ok(Reply::Answered(granted())))]
}

#[test]
fn a_change_of_permissions_raises_the_index_of_a_blocking_query() {
    assert_eq!([0, 200, 300, 900].map(|seen| granted().index_after(seen)), [200, 300, 300, 300]);
}

#[test]
fn an_answer_in_an_older_format_keeps_its_index() {
    let bytes = encode_reply(&Ok(Reply::Answered(granted())), FORMAT_BASELINE);
    assert_eq!(decode_reply(&bytes).unwrap().unwrap().into_answered().unwrap().index_after(200), 200);
}
