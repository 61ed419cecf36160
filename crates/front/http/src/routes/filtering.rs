//! Lists that the agent itself answers: how they are filtered and sent.

use quorate_filter::{Budget, Filter, FilterError, Schema};
use serde::Serialize;

use crate::call::Call;
use crate::reply::{self, Outcome, Refused};
use crate::shared::Shared;

/// A filter while it runs over one list.
#[derive(Debug)]
pub(super) struct Filtering {
    filter: Option<Filter>,
    budget: Budget,
    /// Whether it may take long even on a short list.
    pub(super) may_be_slow: bool,
}

impl Filtering {
    /// The filter of a request; `refuse` turns its error into a refusal. Filters with patterns are compiled on a
    /// different thread, since that takes long.
    pub(super) async fn of(
        call: &Call,
        schema: &'static Schema,
        refuse: fn(FilterError) -> Refused,
    ) -> Result<Self, Refused> {
        let text = call.parameters.first_bytes("filter");
        if text.is_empty() {
            return Ok(Self { filter: None, budget: Budget::default(), may_be_slow: false });
        }
        let filter = match Filter::may_have_patterns(text) {
            true => {
                let text = text.to_owned();
                call.server.node.workers().run(move || Filter::parse(&text, schema)).await?
            }
            false => Filter::parse(text, schema),
        };
        Ok(Self {
            filter: Some(filter.map_err(refuse)?),
            budget: Budget::default(),
            may_be_slow: Filter::may_be_slow(text),
        })
    }

    /// Whether an element passes. It is converted only if there is a filter.
    pub(super) fn passes<T: Serialize>(&mut self, element: &T) -> Result<bool, Refused> {
        let Some(filter) = &self.filter else { return Ok(true) };
        // Whatever the API shows can be converted.
        let Ok(element) = serde_json::to_value(element) else { return Ok(false) };
        filter.matches(&element, &mut self.budget).map_err(|error| Refused::bad_request(error.to_string()))
    }
}

/// Larger lists are encoded on a different thread: they take 2 ms or more, and everything else would wait.
const LONG_BYTES: usize = 256 << 10;
/// What an entry counts for on top of its texts.
const ENTRY_BYTES: usize = 256;

/// Whether entries with texts of these lengths take long to encode. Stops counting as soon as they do.
pub(super) fn is_long(texts: impl IntoIterator<Item = usize>) -> bool {
    let mut bytes = 0;
    texts.into_iter().any(|text| {
        bytes += text + ENTRY_BYTES;
        bytes > LONG_BYTES
    })
}

/// Produces an answer. `make` gets the server and whether to indent JSON. If it takes long, it waits for a permit and runs
/// on a different thread.
pub(super) async fn produce<T: Send + 'static>(
    call: &Call,
    is_long: bool,
    make: impl FnOnce(&Shared, bool) -> Result<T, Refused> + Send + 'static,
) -> Result<T, Refused> {
    let server = call.server.clone();
    let pretty = call.pretty();
    call.server.node.workers().run_if_long(is_long, move || make(&server, pretty)).await?
}

/// Answers with a JSON list, encoded on a different thread if it is long. A header says whether ACLs hid any entries.
pub(super) async fn own_answer(
    call: &Call,
    is_long: bool,
    is_filtered: bool,
    encode: impl FnOnce(&Shared, bool) -> Result<Vec<u8>, Refused> + Send + 'static,
) -> Result<Outcome, Refused> {
    let make = |server: &Shared, pretty| Ok(server.large.count(encode(server, pretty)?.into())?);
    let mut reply = reply::json(produce(call, is_long, make).await?);
    reply::show_filtered(&mut reply, is_filtered);
    Ok(Outcome::Ready(reply))
}

impl From<FilterError> for Refused {
    fn from(error: FilterError) -> Self {
        Self::internal(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_entries_and_long_texts_take_long() {
        assert!(!is_long([10; 100]));
        assert!(is_long([0; 1_025]));
        assert!(is_long([300_000]));
    }
}
