//! Snapshots in Google Cloud Storage, at the top of a bucket.

use anyhow::{Context as _, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::{LOCATION, RANGE};
use http::{Method, Response, StatusCode, Uri};
use quorate_cloud::google::Login;
use quorate_cloud::{Client, Environment, json};
use serde_json::Value;

use crate::endpoint::{Endpoint, with_query};
use crate::id::{Id, NAME_PREFIX};
use crate::object_store::{ObjectStore, Page, part};
use crate::offload;
use crate::requests::{Authorization, Requests, deleted, successful};
use crate::snapshot::Snapshot;

const SCOPE: &str = "https://www.googleapis.com/auth/devstorage.read_write";
/// How many parts of an upload the server may answer without keeping any of their bytes.
const STALLS_MAX: usize = 3;

#[derive(Clone, Debug)]
pub struct Bucket {
    pub name: String,
    pub endpoint: Endpoint,
    /// Whether that is an emulator, which gets no credentials.
    pub is_emulated: bool,
}

pub(crate) struct Objects<'a> {
    bucket: &'a Bucket,
    requests: Requests,
}

impl<'a> Objects<'a> {
    pub(crate) async fn of(bucket: &'a Bucket) -> Result<Self> {
        let authorization = if bucket.is_emulated {
            Authorization::Anonymous
        } else {
            Authorization::Bearer(Login::default().access_token(&Environment::of_process(), SCOPE).await?)
        };
        Ok(Self { bucket, requests: Requests { client: Client::default(), authorization } })
    }

    fn url(&self) -> String {
        format!("{}/storage/v1/b/{}/o", self.bucket.endpoint, self.bucket.name)
    }

    /// A resumable upload. Google discards an interrupted one after a week.
    async fn upload(&self, snapshot: &Snapshot) -> Result<()> {
        let checksum = crc32c(snapshot).await?;
        let session = self.start_upload(snapshot, &checksum).await?;
        let mut offset = 0;
        let mut stalls = 0;
        while offset < snapshot.bytes && stalls <= STALLS_MAX {
            let part = part(snapshot, offset).await?;
            let range = format!("bytes {offset}-{}/{}", offset + part.len() as u64 - 1, snapshot.bytes);
            let answer = self.requests.send(Method::PUT, &session, &[("content-range", &range)], part).await?;
            if answer.status() != StatusCode::PERMANENT_REDIRECT {
                let object = json::parse(successful(answer)?.body())?;
                let is_same = size(&object) == Some(snapshot.bytes) && object["crc32c"] == checksum;
                ensure!(is_same, "the answer does not confirm the size and the checksum of the upload");
                return Ok(());
            }
            let received = bytes_received(&answer);
            stalls += usize::from(received <= offset);
            offset = received;
        }
        bail!("the server does not complete the upload")
    }

    /// Returns the URL for the parts. The server refuses the last one unless all of them together match `checksum`.
    async fn start_upload(&self, snapshot: &Snapshot, checksum: &str) -> Result<String> {
        let Bucket { name: bucket, endpoint, .. } = self.bucket;
        let name = snapshot.id.name();
        let url = format!("{endpoint}/upload/storage/v1/b/{bucket}/o");
        let url = with_query(url, &[("uploadType", "resumable"), ("name", &name)]);
        let object = serde_json::json!({ "name": name, "crc32c": checksum, "contentType": "application/octet-stream" });
        let headers = [("content-type", "application/json")];
        let answer = successful(self.requests.send(Method::POST, &url, &headers, object.to_string().into()).await?)?;
        let location = answer.headers().get(LOCATION).and_then(|value| value.to_str().ok()?.parse::<Uri>().ok());
        let target = location.as_ref().and_then(Uri::path_and_query).filter(|target| target.as_str().starts_with('/'));
        // The snapshot and the token go only to the configured server, whichever one the answer names.
        Ok(format!("{}{}", endpoint.origin(), target.context("the answer does not say where to upload")?))
    }

    async fn list(&self, token: Option<&str>) -> Result<Page> {
        let mut query = vec![("prefix", NAME_PREFIX), ("delimiter", "/"), ("fields", "nextPageToken,items(name,size)")];
        query.extend(token.map(|token| ("pageToken", token)));
        let answer = self.requests.send(Method::GET, &with_query(self.url(), &query), &[], Bytes::new()).await?;
        let page = json::parse(successful(answer)?.body())?;
        let entry = |object: &Value| Some((json::text(&object["name"])?.to_owned(), size(object)?));
        Ok(Page {
            objects: json::list(&page["items"]).iter().filter_map(entry).collect(),
            next: json::text(&page["nextPageToken"]).map(str::to_owned),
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
        let url = format!("{}/{}", self.url(), id.name());
        Box::pin(async move { deleted(self.requests.send(Method::DELETE, &url, &[], Bytes::new()).await?) })
    }
}

/// The checksum of a snapshot, as Google writes it.
async fn crc32c(snapshot: &Snapshot) -> Result<String> {
    let snapshot = snapshot.clone();
    offload(move || {
        let mut sum = 0;
        for chunk in snapshot.chunks() {
            sum = crc32c::crc32c_append(sum, &chunk?);
        }
        Ok(STANDARD.encode(sum.to_be_bytes()))
    })
    .await
}

fn size(object: &Value) -> Option<u64> {
    json::text(&object["size"])?.parse().ok()
}

/// How much of an upload the server has kept. That may be less than was sent.
fn bytes_received(answer: &Response<Bytes>) -> u64 {
    let range = answer.headers().get(RANGE).and_then(|range| range.to_str().ok());
    let last = range.and_then(|range| range.strip_prefix("bytes=0-")?.parse::<u64>().ok());
    last.map_or(0, |last| last.saturating_add(1))
}
