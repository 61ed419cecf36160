//! Snapshots in Azure Blob Storage, as block blobs at the top of a container.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Method, Response, StatusCode};
use quorate_base::WallClock as _;
use quorate_base::host::RealWallClock;
use quorate_cloud::azure::{Login, SharedKey};
use quorate_cloud::xml::Element;
use quorate_cloud::{Client, Environment};

use crate::endpoint::{Endpoint, with_query};
use crate::id::{Id, NAME_PREFIX};
use crate::object_store::{ObjectStore, PART_BYTES, Page, part};
use crate::requests::{Authorization, Requests, content_md5, deleted, document, successful};
use crate::snapshot::Snapshot;

/// Old enough for every cloud of Azure, and new enough for access tokens.
const API_VERSION: &str = "2019-07-07";
/// What access tokens are for, in every cloud of Azure.
const RESOURCE: &str = "https://storage.azure.com";

/// A container of a storage account.
///
/// It is displayed as its URL.
#[derive(Clone, Debug, derive_more::Display)]
#[display("{endpoint}/{name}")]
pub struct Container {
    /// Its name.
    pub name: String,
    /// The account's blob service.
    pub endpoint: Endpoint,
    /// How to get in.
    pub access: Access,
}

/// The ways into a storage account.
#[derive(Clone, Debug)]
pub enum Access {
    /// With the account's key.
    Key(Box<SharedKey>),
    /// As a service principal, a workload or this machine.
    Login(Login),
}

pub(crate) struct Blobs<'a> {
    container: &'a Container,
    requests: Requests,
}

impl<'a> Blobs<'a> {
    pub(crate) async fn of(container: &'a Container) -> Result<Self> {
        let authorization = match &container.access {
            Access::Key(key) => Authorization::SharedKey(key.clone()),
            Access::Login(login) => {
                Authorization::Bearer(login.access_token(&Environment::of_process(), RESOURCE).await?)
            }
        };
        Ok(Self { container, requests: Requests { client: Client::default(), authorization } })
    }

    fn url(&self, id: Id, query: &[(&str, &str)]) -> String {
        with_query(format!("{}/{}", self.container, id.name()), query)
    }

    async fn send(&self, method: Method, url: &str, headers: &[(&str, &str)], body: Bytes) -> Result<Response<Bytes>> {
        // Azure accepts a date for 15 minutes, which covers the retries.
        let date = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(RealWallClock.now_ms()));
        let headers = [headers, &[("x-ms-date", date.as_str()), ("x-ms-version", API_VERSION)]].concat();
        self.requests.send(method, url, &headers, body).await
    }

    async fn put(&self, url: &str, headers: &[(&str, &str)], body: Bytes) -> Result<()> {
        let checksum = content_md5(&body);
        let headers = [headers, &[("content-md5", checksum.as_str())]].concat();
        let answer = successful(self.send(Method::PUT, url, &headers, body).await?)?;
        // Some web servers answer everything with 200 and their start page.
        ensure!(
            answer.status() == StatusCode::CREATED,
            "the answer does not confirm the upload; is the endpoint Azure's?"
        );
        Ok(())
    }

    /// Azure discards the blocks of an interrupted upload after a week.
    async fn upload(&self, snapshot: &Snapshot) -> Result<()> {
        if snapshot.bytes <= PART_BYTES {
            let url = self.url(snapshot.id, &[]);
            return self.put(&url, &[("x-ms-blob-type", "BlockBlob")], part(snapshot, 0).await?).await;
        }
        let mut blocks = String::new();
        for number in 0..snapshot.bytes.div_ceil(PART_BYTES) {
            // All ids of a blob must be equally long.
            let block = STANDARD.encode(format!("{number:06}"));
            let url = self.url(snapshot.id, &[("comp", "block"), ("blockid", &block)]);
            self.put(&url, &[], part(snapshot, number * PART_BYTES).await?).await?;
            blocks += &format!("<Latest>{block}</Latest>");
        }
        let list = format!(r#"<?xml version="1.0" encoding="utf-8"?><BlockList>{blocks}</BlockList>"#);
        let url = self.url(snapshot.id, &[("comp", "blocklist")]);
        self.put(&url, &[("content-type", "application/xml")], list.into()).await
    }

    async fn list(&self, marker: Option<&str>) -> Result<Page> {
        let mut query = vec![("restype", "container"), ("comp", "list"), ("prefix", NAME_PREFIX)];
        query.extend([("delimiter", "/"), ("maxresults", "1000")]);
        query.extend(marker.map(|marker| ("marker", marker)));
        let url = with_query(self.container.to_string(), &query);
        let page =
            document(&successful(self.send(Method::GET, &url, &[], Bytes::new()).await?)?, "EnumerationResults")?;
        let entry = |blob: &Element| {
            Some((blob.text_of("Name")?.to_owned(), blob.text_of("Properties/Content-Length")?.parse().ok()?))
        };
        Ok(Page {
            objects: page.all("Blobs/Blob").into_iter().filter_map(entry).collect(),
            next: page.text_of("NextMarker").filter(|marker| !marker.is_empty()).map(str::to_owned),
        })
    }
}

impl ObjectStore for Blobs<'_> {
    fn store<'a>(&'a self, snapshot: &'a Snapshot) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.upload(snapshot))
    }

    fn page<'a>(&'a self, token: Option<&'a str>) -> BoxFuture<'a, Result<Page>> {
        Box::pin(self.list(token))
    }

    fn delete(&self, id: Id) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { deleted(self.send(Method::DELETE, &self.url(id, &[]), &[], Bytes::new()).await?) })
    }
}
