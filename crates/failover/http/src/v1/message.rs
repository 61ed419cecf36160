//! The bytes between an agent and a server's gateway. A request is JSON. An answer is empty without failover, or else:
//!
//! ```text
//! [STATUS,AGE_MS or null] \n JSON, or the text of a failure
//! ```

use bytes::Bytes;
use hyper::StatusCode;
use quorate_protocol::{Access, Call, calls};

use super::clusters::not_enabled;
use super::request::{Failure, Read, Request};
use crate::answer::Answer;

/// The longest request. It has two names and a comment at most, and is read on the thread of consensus.
const REQUEST_BYTES_MAX: usize = 16 << 10;

/// The answer to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answered {
    pub body: Bytes,
    /// Its age, if it was cached and the leader has not answered.
    pub age_ms: Option<u64>,
}

impl Request {
    /// What to ask the node.
    pub fn to_call(&self) -> Call<Bytes> {
        calls::failover(self.access(), Answer::bare(self).body)
    }

    /// Reads the node's answer.
    pub fn outcome(&self, answer: &Bytes) -> Result<Answered, Failure> {
        match self {
            _ if !answer.is_empty() => {
                decode_outcome(answer).unwrap_or_else(|| Err(Failure::unavailable("the server's answer can't be read")))
            }
            Self::Read(Read::Clusters) => Ok(Answered { body: Answer::bare(not_enabled()).body, age_ms: None }),
            _ => Err(Failure::new(StatusCode::NOT_FOUND, "failover is not configured on the server")),
        }
    }

    /// The sender says which access the node is to check, and may lie.
    pub(super) fn decode(checked: Access, message: &[u8]) -> Result<Self, Failure> {
        if message.len() > REQUEST_BYTES_MAX {
            let text = format!("the request has {} bytes, and the limit is {REQUEST_BYTES_MAX}", message.len());
            return Err(Failure::new(StatusCode::BAD_REQUEST, text));
        }
        match quorate_json::from_slice::<Self>(message) {
            Ok(request) if request.access() == checked => Ok(request),
            Ok(_) => {
                Err(Failure::new(StatusCode::FORBIDDEN, "the request needs a different permission than it states"))
            }
            Err(_) => Err(Failure::unavailable("the server runs a release without this route; nothing was done")),
        }
    }

    fn access(&self) -> Access {
        match self {
            Self::Read(_) | Self::Plan(_) | Self::Operation(_) => Access::Read,
            Self::Begin(..) | Self::Acknowledge(..) => Access::Write,
        }
    }
}

pub(super) fn encode_outcome(outcome: Result<Answered, Failure>) -> Bytes {
    let (status, age_ms, body) = match outcome {
        Ok(Answered { body, age_ms }) => (StatusCode::OK, age_ms, body),
        Err(Failure { status, text }) => (status, None, text.into()),
    };
    [Answer::bare((status.as_u16(), age_ms)).body, body].join(&b'\n').into()
}

fn decode_outcome(bytes: &Bytes) -> Option<Result<Answered, Failure>> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    let (status, age_ms) = quorate_json::from_slice(&bytes[..end]).ok()?;
    let body = bytes.slice(end + 1..);
    Some(match StatusCode::from_u16(status).ok()? {
        StatusCode::OK => Ok(Answered { body, age_ms }),
        status => Err(Failure::new(status, String::from_utf8_lossy(&body))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Agents of other releases send these.
    const FROZEN: [(Access, &str); 8] = [
        (Access::Read, r#"{"Read":"Clusters"}"#),
        (Access::Read, r#"{"Read":{"Cluster":"shop"}}"#),
        (Access::Read, r#"{"Read":{"Recoveries":{"cluster":"shop","before":7}}}"#),
        (Access::Read, r#"{"Read":{"Recovery":7}}"#),
        (Access::Read, r#"{"Plan":{"Move":["a:1","b:2"]}}"#),
        (Access::Read, r#"{"Operation":"move-1-1"}"#),
        (Access::Write, r#"{"Begin":[{"Takeover":["shop","b:2"]},"id"]}"#),
        (Access::Write, r#"{"Acknowledge":[7,"seen"]}"#),
    ];

    #[test]
    fn requests_keep_their_bytes_and_no_change_passes_as_a_read() {
        for (access, text) in FROZEN {
            assert_eq!(
                Request::decode(access, text.as_bytes()).unwrap().to_call().split().0,
                quorate_protocol::Body::Failover(access, text.into())
            );
            assert_eq!(Request::decode(Access::Read, text.as_bytes()).is_ok(), access == Access::Read, "{text}");
        }
    }

    #[test]
    fn answers_keep_their_bytes() {
        let cached = Ok(Answered { body: "{}".into(), age_ms: Some(5) });
        for (outcome, bytes) in [(cached, "[200,5]\n{}"), (Err(Failure::unavailable("a\nb")), "[503,null]\na\nb")] {
            assert_eq!(encode_outcome(outcome.clone()), bytes);
            assert_eq!(decode_outcome(&bytes.into()), Some(outcome));
        }
    }
}
