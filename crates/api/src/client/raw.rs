//! Any route, without types, for programs that show the server's answers.

use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::{Method, Response};

use super::connection::{Content, is_filtered, next_chunk, refused, wait_of};
use super::query::Target;
use super::{Client, Error, Query};

/// An unparsed answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawAnswer {
    /// The HTTP status.
    pub status: u16,
    /// The index for waiting for the next change; 0 if the route has none.
    pub index: u64,
    /// The hash for waiting for the next change; empty if the route has none.
    pub hash: String,
    /// The body.
    pub body: Bytes,
}

impl RawAnswer {
    /// The body, or an error if the request failed.
    pub fn success(self) -> Result<Bytes, Error> {
        match self.status {
            200 => Ok(self.body),
            status => Err(refused(hyper::StatusCode::from_u16(status).unwrap_or_default(), &self.body)),
        }
    }
}

/// An answer that arrives in pieces.
pub struct RawStream {
    url: String,
    response: Response<Incoming>,
}

impl RawStream {
    /// The next piece; `None` at the end.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        next_chunk(&self.url, self.response.body_mut()).await
    }
}

pub(super) fn target(path: &str, parameters: &[(&str, &str)], query: &Query) -> Target {
    let target = Target::new("").path(path).query(query);
    parameters.iter().fold(target, |target, (name, value)| target.parameter(name, value))
}

impl Client {
    /// Reads any route.
    pub async fn raw_get(&self, path: &str, parameters: &[(&str, &str)], query: &Query) -> Result<RawAnswer, Error> {
        let target = target(path, parameters, query);
        Ok(raw(self.exchange(Method::GET, target, None, wait_of(query)).await?.1))
    }

    /// Reads a route of the catalog, and also returns the datacenters that did not answer if the client's is `*`.
    pub async fn raw_get_with_missing(&self, path: &str, query: &Query) -> Result<(RawAnswer, Vec<String>), Error> {
        let (_, response) = self.exchange(Method::GET, target(path, &[], query), None, wait_of(query)).await?;
        let names = response.headers().get("x-quorate-missing-datacenters").and_then(|value| value.to_str().ok());
        let missing = names.into_iter().flat_map(|names| names.split(',')).map(str::to_owned).collect();
        Ok((raw(response), missing))
    }

    /// Reads any route, and also returns whether the agent says that ACLs have hidden a part of the answer.
    pub async fn raw_get_with_filtered(&self, path: &str, query: &Query) -> Result<(RawAnswer, bool), Error> {
        let (_, response) = self.exchange(Method::GET, target(path, &[], query), None, wait_of(query)).await?;
        let is_filtered = is_filtered(response.headers());
        Ok((raw(response), is_filtered))
    }

    /// Writes to any route.
    pub async fn raw_put(&self, path: &str, parameters: &[(&str, &str)], body: Vec<u8>) -> Result<RawAnswer, Error> {
        self.raw_write(Method::PUT, target(path, parameters, &Query::default()), body).await
    }

    /// Writes to any route, and also returns what the agent says will have no effect.
    pub async fn raw_put_with_warnings(
        &self,
        path: &str,
        parameters: &[(&str, &str)],
        body: Vec<u8>,
    ) -> Result<(RawAnswer, Vec<String>), Error> {
        let target = target(path, parameters, &Query::default());
        let body = Some(("application/json", Content::Whole(body.into())));
        let (_, response) = self.exchange(Method::PUT, target, body, Duration::ZERO).await?;
        let headers = response.headers().get_all("x-quorate-warning");
        let warnings = headers.iter().filter_map(|value| value.to_str().ok()).map(str::to_owned).collect();
        Ok((raw(response), warnings))
    }

    /// Posts to any route.
    pub async fn raw_post(&self, path: &str, body: Vec<u8>) -> Result<RawAnswer, Error> {
        self.raw_write(Method::POST, Target::new("").path(path), body).await
    }

    /// Deletes at any route.
    pub async fn raw_delete(&self, path: &str) -> Result<RawAnswer, Error> {
        self.raw_write(Method::DELETE, Target::new("").path(path), Vec::new()).await
    }

    /// Deletes at any route, with query parameters.
    pub async fn raw_delete_with(&self, path: &str, parameters: &[(&str, &str)]) -> Result<RawAnswer, Error> {
        self.raw_write(Method::DELETE, target(path, parameters, &Query::default()), Vec::new()).await
    }

    async fn raw_write(&self, method: Method, target: Target, body: Vec<u8>) -> Result<RawAnswer, Error> {
        let body = (!body.is_empty()).then(|| ("application/json", Content::Whole(body.into())));
        Ok(raw(self.exchange(method, target, body, Duration::ZERO).await?.1))
    }

    /// Reads a route whose answer does not end.
    pub async fn raw_stream(&self, path: &str, parameters: &[(&str, &str)]) -> Result<RawStream, Error> {
        let (url, response) = self.open_stream(target(path, parameters, &Query::default())).await?;
        Ok(RawStream { url, response })
    }
}

fn raw(response: Response<Bytes>) -> RawAnswer {
    let (head, body) = response.into_parts();
    let index = head.headers.get("x-consul-index").and_then(|value| value.to_str().ok()?.parse().ok());
    let hash = head.headers.get("x-consul-contenthash").and_then(|value| value.to_str().ok());
    RawAnswer { status: head.status.as_u16(), index: index.unwrap_or(0), hash: hash.unwrap_or("").to_owned(), body }
}
