//! Why a call failed, and what that means for the request.
//!
//! Consul's errors are only texts, and many quote a name that a client chose. So whatever lets a write be sent again is
//! recognized by the start of the text, never by a part of it.

use std::fmt::Display;

use quorate_base::msgpack::Malformed;
use quorate_consul_interop::SendError;
use quorate_protocol::{Denial, RateLimited, ReadError, Refusal};

/// What each server that forwarded a call puts before its error.
const FORWARDED: &str = "rpc error making call: ";
/// How the error begins if a server could not connect to the one that it wanted to forward to.
const NOT_FORWARDED: &str = "rpc error getting client: ";
/// How the errors of `limits.request_limits` begin, from Consul 1.15 on.
const RATE_LIMITED: &str = "rate limit exceeded";
/// What endpoints put before an error of Raft.
const FROM_RAFT: [&str; 2] = ["raft apply failed: ", "apply failed: "];

/// How the errors begin that mean: no leader has taken the call.
const NOT_TAKEN: [&str; 8] = [
    "No cluster leader",
    "Raft leader not found in server lookup mapping",
    "Not ready to serve consistent reads",
    "node is not the leader",
    "leadership transfer in progress",
    "please resubmit call for rechunking",
    NOT_FORWARDED,
    RATE_LIMITED,
];

/// The last clauses of the errors that mean: the server lost track of the call.
const INTERRUPTED: [&str; 12] = [
    "leadership lost while committing log",
    "raft is already shutdown",
    "EOF",
    "unexpected EOF",
    "stream closed",
    "session shutdown",
    "keepalive timeout",
    "i/o deadline reached",
    "connection write timeout",
    "connection reset",
    "connection reset by peer",
    "broken pipe",
];

/// Why a call has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    /// The server certainly did not get it.
    #[error("{0}")]
    Unsent(String),
    /// The server may have got it, but did not answer.
    #[error("{0}")]
    Broken(String),
    /// The server's own error.
    #[error("{0}")]
    Server(String),
    /// This agent's verdict.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// What else decides the meaning of an error.
#[derive(Clone, Copy)]
pub(crate) struct Circumstances {
    /// Whether any call of the request may have changed something.
    pub(crate) may_have_written: bool,
    /// Whether the request is for a different datacenter, whose trouble no other server here would avoid.
    pub(crate) is_remote: bool,
}

impl Error {
    pub(crate) fn from_server(text: &str) -> Self {
        Self::Server(text.trim_start_matches(FORWARDED).to_owned())
    }

    /// The error for something that Consul's servers can't do.
    pub(crate) fn needs_quorate(what: &str) -> Self {
        Refusal::needs_own_servers(what).into()
    }

    pub(crate) fn malformed(what: impl Display) -> Self {
        Refusal::Failed(format!("Consul's server sent an invalid answer: {what}")).into()
    }

    /// Whether it is an error of the server that contains these words.
    pub(crate) fn says(&self, part: &str) -> bool {
        matches!(self, Self::Server(text) if text.contains(part))
    }

    /// Whether the server's release lacks the method.
    pub(crate) fn is_unknown_method(&self) -> bool {
        matches!(self, Self::Server(text) if text.starts_with("rpc: can't find "))
    }

    /// Whether the call certainly had no effect, and a different server may do better.
    pub(crate) fn is_not_taken(&self) -> bool {
        match self {
            Self::Unsent(_) => true,
            Self::Server(text) => {
                let cause = FROM_RAFT.iter().find_map(|start| text.strip_prefix(start)).unwrap_or(text);
                NOT_TAKEN.iter().any(|start| cause.starts_with(start))
            }
            Self::Refused(refusal) => *refusal == ReadError::NoLeader.into(),
            Self::Broken(_) => false,
        }
    }

    /// Blames a failure to forward on the primary datacenter, for calls that servers may send there. They don't say
    /// whether the primary or their own leader was unreachable, and an absent primary must not count as a local outage.
    pub(crate) fn via_primary(self) -> Self {
        match self {
            Self::Server(text) if text.starts_with(NOT_FORWARDED) => Refusal::Remote(text).into(),
            other => other,
        }
    }

