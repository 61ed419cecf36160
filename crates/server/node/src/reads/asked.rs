//! A question, together with everything else that determines its answer.

use std::sync::Arc;

use quorate_protocol::{Evaluator, Question, Refusal, Rights, message};
use quorate_state::{State, Topic};

/// Everything that determines an answer, given a state. Equal values share an answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Asked {
    /// The caller, and what it may see.
    pub(crate) rights: Rights,
    /// What is asked.
    pub(crate) question: Question,
}

impl Asked {
    /// Its approximate size in memory, in bytes. The question is stored twice: as it was asked, and for evaluating or
    /// watching it.
    pub(crate) fn weight_bytes(&self) -> usize {
        2 * message::question_bytes(&self.question) + self.rights.caller().token().map_or(0, str::len)
    }

    /// What a waiting caller watches: the question's topics, and its own rights.
    pub(crate) fn topics(&self, state: &State) -> Vec<Topic> {
        let mut topics = self.question.watched_topics(state);
        let of_rights: Vec<Topic> = self.rights.topics().filter(|topic| !topics.contains(topic)).collect();
        topics.extend(of_rights);
        topics
    }
}

/// The same, with the question's filter compiled.
pub(crate) struct Evaluated {
    pub(crate) asked: Asked,
    pub(crate) evaluator: Arc<Evaluator>,
}

impl Evaluated {
    pub(crate) fn new(asked: Asked) -> Result<Self, Refusal> {
        let evaluator =
            Arc::new(Evaluator::new(asked.question.clone()).map_err(|error| Refusal::Filter(error.to_string()))?);
        Ok(Self { asked, evaluator })
    }

    /// Its approximate size in memory, in bytes.
    pub(crate) fn weight_bytes(&self) -> usize {
        self.asked.weight_bytes() + self.evaluator.weight_bytes()
    }
}
