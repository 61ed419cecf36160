//! The seam through which auth methods reach the servers of third parties.

use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;
use hyper::{Request, Response};
use quorate_api::client::Authorities;

use crate::error::Error;

/// The longest answer of a provider. The largest key sets, with certificates, take about 100 kB.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// An answer on its way, or why there is none.
pub type Fetching<'a> = Pin<Box<dyn Future<Output = Result<Response<Bytes>, Error>> + Send + 'a>>;

/// Sends HTTP requests.
pub trait Web: Send + Sync + 'static {
    /// Sends one request to a server whose certificate these authorities sign. Redirects and time-outs are up to the
    /// caller.
    fn fetch<'a>(&'a self, request: Request<Bytes>, authorities: &'a Authorities) -> Fetching<'a>;
}

/// The machine's own network.
pub struct SystemWeb;

impl Web for SystemWeb {
    fn fetch<'a>(&'a self, request: Request<Bytes>, authorities: &'a Authorities) -> Fetching<'a> {
        Box::pin(async { authorities.fetch(request, ANSWER_BYTES_MAX).await.map_err(|error| error.to_string().into()) })
    }
}

/// No network, as in the simulator. Only auth methods whose keys are in their settings work.
pub struct NoWeb;

impl Web for NoWeb {
    fn fetch<'a>(&'a self, _: Request<Bytes>, _: &'a Authorities) -> Fetching<'a> {
        Box::pin(async { Err("this node can't reach other servers by HTTP".into()) })
    }
}