    /// The error of the whole request, from which the node decides whether to send it again.
    pub(crate) fn conclude(self, Circumstances { may_have_written, is_remote }: Circumstances) -> SendError {
        let is_not_taken = self.is_not_taken();
        match self {
            error if is_not_taken && may_have_written => SendError::Lost(error.to_string()),
            Self::Unsent(reason) => SendError::NotSent(reason),
            Self::Broken(reason) => SendError::Lost(reason),
            // Its status would invite the client to try again.
            Self::Refused(Refusal::NoRoom(_)) if may_have_written => {
                Refusal::Failed("the write may have taken place, but there is no room for its answer".to_owned()).into()
            }
            Self::Refused(refusal) => refusal.into(),
            Self::Server(text) if text.starts_with(RATE_LIMITED) => rate_limit(text).into(),
            Self::Server(text) if is_remote && (is_not_taken || is_interruption(&text)) => Refusal::Remote(text).into(),
            Self::Server(_) if is_not_taken => Refusal::from(ReadError::NoLeader).into(),
            Self::Server(text) if is_interruption(&text) => SendError::Lost(text),
            Self::Server(text) => refusal(text).into(),
        }
    }
}

impl From<Malformed> for Error {
    fn from(error: Malformed) -> Self {
        Self::malformed(error)
    }
}

fn is_interruption(text: &str) -> bool {
    // A parser of rules or of a snapshot may end its error in the same way, but does not begin it like this.
    const FROM_NETWORK: [&str; 3] = ["read tcp ", "write tcp ", "msgpack "];
    let Some((_, cause)) = text.rsplit_once(": ") else { return INTERRUPTED.contains(&text) };
    INTERRUPTED.contains(&cause) && FROM_RAFT.iter().chain(&FROM_NETWORK).any(|start| text.starts_with(start))
}

/// The refusal for an error that is final.
fn refusal(text: String) -> Refusal {
    let same_as_ours = [Refusal::unknown_token(), Refusal::AclsDisabled, Refusal::NoPath, Refusal::ConnectDisabled];
    if let Some(refusal) = same_as_ours.into_iter().find(|refusal| text.ends_with(&refusal.to_string())) {
        refusal
    } else if text.contains("Permission denied") || text.contains("ACL not found") {
        Refusal::Denied(Denial::from_text(text))
    } else if text.starts_with("Remote DC has no server currently reachable") {
        Refusal::Remote(text)
    } else if text.starts_with("rpc: can't find ") {
        Refusal::NeedsOwnServers(format!("the release of Consul's servers does not support this request: {text}"))
    } else {
        Refusal::Rejected(text)
    }
}

fn rate_limit(text: String) -> Refusal {
    let known = [RateLimited::RetryElsewhere, RateLimited::RetryLater].into_iter().find(|it| it.to_string() == text);
    known.map_or(Refusal::Rejected(text), Refusal::RateLimited)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST_CALL: Circumstances = Circumstances { may_have_written: false, is_remote: false };

    const RETRY_ELSEWHERE: &str = "rate limit exceeded, try again later or against a different server";

    #[track_caller]
    fn assert_means(text: &str, circumstances: Circumstances, meaning: &str) {
        let concluded = format!("{:?}", Error::from_server(text).conclude(circumstances));
        assert!(concluded.starts_with(meaning), "{text}: {concluded}");
    }

    #[test]
    fn each_error_has_its_meaning() {
        for (text, meaning) in [
            ("rpc error making call: rpc error making call: No cluster leader", "Refused(NotRead(NoLeader"),
            ("rpc error getting client: failed to get conn: EOF", "Refused(NotRead(NoLeader"),
            ("raft apply failed: node is not the leader", "Refused(NotRead(NoLeader"),
            ("raft apply failed: leadership lost while committing log", "Lost"),
            ("rpc error making call: EOF", "Lost"),
            ("failed to decompress snapshot: unexpected EOF", "Refused(Rejected"),
            ("Unknown check 'No cluster leader'", "Refused(Rejected"),
            ("Permission denied: token lacks permission 'key:write' on \"No cluster leader\"", "Refused(Denied"),
            ("token does not exist: ACL not found", "Refused(Denied(UnknownToken"),
            ("ACL support disabled", "Refused(AclsDisabled"),
            ("No path to datacenter", "Refused(NoPath"),
            (RETRY_ELSEWHERE, "Refused(RateLimited(RetryElsewhere"),
        ] {
            assert_means(text, FIRST_CALL, meaning);
        }
    }

    #[test]
    fn a_request_that_has_written_is_never_sent_again() {
        let written = Circumstances { may_have_written: true, ..FIRST_CALL };
        assert_means("No cluster leader", written, "Lost");
        assert_means(RETRY_ELSEWHERE, written, "Lost");
        assert!(matches!(Error::Unsent("refused".to_owned()).conclude(written), SendError::Lost(_)));
    }

    #[test]
    fn local_servers_are_not_blamed_for_a_different_datacenter() {
        for text in ["No cluster leader", "rpc error making call: EOF"] {
            assert_means(text, Circumstances { is_remote: true, ..FIRST_CALL }, "Refused(Remote");
        }
    }
}
