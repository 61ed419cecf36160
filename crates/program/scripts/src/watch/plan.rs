//! Repeats one query for as long as it is needed.

use std::time::Duration;

use quorate_api::client::{Client, Query};
use tokio::time::{Instant, sleep};

use super::Question;
use super::mirror::Mirror;
use super::question::Answered;

/// How long to wait after the first failure. The wait grows with each further one, up to the maximum, as in Consul.
const RETRY: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(180);
/// An agent that has just started is still looking for its servers, so a new watch asks this often, for up to [`RETRY`].
const RETRY_AT_START: Duration = Duration::from_millis(100);
/// After `/v1/changes` has failed, a watch uses blocking queries for this long. The servers may be upgraded meanwhile.
const FALLBACK: Duration = Duration::from_secs(60);
/// Only the text of an error says this.
const NO_LEADER: &str = "No cluster leader";

/// An answer that differs from the last one that was reported.
pub struct NewAnswer {
    /// The index of the answer; 0 on routes that have a hash instead.
    pub index: u64,
    /// The answer as compact JSON. For events, only the new ones.
    pub json: String,
}

/// A query and the state of its last answer.
///
/// The caller waits for [`news`](Self::news), handles it, and waits again. All changes in between arrive as one,
/// because the server is asked for anything after the last answer.
pub struct Plan {
    client: Client,
    question: Question,
    query: Query,
    failures: u32,
    seen: Option<String>,
    last_event: Option<String>,
    mirror: Option<Mirror>,
    fell_back_at: Option<Instant>,
}

impl Plan {
    /// A watch that has seen no answer yet.
    pub fn new(client: Client, question: Question, query: Query) -> Self {
        Self { client, question, query, failures: 0, seen: None, last_event: None, mirror: None, fell_back_at: None }
    }

    /// Waits for a change. The first answer counts as one. `failed` is called for each failure, with the time until the
    /// next try, unless a new watch briefly finds no leader.
    pub async fn news(&mut self, failed: impl Fn(&str, Duration)) -> NewAnswer {
        let began = Instant::now();
        loop {
            match self.next().await {
                Ok(news) => return news,
                Err(problem) if self.seen.is_none() && began.elapsed() < RETRY && problem.contains(NO_LEADER) => {
                    self.failures = 0;
                    sleep(RETRY_AT_START).await;
                }
                Err(problem) => {
                    let wait = retry_after(self.failures);
                    failed(&problem, wait);
                    sleep(wait).await;
                }
            }
        }
    }

    /// Waits for the next new answer. Returns the first failure instead of retrying.
    pub async fn next(&mut self) -> Result<NewAnswer, String> {
        loop {
            let asked = self.ask().await;
            let Answered { index, hash, text } = asked.inspect_err(|_| {
                self.failures += 1;
                self.query.index = 0;
                self.query.hash.clear();
                self.mirror = None;
                self.fell_back_at = None;
            })?;
            self.failures = 0;
            // If the index went back, the servers' state was replaced. An index of 0 would not wait at all.
            self.query.index = if index < self.query.index || !hash.is_empty() { 0 } else { index.max(1) };
            self.query.hash = hash;
            if self.seen.as_ref() == Some(&text) {
                continue;
            }
            let json = self.question.news(&text, &mut self.last_event);
            self.seen = Some(text);
            return Ok(NewAnswer { index, json });
        }
    }

    /// Waits for the next answer. If the mirror fails, the blocking query takes over, and reports any error that lasts.
    async fn ask(&mut self) -> Result<Answered, String> {
        if self.mirror.is_none() && self.fell_back_at.is_none_or(|at| at.elapsed() >= FALLBACK) {
            self.mirror = self.question.mirror(&self.client, &self.query);
        }
        if let Some(mirror) = &mut self.mirror {
            match mirror.update().await {
                // A new mirror may start at a server that is behind the last answer.
                Ok(Some(index)) if index >= self.query.index => return Ok(self.question.answer_from(mirror, index)),
                // An election or a lost server says nothing about the route, so it is tried again after one answer.
                Err(error) if error.status() == Some(500) => {}
                Ok(_) | Err(_) => self.fell_back_at = Some(Instant::now()),
            }
            self.mirror = None;
        }
        self.question.ask(&self.client, &self.query).await
    }
}

fn retry_after(failures: u32) -> Duration {
    let failures = failures.min(RETRY_MAX.as_secs() as u32);
    (RETRY * failures * failures).min(RETRY_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_failure_makes_the_wait_longer() {
        let seconds = [1, 2, 3, 6, 7, u32::MAX].map(|failures| retry_after(failures).as_secs());
        assert_eq!(seconds, [5, 20, 45, 180, 180, 180]);
    }
}
