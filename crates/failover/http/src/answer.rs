//! Answers: bare JSON, or orchestrator's envelope.

use std::fmt::Display;

use bytes::Bytes;
use hyper::StatusCode;
use quorate_topology::Refused;
use serde::Serialize;

/// The answer of a route, or the sentence for its error envelope.
pub(crate) type Outcome = Result<Answer, Refused>;

/// A status with a body of JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) body: Bytes,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Envelope<D> {
    code: &'static str,
    message: String,
    details: D,
}

impl Answer {
    /// A value without an envelope.
    pub(crate) fn bare(value: impl Serialize) -> Self {
        let body = serde_json::to_vec(&value).expect("all keys in our JSON are texts");
        Self { status: StatusCode::OK, body: body.into() }
    }

    /// The envelope of a success.
    pub(crate) fn ok(message: impl Display, details: impl Serialize) -> Self {
        Self::bare(Envelope { code: "OK", message: message.to_string(), details })
    }

    /// The envelope of a failure.
    pub(crate) fn error(message: impl Display) -> Self {
        Self::error_with(message, ())
    }

    /// The envelope of a failure, with details.
    pub(crate) fn error_with(message: impl Display, details: impl Serialize) -> Self {
        let envelope = Envelope { code: "ERROR", message: message.to_string(), details };
        Self::bare(envelope).with_status(StatusCode::INTERNAL_SERVER_ERROR)
    }

    pub(crate) fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// For the way back from the leader: the three digits of the status, then the body.
    pub(crate) fn encode(&self) -> Bytes {
        [self.status.as_str().as_bytes(), &self.body].concat().into()
    }

    pub(crate) fn decode(bytes: &Bytes) -> Option<Self> {
        let status = StatusCode::from_bytes(bytes.get(..3)?).ok()?;
        Some(Self { status, body: bytes.slice(3..) })
    }
}

/// The refusal with this sentence.
pub(crate) fn refused(reason: impl Display) -> Refused {
    Refused(reason.to_string())
}
