//! Uploads, lists and deletes snapshots in a bucket.

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Method, Response};
use quorate_cloud::aws::SharedConfig;
use quorate_cloud::xml::Element;
use quorate_cloud::{Environment, refusal};

use super::bucket::Bucket;
use crate::endpoint::Endpoint;
use crate::id::{Id, NAME_PREFIX};
use crate::object_store::{ObjectStore, PART_BYTES, Page, part};
use crate::requests::{Authorization, Requests, content_md5, document, successful};
use crate::snapshot::Snapshot;

pub(crate) struct Objects<'a> {
    bucket: &'a Bucket,
    endpoint: Endpoint,
    requests: Requests,
}

impl<'a> Objects<'a> {
    pub(crate) async fn of(bucket: &'a Bucket) -> Result<Self> {
        let shared = SharedConfig::load(&Environment::of_process()).await;
        let endpoint = match &bucket.endpoint {
            Some(endpoint) => endpoint.clone(),
            None => Endpoint::parse(&shared.endpoint("s3", &bucket.region)?).context("the endpoint is not a URL")?,
        };
        let credentials = bucket.access.credentials(&shared, &bucket.region).await?;
        let authorization = Authorization::Aws { credentials, region: bucket.region.clone() };
        Ok(Self { bucket, endpoint, requests: Requests { client: shared.client().clone(), authorization } })
    }

    fn url(&self, key: &str, query: &[(&str, &str)]) -> String {
        self.bucket.url(&self.endpoint, key, query)
    }

    /// The answer, if its status says that the request succeeded.
    async fn send(&self, method: Method, url: &str, headers: &[(&str, &str)], body: Bytes) -> Result<Response<Bytes>> {
        let answer = self.requests.send(method, url, headers, body).await?;
        match answer.headers().get("x-amz-bucket-region") {
            Some(region) if !answer.status().is_success() && *region != self.bucket.region => {
                bail!("{}; the bucket is in the region {region:?}", refusal(&answer))
            }
            _ => successful(answer),
        }
    }

    async fn upload(&self, snapshot: &Snapshot) -> Result<()> {
        let key = self.bucket.key(&snapshot.id.name());
        let headers = self.bucket.encryption.headers();
        if snapshot.bytes <= PART_BYTES {
            return self.put(&self.url(&key, &[]), &headers, snapshot, 0).await.map(drop);
        }
        let started = self.send(Method::POST, &self.url(&key, &[("uploads", "")]), &headers, Bytes::new()).await?;
        let started = document(&started, "InitiateMultipartUploadResult")?;
        let upload = started.text_of("UploadId").filter(|id| !id.is_empty()).context("the answer has no UploadId")?;
        let outcome = self.put_parts(&key, upload, snapshot).await;
        if outcome.is_err() {
            // Best effort: the original failure is the one to report.
            let _ = self.send(Method::DELETE, &self.url(&key, &[("uploadId", upload)]), &[], Bytes::new()).await;
        }
        outcome
    }

    async fn put_parts(&self, key: &str, upload: &str, snapshot: &Snapshot) -> Result<()> {
        let mut parts = String::new();
        for number in 1..=snapshot.bytes.div_ceil(PART_BYTES) {
            let url = self.url(key, &[("partNumber", &number.to_string()), ("uploadId", upload)]);
            let tag = self.put(&url, &[], snapshot, (number - 1) * PART_BYTES).await?;
            let tag = tag.replace('&', "&amp;").replace('<', "&lt;");
            parts += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>");
        }
        let body = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        let url = self.url(key, &[("uploadId", upload)]);
        let answer = self.send(Method::POST, &url, &[("content-type", "application/xml")], body.into()).await?;
        document(&answer, "CompleteMultipartUploadResult").map(drop)
    }

    /// Uploads the part at `offset`, and returns its ETag.
    async fn put(&self, url: &str, headers: &[(&str, &str)], snapshot: &Snapshot, offset: u64) -> Result<String> {
        let part = part(snapshot, offset).await?;
        let checksum = content_md5(&part);
        let headers = [headers, &[("content-md5", checksum.as_str())]].concat();
        let answer = self.send(Method::PUT, url, &headers, part).await?;
        // Some web servers answer everything with 200 and their start page.
        let tag = answer.headers().get("etag").and_then(|tag| tag.to_str().ok()).filter(|_| answer.body().is_empty());
        tag.map(str::to_owned).context("the answer does not confirm the upload; is the endpoint an S3 server?")
    }

    async fn list(&self, token: Option<&str>) -> Result<Page> {
        let folder = self.bucket.key("");
        let prefix = self.bucket.key(NAME_PREFIX);
        let mut query = vec![("list-type", "2"), ("delimiter", "/"), ("prefix", &prefix)];
        query.extend(token.map(|token| ("continuation-token", token)));
        let page = self.send(Method::GET, &self.url("", &query), &[], Bytes::new()).await?;
        let page = document(&page, "ListBucketResult")?;
        let entry = |object: &Element| {
            Some((object.text_of("Key")?.strip_prefix(&folder)?.to_owned(), object.text_of("Size")?.parse().ok()?))
        };
        let next = match page.text_of("IsTruncated") {
            Some("true") => Some(page.text_of("NextContinuationToken").context("a page does not name the next one")?),
            _ => None,
        };
        Ok(Page {
            objects: page.all("Contents").into_iter().filter_map(entry).collect(),
            next: next.map(str::to_owned),
        })
    }
}

impl ObjectStore for Objects<'_> {
    fn store<'a>(&'a self, snapshot: &'a Snapshot) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.upload(snapshot))
    }

    fn page<'a>(&'a self, token: Option<&'a str>) -> BoxFuture<'a, Result<Page>> {
        Box::pin(self.list(token))
    }

    fn delete(&self, id: Id) -> BoxFuture<'_, Result<()>> {
        let url = self.url(&self.bucket.key(&id.name()), &[]);
        Box::pin(async move { self.send(Method::DELETE, &url, &[], Bytes::new()).await.map(drop) })
    }
}
