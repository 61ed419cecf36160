//! Follows prefixes and services with `GET /v1/changes`, and resumes after a failure.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::{HeaderMap, Method, StatusCode};
use quorate_base::Backoff;
use serde::de::DeserializeOwned;

use super::connection::{ANSWER_BYTES_MAX, decode, next_chunk, refused, with_jitter};
use super::event_buffer::{EVENT_END, EventBuffer, field};
use super::query::Target;
use super::{Client, Error, Query};
use crate::changes::{Changes, EVENT_STREAM, End};

/// A stream that has missed four keep-alives counts as lost.
const SILENCE_MAX: Duration = Duration::from_secs(60);
const BACKOFF: Backoff = Backoff::from_millis(250, 10_000);

/// What to follow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subscription {
    /// Prefixes of keys. None may start with another.
    pub prefixes: Vec<String>,
    /// Names of services.
    pub services: Vec<String>,
    /// Only instances with all of these tags.
    pub tags: Vec<String>,
    /// Only instances whose checks all pass.
    pub only_passing: bool,
}

/// What a [`ChangeStream`] reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeEvent<T = Changes> {
    /// Replaces all that the caller has. It comes first, and again whenever the stream can't be resumed.
    Snapshot(T),
    /// What has changed since the last event.
    Change(T),
}

/// The events of a subscription. Cancelling a call loses none of them.
#[derive(Debug)]
pub struct ChangeStream {
    client: Client,
    target: Target,
    /// For errors.
    url: String,
    wait: Option<Duration>,
    last_id: String,
    body: Option<Incoming>,
    buffer: EventBuffer,
    backoff: Backoff,
}

impl Client {
    /// Follows prefixes and services. Nothing is sent until the first event is asked for.
    ///
    /// With a `wait` in the query, each event is fetched by a long poll when it is asked for, so it has all changes up
    /// to then. Otherwise the agent pushes events as they happen.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_api::client::Client) -> Result<(), quorate_api::client::Error> {
    /// use quorate_api::client::{ChangeEvent, Query, Subscription};
    /// let subscription = Subscription { services: vec!["web".into()], ..Subscription::default() };
    /// let mut stream = client.changes(&subscription, &Query::default());
    /// loop {
    ///     match stream.next().await? {
    ///         ChangeEvent::Snapshot(all) => println!("starting from {all:?}"),
    ///         ChangeEvent::Change(changes) => println!("{changes:?}"),
    ///     }
    /// }
    /// # }
    /// ```
    pub fn changes(&self, subscription: &Subscription, query: &Query) -> ChangeStream {
        let Subscription { prefixes, services, tags, only_passing } = subscription;
        let mut target = Target::new("/v1/changes");
        for (name, values) in [("prefix", prefixes), ("service", services), ("tag", tags)] {
            target = values.iter().fold(target, |target, value| target.parameter(name, value));
        }
        let target = target.parameter_if(*only_passing, "passing", "").query(&Query { index: 0, ..query.clone() });
        ChangeStream {
            client: self.clone(),
            url: self.address().url(target.as_str()),
            target,
            wait: query.wait,
            last_id: if query.index == 0 { String::new() } else { query.index.to_string() },
            body: None,
            buffer: EventBuffer::default(),
            backoff: BACKOFF,
        }
    }
}

impl ChangeStream {
    /// Continues where an earlier stream with the same subscription stopped, at any agent.
    #[must_use]
    pub fn after(self, event_id: &str) -> Self {
        Self { last_id: event_id.to_owned(), body: None, buffer: EventBuffer::default(), ..self }
    }

    /// The id to pass to [`after`](Self::after); empty before the first event.
    pub fn last_event_id(&self) -> &str {
        &self.last_id
    }

    /// Waits for the next event. After a lost connection or an error of the server it resumes, for as long as it takes,
    /// and backs off from 250 ms to 10 s.
    ///
    /// Other errors are returned. The status is 403 for a deleted token, 404 if the agent is Consul or an older
    /// release, and 501 if the servers are.
    pub async fn next(&mut self) -> Result<ChangeEvent, Error> {
        loop {
            match self.try_next::<Changes>().await {
                Err(Error::Connect { .. } | Error::Transport { .. } | Error::Timeout { .. }) => {}
                Err(Error::Status { status: 429 | 500 | 502..=504, .. }) => {}
                outcome => return outcome,
            }
            // Clients that lost the same agent must not come back together.
            let percent = 50 + (RandomState::new().hash_one(0_u8) % 50) as u32;
            tokio::time::sleep(self.backoff.fail() * percent / 100).await;
        }
    }

