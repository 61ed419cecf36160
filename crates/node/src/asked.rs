//! A question, together with everything else that determines its answer.

use std::sync::Arc;

use crate::error::Refusal;
use crate::message;
use crate::question::{Evaluator, Question};
use crate::request::Caller;

/// Everything that determines an answer, given a state. Equal values share an answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Asked {
    /// The caller.
    pub(crate) caller: Caller,
    /// What is asked.
    pub(crate) question: Question,
}

impl Asked {
    /// Its approximate size in memory, in bytes. The question is stored twice: as it was asked, and for evaluating or
    /// watching it.
    pub(crate) fn weight_bytes(&self) -> usize {
        2 * message::question_bytes(&self.question) + self.caller.token().map_or(0, str::len)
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

    pub(crate) fn question(&self) -> &Question {
        &self.evaluator.question
    }
}
