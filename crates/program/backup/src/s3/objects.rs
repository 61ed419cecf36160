//! Uploads, lists and deletes snapshots in a bucket.
//!
//! Nothing is read back, so the credentials need no access to the secrets in a snapshot. Instead, the server compares
//! each upload with its checksums.

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use http::{Method, Response};
use quorate_cloud::refusal;
use quorate_cloud::xml::Element;

use super::bucket::Bucket;
use super::requests::Requests;
use crate::id::{Id, NAME_PREFIX};
use crate::offload;
use crate::retention::Listing;
use crate::snapshot::Snapshot;

/// How much of a snapshot is in memory at a time. S3 takes 10,000 parts of at least 5 MiB.
const PART_BYTES: u64 = 8 << 20;

/// The most pages in a listing, which makes a million keys.
const PAGES_MAX: usize = 1_000;

pub(crate) struct Objects<'a> {
    bucket: &'a Bucket,
    requests: Requests,
}

impl<'a> Objects<'a> {
    pub(crate) async fn of(bucket: &'a Bucket) -> Result<Self> {
        Ok(Self { bucket, requests: Requests::to(bucket).await? })
    }

    pub(crate) async fn store(&self, snapshot: &Snapshot) -> Result<()> {
        let (key, headers) = (self.bucket.key(&snapshot.id.name()), self.bucket.encryption.headers());
        if snapshot.bytes <= PART_BYTES {
            return self.put(&self.bucket.url(&key, &[]), &headers, snapshot, 0).await.map(drop);
        }
        let url = self.bucket.url(&key, &[("uploads", "")]);
        let started = self.requests.send(Method::POST, &url, &headers, Bytes::new()).await?;
        let started = document(&started, "InitiateMultipartUploadResult")?;
        let upload = started.text_of("UploadId").filter(|id| !id.is_empty()).context("the answer has no UploadId")?;
        let outcome = self.put_parts(&key, upload, snapshot).await;
        if outcome.is_err() {
            // Best effort: the original failure is the one to report.
            let url = self.bucket.url(&key, &[("uploadId", upload)]);
            let _ = self.requests.send(Method::DELETE, &url, &[], Bytes::new()).await;
        }
        outcome
    }

    async fn put_parts(&self, key: &str, upload: &str, snapshot: &Snapshot) -> Result<()> {
        let mut parts = String::new();
        for number in 1..=snapshot.bytes.div_ceil(PART_BYTES) {
            let url = self.bucket.url(key, &[("partNumber", &number.to_string()), ("uploadId", upload)]);
            let tag = self.put(&url, &[], snapshot, (number - 1) * PART_BYTES).await?;
            let tag = tag.replace('&', "&amp;").replace('<', "&lt;");
            parts += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>");
        }
        let body = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        let url = self.bucket.url(key, &[("uploadId", upload)]);
        let answer =
            self.requests.send(Method::POST, &url, &[("content-type", "application/xml")], body.into()).await?;
        document(&answer, "CompleteMultipartUploadResult").map(drop)
    }

    /// Uploads the part at `offset`, and returns its ETag.
    async fn put(&self, url: &str, headers: &[(&str, &str)], snapshot: &Snapshot, offset: u64) -> Result<String> {
        let snapshot = snapshot.clone();
        let part = offload(move || Ok(snapshot.read(offset, PART_BYTES)?)).await?;
        let answer = self.requests.send(Method::PUT, url, headers, part.into()).await?;
        // Some web servers answer everything with 200 and their start page.
        let tag = answer.headers().get("etag").and_then(|tag| tag.to_str().ok()).filter(|_| answer.body().is_empty());
        tag.map(str::to_owned).context("the answer does not confirm the upload; is the endpoint an S3 server?")
    }

    /// The siblings of `saved`.
    pub(crate) async fn list(&self, saved: Id) -> Result<Listing> {
        let (folder, prefix) = (self.bucket.key(""), self.bucket.key(NAME_PREFIX));
        let entry = |object: &Element| {
            let id = saved.sibling(object.text_of("Key")?.strip_prefix(&folder)?)?;
            Some((id, object.text_of("Size")?.parse::<u64>().ok()?))
        };
        let (mut listing, mut token) = (Listing::new(), None::<String>);
        for _ in 0..PAGES_MAX {
            let mut query = vec![("list-type", "2"), ("delimiter", "/"), ("prefix", &prefix)];
            query.extend(token.as_deref().map(|token| ("continuation-token", token)));
            let page = self.requests.send(Method::GET, &self.bucket.url("", &query), &[], Bytes::new()).await?;
            let page = document(&page, "ListBucketResult")?;
            listing.extend(page.all("Contents").into_iter().filter_map(entry));
            if page.text_of("IsTruncated") != Some("true") {
                return Ok(listing);
            }
            token =
                Some(page.text_of("NextContinuationToken").context("a page does not name the next one")?.to_owned());
        }
        bail!("it has more than {PAGES_MAX} pages")
    }

    pub(crate) async fn delete(&self, id: Id) -> Result<()> {
        let url = self.bucket.url(&self.bucket.key(&id.name()), &[]);
        self.requests.send(Method::DELETE, &url, &[], Bytes::new()).await.map(drop)
    }
}

/// The XML of an answer. S3 may report an error there after it has sent the status 200.
fn document(answer: &Response<Bytes>, root: &str) -> Result<Element> {
    let document = Element::parse(answer.body())?;
    ensure!(document.name == root, "expected {root}, but got {}", refusal(answer));
    Ok(document)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_after_the_status_200_is_an_error() {
        let read = |text: &'static str| document(&Response::new(text.into()), "Done").map(drop);
        assert!(read("  <?xml version=\"1.0\"?>\n <Done/>").is_ok());
        let error = read("<Error><Code>InternalError</Code><Message>Try again</Message></Error>").unwrap_err();
        assert!(error.to_string().contains("InternalError"), "{error}");
    }
}
