//! A query, together with everything else that determines its answer.

use std::sync::Arc;

use quorate_protocol::{Evaluator, Permissions, Query, Refusal, message};
use quorate_state::{State, Topic};

/// Everything that determines an answer, given a state. Equal values share an answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Asked {
    /// The caller, and what it may see.
    pub(crate) permissions: Permissions,
    pub(crate) query: Query,
}

impl Asked {
    /// Its approximate size in memory, in bytes. The query is stored twice: as it was asked, and for evaluating or
    /// watching it.
    pub(crate) fn weight_bytes(&self) -> usize {
        2 * message::query_bytes(&self.query) + self.permissions.caller().token().map_or(0, str::len)
    }

    /// What a waiting caller watches: the query's topics, and its own permissions.
    pub(crate) fn topics(&self, state: &State) -> Vec<Topic> {
        let mut topics = self.query.watched_topics(state);
        let of_permissions: Vec<Topic> = self.permissions.topics().filter(|topic| !topics.contains(topic)).collect();
        topics.extend(of_permissions);
        topics
    }
}

/// An [`Asked`] query with its filter compiled.
pub(crate) struct Evaluated {
    pub(crate) asked: Asked,
    pub(crate) evaluator: Arc<Evaluator>,
}

impl Evaluated {
    pub(crate) fn new(asked: Asked) -> Result<Self, Refusal> {
        let evaluator =
            Arc::new(Evaluator::new(asked.query.clone()).map_err(|error| Refusal::Filter(error.to_string()))?);
        Ok(Self { asked, evaluator })
    }

    /// Its approximate size in memory, in bytes.
    pub(crate) fn weight_bytes(&self) -> usize {
        self.asked.weight_bytes() + self.evaluator.weight_bytes()
    }
}
