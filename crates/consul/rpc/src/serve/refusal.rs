//! Puts refusals into Consul's words. Its agents decide by any part of the text whether to repeat a call, and which
//! status to give their own clients.

use quorate_protocol::{ProposeError, ReadError, Refusal, Retry};

const NO_LEADER: &str = "No cluster leader";
/// The words after which an agent repeats even a write.
const REPEATED: [&str; 2] = [NO_LEADER, "please resubmit call for rechunking"];
/// The words for which it answers 429.
const OVERLOADED: &str = "RPC rate limit exceeded";

/// The error of a call that has changed nothing.
pub(crate) fn text(refusal: &Refusal) -> String {
    match refusal {
        Refusal::NotRead(ReadError::Stopped(reason)) => format!("{NO_LEADER} at this server: {reason}"),
        _ if is_for_next_server(refusal) => NO_LEADER.to_owned(),
        _ if is_overload(refusal) => format!("{OVERLOADED}: {refusal}"),
        _ => refusal.to_string(),
    }
}

/// The error of a call that may have changed something. It may quote a client, or another server.
pub(super) fn text_after_write(refusal: &Refusal) -> String {
    let text = REPEATED.iter().fold(refusal.to_string(), |text, words| text.replace(words, &words.replace(' ', "-")));
    if is_not_taken(refusal) { format!("the write may have taken place, but its answer failed: {text}") } else { text }
}

/// Whether the request had no effect, and may succeed if it is repeated.
pub(super) fn is_not_taken(refusal: &Refusal) -> bool {
    is_for_next_server(refusal) || is_overload(refusal)
}

fn is_for_next_server(refusal: &Refusal) -> bool {
    matches!(Retry::after(refusal), Retry::At(_) | Retry::Elsewhere)
}

fn is_overload(refusal: &Refusal) -> bool {
    matches!(
        refusal,
        Refusal::NoRoom(_)
            | Refusal::Busy(_)
            | Refusal::LinkBusy(_)
            | Refusal::RateLimited(_)
            | Refusal::NotRead(ReadError::TooManyWatches(_))
            | Refusal::NotWritten(ProposeError::Overloaded { .. })
    )
}

#[cfg(test)]
mod tests {
    use quorate_protocol::Outcome;

    use super::*;

    fn is_repeated(text: &str) -> bool {
        REPEATED.iter().any(|words| text.contains(words))
    }

    fn stopped(outcome: Outcome) -> ProposeError {
        ProposeError::Stopped { reason: "its disk failed".to_owned(), outcome }
    }

    #[test]
    fn a_write_is_repeated_only_if_it_was_not_taken() {
        for error in [ProposeError::NotLeader { leader: None }, stopped(Outcome::Unchanged)] {
            assert!(is_not_taken(&error.clone().into()) && is_repeated(&text(&error.into())));
        }
        for error in [ProposeError::LeadershipLost, ProposeError::Timeout { waited_ms: 1 }, stopped(Outcome::Unknown)] {
            assert!(!is_not_taken(&error.into()));
        }
    }

    #[test]
    fn nothing_is_repeated_after_a_write() {
        let quotes = REPEATED.map(|words| Refusal::Remote(format!("dc2 said: {words}")));
        for refusal in quotes.into_iter().chain([ReadError::NoLeader.into(), Refusal::stopping()]) {
            assert!(is_repeated(&text(&refusal)) && !is_repeated(&text_after_write(&refusal)), "{refusal}");
        }
    }
}