    /// Waits for the next event, and decodes it as any form of [`Changes`]. Every failure is returned, and the next
    /// call resumes.
    pub async fn try_next<T: DeserializeOwned>(&mut self) -> Result<ChangeEvent<T>, Error> {
        let outcome = self.read_event().await;
        if outcome.is_err() {
            self.body = None;
            self.buffer = EventBuffer::default();
        }
        outcome
    }

    async fn read_event<T: DeserializeOwned>(&mut self) -> Result<ChangeEvent<T>, Error> {
        loop {
            if let Some(event) = self.take_event()? {
                return Ok(event);
            }
            match self.wait {
                Some(wait) => self.long_poll(wait).await?,
                None => {
                    let received = tokio::time::timeout(SILENCE_MAX, self.receive()).await;
                    received.map_err(|_| Error::Timeout { url: self.url.clone(), limit: SILENCE_MAX })??;
                }
            }
        }
    }

    /// The next snapshot or change in the buffer.
    fn take_event<T: DeserializeOwned>(&mut self) -> Result<Option<ChangeEvent<T>>, Error> {
        while let Some(text) = self.buffer.pop() {
            let data = field(&text, "data");
            let event = match field(&text, "event") {
                b"snapshot" => Some(ChangeEvent::Snapshot(decode(&self.url, data)?)),
                b"change" => Some(ChangeEvent::Change(decode(&self.url, data)?)),
                b"progress" => None,
                b"end" => {
                    let End { status, message } = decode::<End>(&self.url, data)?;
                    return Err(Error::Status { status, body: message });
                }
                // A keep-alive, the `reset` before a snapshot, or an event of a later release.
                _ => continue,
            };
            self.last_id = String::from_utf8_lossy(field(&text, "id")).into_owned();
            if event.is_some() {
                self.backoff.reset();
                return Ok(event);
            }
        }
        Ok(None)
    }

    /// Opens the stream, or reads its next piece.
    async fn receive(&mut self) -> Result<(), Error> {
        let Some(body) = &mut self.body else {
            let target = self.resuming();
            let (_, response) = self.client.open_stream(target).await?;
            self.check_type(response.headers())?;
            self.body = Some(response.into_body());
            return Ok(());
        };
        let piece = next_chunk(&self.url, body).await?.ok_or_else(|| self.ended_early())?;
        if self.buffer.pending_bytes() > ANSWER_BYTES_MAX {
            let problem = format!("an event is longer than {ANSWER_BYTES_MAX} bytes");
            return Err(Error::Answer { url: self.url.clone(), problem });
        }
        self.buffer.push(&piece);
        Ok(())
    }

    async fn long_poll(&mut self, wait: Duration) -> Result<(), Error> {
        let target = self.resuming();
        let (_, response) = self.client.exchange(Method::GET, target, None, with_jitter(wait)).await?;
        if response.status() != StatusCode::OK {
            return Err(refused(response.status(), response.body()));
        }
        self.check_type(response.headers())?;
        if !response.body().ends_with(EVENT_END) {
            return Err(self.ended_early());
        }
        self.buffer.push(response.body());
        Ok(())
    }

    fn resuming(&self) -> Target {
        self.target.clone().parameter_if(!self.last_id.is_empty(), "index", &self.last_id)
    }

    fn check_type(&self, headers: &HeaderMap) -> Result<(), Error> {
        match headers.get(CONTENT_TYPE) {
            Some(value) if value.as_bytes().starts_with(EVENT_STREAM.as_bytes()) => Ok(()),
            _ => Err(Error::Answer { url: self.url.clone(), problem: format!("its type is not {EVENT_STREAM}") }),
        }
    }

    fn ended_early(&self) -> Error {
        Error::Transport { url: self.url.clone(), source: "the stream of events ended early".into() }
    }
}
