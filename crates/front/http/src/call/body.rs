//! Reading a request's body within its bound and its client's share of the memory.

use bytes::Bytes;
use hyper::header::CONTENT_LENGTH;
use quorate_api::go_json;
use quorate_base::account::{COUNTED_BYTES_MIN, NoRoom};
use quorate_protocol::Caller;
use serde::de::DeserializeOwned;

use super::Call;
use crate::body::Pace;
use crate::reply::Refused;

/// The error prefix that most routes use for a body that they can't decode.
pub(crate) const DECODE_FAILED: &str = "Request decode failed";
/// The largest JSON body. Values, transactions and snapshots have their own limits.
const JSON_BODY_BYTES_MAX: usize = 4 * 1024 * 1024;

impl Call {
    /// The length of the body, if the client announced one.
    pub(crate) fn content_length(&self) -> Option<u64> {
        self.head.headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
    }

    /// Reads the body. One that is too large is refused by its announced length before anything is kept, or else as
    /// soon as it has grown too large.
    ///
    /// The error points to `setting`, if the limit is configurable.
    pub(crate) async fn take_body(&mut self, bytes_max: usize, setting: Option<&str>) -> Result<Bytes, Refused> {
        let announced = self.content_length();
        if announced.is_some_and(|length| length > bytes_max as u64) {
            return Err(too_large(announced, bytes_max, setting));
        }
        let mut pace = Pace::new(self.server.settings.stall_timeout).within(self.server.settings.read_timeout);
        let mut whole = Vec::new();
        while let Some(piece) = pace.next_piece(&mut self.body).await? {
            if whole.len() + piece.len() > bytes_max {
                return Err(too_large(None, bytes_max, setting));
            }
            let is_all = whole.is_empty() && self.body.is_at_end();
            self.charge(if is_all { piece.len() } else { growth(&whole, piece.len()) }).await?;
            if is_all {
                // The piece is part of the connection's buffer. It has to be copied before it is kept.
                return Ok(piece);
            }
            whole.extend_from_slice(&piece);
        }
        Ok(whole.into())
    }

    /// Charges the client for a part of its request, until that is answered.
    pub(crate) async fn charge(&mut self, bytes: usize) -> Result<(), NoRoom> {
        if bytes < COUNTED_BYTES_MIN {
            return Ok(());
        }
        // Not the agent's default token, which everybody has.
        let caller = Caller::with_token(&self.token());
        self.server.node.acl().charge(&caller, &mut self.held, bytes).await
    }

    /// Reads a JSON body, up to the limit for those.
    pub(crate) async fn take_json_body(&mut self) -> Result<Bytes, Refused> {
        self.take_body(JSON_BODY_BYTES_MAX, None).await
    }

    /// Reads a JSON body and decodes it. The error begins with `failed`.
    pub(crate) async fn take_decoded<T: DeserializeOwned + Send + 'static>(
        &mut self,
        failed: &'static str,
    ) -> Result<T, Refused> {
        let body = self.take_json_body().await?;
        self.server.decode(body, move |body| decoded(body, failed)).await
    }

    /// Reads and decodes a JSON body that may be left out.
    pub(crate) async fn take_decoded_or_default<T: DeserializeOwned + Default + Send + 'static>(
        &mut self,
        failed: &'static str,
    ) -> Result<T, Refused> {
        let body = self.take_json_body().await?;
        if body.is_empty() {
            return Ok(T::default());
        }
        self.server.decode(body, move |body| decoded(body, failed)).await
    }

    /// Reads and decodes a JSON body. If it has a `Namespace` field, the error says that this needs Consul Enterprise.
    pub(crate) async fn take_without_namespace<T: DeserializeOwned + Send + 'static>(
        &mut self,
        failed: &'static str,
    ) -> Result<T, Refused> {
        let body = self.take_json_body().await?;
        self.server.decode(body, move |body| without_namespace(body, failed)).await
    }
}

/// Refuses a body that is too large. Where a setting is the limit, the text is Consul's.
fn too_large(announced: Option<u64>, bytes_max: usize, setting: Option<&str>) -> Refused {
    const SEE: &str = "https://www.consul.io/docs/agent/config/config-files";
    let announced = announced.map(|bytes| format!("({bytes} bytes)")).unwrap_or_default();
    Refused::too_large(match setting {
        Some(name) => format!("Request body{announced} too large, max size: {bytes_max} bytes. See {SEE}#{name}."),
        None => format!("Request body too large, max size: {bytes_max} bytes"),
    })
}

fn decoded<T: DeserializeOwned>(body: &[u8], failed: &str) -> Result<T, Refused> {
    go_json::from_request(body).map_err(|error| Refused::bad_request(format!("{failed}: {error}")))
}

/// Decodes a body. If it names a namespace, the error says why that field is unknown.
pub(crate) fn without_namespace<T: DeserializeOwned>(body: &[u8], failed: &str) -> Result<T, Refused> {
    go_json::from_request(body).map_err(|error| {
        let is_namespace = error.unknown_field() == Some("Namespace");
        let edition = if is_namespace { " - Namespaces are a Consul Enterprise feature" } else { "" };
        Refused::bad_request(format!("{failed}: {error}{edition}"))
    })
}

/// How much more memory a body takes with its next piece. The buffer grows by doubling, and each step is charged when
/// it happens; the small pieces in between fit.
fn growth(whole: &Vec<u8>, piece_bytes: usize) -> usize {
    let needed = whole.len() + piece_bytes;
    if needed <= whole.capacity() { 0 } else { needed.max(2 * whole.capacity()) - whole.capacity() }
}
