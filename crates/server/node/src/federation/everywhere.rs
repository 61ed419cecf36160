//! Asks all datacenters the same query, in parallel.

use std::time::Duration;

use futures_util::future::{join_all, select_all};
use quorate_protocol::{Answered, ReadError, Refusal, Reply, Wait, Waiting};
use quorate_state::Index;
use tokio::time::{Instant, sleep, timeout};

use super::Datacenters;

/// How long a datacenter may take to answer. DNS clients give up after five seconds.
const TIMEOUT: Duration = Duration::from_secs(3);

/// How often a blocking query looks for datacenters that are new or have come back.
const LOOK: Duration = Duration::from_secs(2);

/// What all datacenters have said, nearest first.
#[derive(Debug, Default)]
pub struct Gathered {
    /// Those that answered.
    pub answers: Vec<(Box<str>, Answered)>,
    /// Those that did not.
    pub missing: Vec<(Box<str>, Refusal)>,
}

impl Gathered {
    /// The sum of the indices, which changes when any answer does.
    pub fn index(&self) -> Index {
        self.answers.iter().fold(0, |sum: Index, (_, it)| sum.saturating_add(it.answer.index))
    }
}

/// Asks one datacenter, which may be this one.
type AskIn<'a> = &'a (dyn Fn(&str, Option<Wait>) -> Waiting + Sync);

impl Datacenters {
    /// The answers of all datacenters, once their index differs from the one that was seen. An error if none has
    /// answered.
    pub(crate) async fn gather(&self, wait: Option<Wait>, ask: AskIn<'_>) -> Result<Gathered, Refusal> {
        let deadline = Instant::now() + wait.map_or(Duration::ZERO, |wait| wait.at_most);
        let mut gathered = gather_from(self.names().await, ask).await;
        if !gathered.answers.is_empty() && wait.is_some_and(|wait| wait.seen == gathered.index()) {
            let at_most = deadline.saturating_duration_since(Instant::now());
            let waits =
                gathered.answers.iter().map(|(name, it)| ask(name, Some(Wait { seen: it.answer.index, at_most })));
            tokio::select! {
                biased;
                (first, ..) = select_all(waits) => {
                    // Answering instead would make the client ask again immediately.
                    if let Err(full @ (Refusal::NotRead(ReadError::TooManyWatches(_)) | Refusal::NoRoom(_) | Refusal::LinkBusy(_))) = first {
                        return Err(full);
                    }
                }
                () = self.another_answers(&gathered, ask) => {}
            }
            gathered = gather_from(self.names().await, ask).await;
        }
        match gathered.missing.first() {
            Some((_, refusal)) if gathered.answers.is_empty() => Err(refusal.clone()),
            _ => Ok(gathered),
        }
    }

    async fn another_answers(&self, gathered: &Gathered, ask: AskIn<'_>) {
        loop {
            sleep(LOOK).await;
            let mut others = self.names().await;
            others.retain(|name| !gathered.answers.iter().any(|(answered, _)| answered == name));
            if !gather_from(others, ask).await.answers.is_empty() {
                return;
            }
        }
    }
}

async fn gather_from(names: Vec<Box<str>>, ask: AskIn<'_>) -> Gathered {
    let asked: Vec<_> = names.iter().map(|name| timeout(TIMEOUT, ask(name, None))).collect();
    let mut gathered = Gathered::default();
    for (name, reply) in names.into_iter().zip(join_all(asked).await) {
        let late = |_| Err(Refusal::Remote(format!("datacenter {name:?} did not answer in time")));
        match reply.unwrap_or_else(late).and_then(Reply::into_answered) {
            Ok(answered) => gathered.answers.push((name, answered)),
            Err(refusal) => gathered.missing.push((name, refusal)),
        }
    }
    gathered
}
