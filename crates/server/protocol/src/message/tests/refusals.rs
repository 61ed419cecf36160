//! What format 21 has added: the kinds of refusals. The values of `added` never change.

use quorate_state::{FORMAT_BASELINE, FORMAT_OF_REFUSAL_KINDS};

use crate::message::{decode_reply, encode_reply};
use crate::{Denial, RateLimited, Refusal};

pub(super) fn added() -> Vec<(&'static str, Refusal)> {
    let text = || "words".to_owned();
    vec![
        ("unknown-token", Refusal::Denied(Denial::UnknownToken)),
        ("unconfirmed-token", Refusal::Denied(Denial::UnconfirmedToken(text()))),
        ("denied", Refusal::Denied(Denial::Other(text()))),
        ("connect-disabled", Refusal::ConnectDisabled),
        ("needs-newer-format", Refusal::NeedsNewerFormat(text())),
        ("needs-own-servers", Refusal::NeedsOwnServers(text())),
        ("nothing-to-remove", Refusal::NothingToRemove(text())),
        ("unsendable", Refusal::Unsendable(text())),
        ("retry-elsewhere", Refusal::RateLimited(RateLimited::RetryElsewhere)),
        ("retry-later", Refusal::RateLimited(RateLimited::RetryLater)),
        ("limited-at-agent", Refusal::RateLimited(RateLimited::AtAgent)),
        ("invalid", Refusal::Invalid(text())),
        ("not-found", Refusal::NotFound(text())),
        ("conflict", Refusal::Conflict(text())),
        ("unknown-field", Refusal::UnknownField(text())),
        ("failed", Refusal::Failed(text())),
    ]
}

fn sent(refusal: &Refusal, format: u8) -> Refusal {
    decode_reply(&encode_reply(&Err(refusal.clone()), format)).unwrap().unwrap_err()
}

#[test]
fn the_words_of_a_refusal_do_not_change_its_kind() {
    for words in ["Unknown service ID 'web'", "this needs format 9", &Refusal::ConnectDisabled.to_string()] {
        let refusal = Refusal::Rejected(words.to_owned());
        assert_eq!(sent(&refusal, FORMAT_OF_REFUSAL_KINDS), refusal);
    }
}

#[test]
fn the_previous_release_gets_every_refusal_with_its_text() {
    for (name, refusal) in added() {
        assert_eq!(sent(&refusal, FORMAT_BASELINE).to_string(), refusal.to_string(), "{name}");
    }
}

#[test]
fn what_the_previous_release_knows_by_its_text_keeps_its_kind() {
    let unconfirmed = "Permission denied: token with AccessorID 'primary-dc-down' lacks permission 'key:read'";
    let unsendable = "the leader's answer can't be sent to the server that asked: it is long";
    let with_text = |tag, text: &'static str, kind: fn(String) -> Refusal| (tag, text, kind(text.to_owned()));
    for (tag, text, refusal) in [
        (6, "Connect must be enabled in order to use this endpoint", Refusal::ConnectDisabled),
        (6, "this needs format 13: Consul's servers have no change feed", Refusal::no_change_feed()),
        (6, "Unknown service ID 'web'", Refusal::nothing_to_remove("service", "web")),
        (6, "Unknown check ID 'disk'", Refusal::nothing_to_remove("check", "disk")),
        (
            6,
            "rate limit exceeded, try again later or against a different server",
            Refusal::RateLimited(RateLimited::RetryElsewhere),
        ),
        (
            6,
            "rate limit exceeded for operation that can only be performed by the leader, try again later",
            Refusal::RateLimited(RateLimited::RetryLater),
        ),
        with_text(6, "this needs format 18, and format 17 is written", Refusal::NeedsNewerFormat),
        with_text(6, unsendable, Refusal::Unsendable),
        with_text(6, "Unknown service ID 'web' for check ID 'disk'", Refusal::Rejected),
        with_text(6, "Unknown prepared query operation: x", Refusal::Rejected),
        (9, "ACL not found", Refusal::unknown_token()),
        (9, "Permission denied: a reason", Refusal::denied("a reason")),
        with_text(9, unconfirmed, |text| Refusal::Denied(Denial::UnconfirmedToken(text))),
    ] {
        let released = [&[1, 17, 2, tag, text.len() as u8], text.as_bytes()].concat();
        assert_eq!(encode_reply(&Err(refusal.clone()), 17), released, "{text}");
        assert_eq!(decode_reply(&released).unwrap().unwrap_err(), refusal);
    }
}
