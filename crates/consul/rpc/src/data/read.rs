//! A query as one call: the method, its arguments, and how its result becomes an answer.

use std::sync::Arc;

use quorate_base::msgpack::Value;
use quorate_protocol::{Answer, Answered, Ask, Consistency, FilterText, Indexed, NodeMeta, Tags, Wait};

use crate::call::Call;
use crate::error::Error;
use crate::fields::{Binary, Encode, Fields};
use crate::message::QueryMeta;

type Decode = Box<dyn FnOnce(&Value<'_>) -> Result<Answer, Error> + Send>;

/// A call that has not been sent yet.
pub(super) struct Read {
    method: &'static str,
    arguments: Fields,
    pub(super) decode: Decode,
}

impl Read {
    pub(super) fn new(
        method: &'static str,
        decode: impl FnOnce(&Value<'_>) -> Result<Answer, Error> + Send + 'static,
    ) -> Self {
        Self { method, arguments: Fields::new(), decode: Box::new(decode) }
    }

    pub(super) fn with(self, name: &str, value: impl Encode) -> Self {
        Self { arguments: self.arguments.with(name, value), ..self }
    }

    pub(super) fn filter(self, filter: &FilterText) -> Self {
        self.with("Filter", Binary(filter.as_bytes()))
    }

    pub(super) fn node_meta(self, meta: &NodeMeta) -> Self {
        self.with("NodeMetaFilters", &meta.0)
    }

    pub(super) fn tags(self, tags: &Tags) -> Self {
        let tags = Vec::from_iter(tags.iter());
        self.with("TagFilter", !tags.is_empty()).with("ServiceTags", tags)
    }

    /// Sends it with the options of a query.
    pub(super) async fn ask(mut self, call: &Call, ask: &Ask) -> Result<Answered, Error> {
        if let Some(near) = ask.near.as_deref() {
            self = self.with("Source", source(call.datacenter(), near));
        }
        self.send(call, ask.consistency, ask.wait).await
    }

    pub(super) async fn send(
        self,
        call: &Call,
        consistency: Consistency,
        wait: Option<Wait>,
    ) -> Result<Answered, Error> {
        let Self { method, arguments, decode } = self;
        let returned = call.query(method, arguments, consistency, wait).await?;
        call.decode(returned, move |result| Ok(QueryMeta::of(result).answered(decode(result)?))).await
    }
}

/// The node from which distances are measured.
pub(super) fn source(datacenter: &str, node: &str) -> Fields {
    Fields::new().with("Datacenter", datacenter).with("Node", node)
}

/// A different answer with the same index and freshness.
pub(super) fn derived(from: &Answered, answer: Answer) -> Answered {
    Answered::new(Arc::new(Indexed::new(from.answer.index, answer).filtered(from.answer.is_filtered)), from.freshness)
}
