//! The messages of a call. Each is two MessagePack values, without a length.
//!
//! ```text
//! request   {ServiceMethod, Seq}          arguments
//! answer    {ServiceMethod, Seq, Error}   result, or {} after an error
//! ```

use std::sync::Arc;

use quorate_archive::structs::field;
use quorate_base::account::{COUNTED_BYTES_MIN, Charge};
use quorate_base::msgpack::{Malformed, Scan, Value};
use quorate_protocol::{Answer, Answered, Freshness, Indexed, Refusal};

use crate::error::Error;
use crate::fields::{Encode, Fields};
use crate::yamux::{Framing, Progress};

/// The number of every call, because a stream carries one at a time.
const SEQUENCE: u64 = 1;
/// The most values in a result. Each takes 32 bytes once decoded, and may be one byte on the wire. A key has 15.
const VALUES_MAX: usize = 24 << 20;
const NS_PER_MS: u64 = 1_000_000;

/// The bytes of a request.
pub(crate) fn request(method: &str, arguments: &dyn Encode) -> Vec<u8> {
    let mut bytes = Fields::new().with("ServiceMethod", method).with("Seq", SEQUENCE).to_bytes();
    arguments.encode(&mut bytes);
    bytes
}

/// Finds the end of an answer while it arrives.
#[derive(Default)]
pub(crate) struct AnswerScan {
    header: Scan,
    result: Scan,
}

impl AnswerScan {
    /// The length of an answer without an error, once it is complete.
    fn end(&mut self, answer: &[u8]) -> Result<Option<usize>, Error> {
        let Some(header_bytes) = self.header.end(answer)? else { return Ok(None) };
        let Some(result_bytes) = self.result.end(&answer[header_bytes..])? else { return Ok(None) };
        check(&Value::read(&answer[..header_bytes])?)?;
        Ok(Some(header_bytes + result_bytes))
    }
}

impl Framing for AnswerScan {
    fn progress(&mut self, answer: &[u8]) -> Progress {
        match self.end(answer) {
            Ok(None) => Progress::Incomplete,
            Ok(Some(length)) if length == answer.len() => Progress::Complete,
            // After some errors the server closes the stream, which would lose the next call.
            Ok(Some(_)) | Err(_) => Progress::UntilClosed,
        }
    }
}

/// The result of a call, not yet decoded. It may hold secrets, so it can't be printed.
pub(crate) struct Returned {
    answer: Vec<u8>,
    header_bytes: usize,
    _charge: Option<Charge>,
}

impl Returned {
    /// Reads the header of an answer, which may report an error.
    pub(crate) fn from_answer(answer: Vec<u8>) -> Result<Self, Error> {
        let header_bytes = Scan::default().end(&answer)?.ok_or(Malformed::Short)?;
        let header = Value::read(&answer[..header_bytes])?;
        if field(&header, "Seq").unsigned() != SEQUENCE {
            return Err(Error::malformed("it does not belong to the call"));
        }
        check(&header)?;
        Ok(Self { answer, header_bytes, _charge: None })
    }

    /// Adds a long answer to `charge`, which is released when the answer is dropped.
    pub(crate) fn charged(self, mut charge: Charge) -> Result<Self, Error> {
        if self.len() >= COUNTED_BYTES_MIN {
            charge.add(self.len()).map_err(Refusal::from)?;
        }
        Ok(Self { _charge: Some(charge), ..self })
    }

    pub(crate) fn value(&self) -> Result<Value<'_>, Error> {
        let result = &self.answer[self.header_bytes..];
        limit_values(result, VALUES_MAX)?;
        Ok(Value::read(result)?)
    }

    /// Its length in bytes.
    pub(crate) fn len(&self) -> usize {
        self.answer.len() - self.header_bytes
    }
}

/// Fails if there are more values than this, at any depth. The limit of a [`Scan`] is meant for one entry, not a list.
fn limit_values(mut bytes: &[u8], values_max: usize) -> Result<(), Error> {
    for values_left in (0..=values_max).rev() {
        if bytes.len() <= values_left {
            return Ok(());
        }
        let length = match bytes[0] {
            // The heads of lists and maps, whose content is counted next.
            0x80..=0x9f => 1,
            0xdc | 0xde => 3,
            0xdd | 0xdf => 5,
            _ => Scan::default().end(bytes)?.ok_or(Malformed::Short)?,
        };
        bytes = bytes.get(length..).ok_or(Malformed::Short)?;
    }
    Err(Refusal::Failed(format!("the answer of Consul's server is too long; the limit is {values_max} values")).into())
}

/// Fails with the error in a header, if it has one.
pub(crate) fn check(header: &Value<'_>) -> Result<(), Error> {
    let text = field(header, "Error").text();
    if text.is_empty() { Ok(()) } else { Err(Error::from_server(&text)) }
}

/// What the result of every query says about itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueryMeta {
    /// At least 1, because a client can't wait on 0.
    pub(crate) index: u64,
    pub(crate) freshness: Freshness,
    pub(crate) is_filtered_by_acls: bool,
}

impl QueryMeta {
    pub(crate) fn of(result: &Value<'_>) -> Self {
        Self {
            index: field(result, "Index").unsigned().max(1),
            freshness: Freshness {
                known_leader: field(result, "KnownLeader").is_true(),
                last_contact_ms: field(result, "LastContact").unsigned() / NS_PER_MS,
            },
            is_filtered_by_acls: field(result, "ResultsFilteredByACLs").is_true(),
        }
    }

    pub(crate) fn answered(self, answer: Answer) -> Answered {
        Answered::new(Arc::new(Indexed::new(self.index, answer).filtered(self.is_filtered_by_acls)), self.freshness)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_goes_on_only_after_a_success() {
        for (error, last) in [("", Progress::Complete), ("rpc: can't find method", Progress::UntilClosed)] {
            let answer = [Fields::new().with("Error", error), Fields::new().with("Index", 300_u64)];
            let answer = answer.map(|part| part.to_bytes()).concat();
            let mut scan = AnswerScan::default();
            assert!((0..answer.len()).all(|length| scan.progress(&answer[..length]) == Progress::Incomplete));
            assert_eq!(scan.progress(&answer), last);
        }
    }

    #[test]
    fn values_are_counted_at_every_depth() {
        for count in [1, 16, 70_000] {
            let bytes = Fields::new().with("Keys", vec!["é"; count]).to_bytes();
            assert_eq!(limit_values(&bytes, 3 + count), Ok(()));
            assert!(limit_values(&bytes, 2 + count).unwrap_err().to_string().contains("too long"));
        }
    }
}
