//! A question, together with everything else that decides its answer.

use std::sync::Arc;

use crate::error::Refusal;
use crate::message;
use crate::question::{Evaluator, Question};
use crate::request::Caller;

/// Everything that decides an answer, given a state. Equal ones share their answers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Asked {
    /// Who asks.
    pub(crate) caller: Caller,
    /// What is asked.
    pub(crate) question: Question,
}

impl Asked {
    /// Roughly how many bytes it takes to keep. The question is stored twice: as it was asked, and for evaluating or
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

    /// Roughly how many bytes it takes to keep.
    pub(crate) fn weight_bytes(&self) -> usize {
        self.asked.weight_bytes() + self.evaluator.weight_bytes()
    }

    pub(crate) fn question(&self) -> &Question {
        &self.evaluator.question
    }
}
