//! Signs and sends the requests to a bucket, and repeats those that fail for a moment.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use base64::Engine as _;
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use md5::{Digest as _, Md5};
use quorate_base::WallClock as _;
use quorate_base::host::RealWallClock;
use quorate_cloud::aws::{self, Credentials};
use quorate_cloud::{Client, Environment, refusal};

use super::bucket::Bucket;

/// How long one request may take: enough for a part at 30 KiB/s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);

/// The largest answer. A page of a listing has 1,000 keys of up to 1 KiB.
const ANSWER_BYTES_MAX: usize = 8 << 20;

/// The pauses before the second and the third try. S3 answers a few requests with 500 or 503 even when it is healthy.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(1)];

pub(super) struct Requests {
    client: Client,
    credentials: Credentials,
    region: String,
}

impl Requests {
    /// Looks up the credentials anew, because temporary ones expire between snapshots.
    pub(super) async fn to(bucket: &Bucket) -> Result<Self> {
        let credentials = bucket.access.credentials(&Environment::of_process(), &bucket.region).await?;
        Ok(Self { client: Client::default(), credentials, region: bucket.region.clone() })
    }

    /// The answer, if its status says that the request succeeded.
    pub(super) async fn send(
        &self,
        method: Method,
        url: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Response<Bytes>> {
        let mut request = Request::builder().method(&method).uri(url);
        if method == Method::PUT {
            request =
                request.header("content-md5", base64::engine::general_purpose::STANDARD.encode(Md5::digest(&body)));
        }
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let response = self.with_retries(request.body(body).context("the request can't be sent")?).await?;
        if response.status().is_success() {
            return Ok(response);
        }
        let response = response.map(|body| self.without_token(body));
        match response.headers().get("x-amz-bucket-region").filter(|region| **region != self.region) {
            Some(region) => bail!("{}; the bucket is in the region {region:?}", refusal(&response)),
            None => Err(refusal(&response).into()),
        }
    }

    /// Some servers quote the request's headers when they refuse it.
    fn without_token(&self, body: Bytes) -> Bytes {
        let Some(token) = &self.credentials.session_token else { return body };
        String::from_utf8_lossy(&body).replace(token.expose(), "hidden").into()
    }

    async fn with_retries(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        let is_transient = |status: StatusCode| matches!(status.as_u16(), 408 | 429 | 500 | 502..=504);
        for pause in RETRY_PAUSES {
            match self.once(request.clone()).await {
                Ok(response) if !is_transient(response.status()) => return Ok(response),
                _ => tokio::time::sleep(pause).await,
            }
        }
        self.once(request).await
    }

    async fn once(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>> {
        aws::sign(&mut request, &self.credentials, &self.region, "s3", RealWallClock.now_ms())?;
        Ok(self.client.send(request, REQUEST_TIMEOUT, ANSWER_BYTES_MAX).await?)
    }
}
