//! What narrows down a list: a query's filter, node metadata and tags.

use std::collections::BTreeMap;

use quorate_filter::{Budget, Filter, FilterError, OverBudget, Schema, Select};

/// The text of a filter. Two filters are equal if their texts are. An empty one lets everything pass.
///
/// A query carries the text rather than the compiled filter, which is larger by orders of magnitude. The filter is
/// compiled once, before the query is evaluated ([`FilterText::compile`]).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FilterText(pub(crate) Box<[u8]>);

impl FilterText {
    pub fn new(text: &[u8]) -> Self {
        Self(text.into())
    }

    /// Whether everything passes.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Whether it may contain patterns, which take a long time to compile.
    pub(crate) fn may_have_patterns(&self) -> bool {
        Filter::may_have_patterns(&self.0)
    }

    /// Compiles the filter for elements of a schema; `None` if everything passes.
    pub(crate) fn compile(&self, schema: &Schema) -> Result<Option<Filter>, FilterError> {
        Ok(if self.0.is_empty() { None } else { Some(Filter::parse(&self.0, schema)?) })
    }
}

/// A filter that is running over the elements of one answer, with the rest of its budget.
pub(crate) struct Run<'a> {
    filter: Option<&'a Filter>,
    budget: Budget,
}

impl<'a> Run<'a> {
    /// Starts one run over the elements of a list.
    pub(crate) fn new(filter: Option<&'a Filter>) -> Self {
        Self { filter, budget: Budget::default() }
    }

    /// Whether everything passes.
    pub(crate) fn is_empty(&self) -> bool {
        self.filter.is_none()
    }

    /// Whether an element passes.
    pub(crate) fn passes(&mut self, element: &impl Select) -> Result<bool, OverBudget> {
        match self.filter {
            None => Ok(true),
            Some(filter) => filter.matches(element, &mut self.budget),
        }
    }
}

/// The most pairs of node metadata that one query may ask for.
pub const NODE_META_MAX: usize = 64;

/// Metadata that a node must have: all of these keys with these values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct NodeMeta(pub BTreeMap<String, String>);

impl NodeMeta {
    /// Whether every node matches.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn matches(&self, meta: &BTreeMap<String, String>) -> bool {
        self.0.iter().all(|(key, value)| meta.get(key) == Some(value))
    }
}

/// The maximum number of tags that one query may ask for. Each is searched for in every instance.
pub const TAGS_MAX: usize = 64;

/// The tags that an instance must have: all of them, regardless of case.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Tags(Box<[Box<str>]>);

impl Tags {
    /// These tags, sorted and without duplicates, so that two queries about the same tags are equal.
    pub fn new<'a>(tags: impl Iterator<Item = &'a str>) -> Self {
        let mut tags: Vec<Box<str>> = tags.map(|tag| tag.to_lowercase().into()).collect();
        tags.sort_unstable();
        tags.dedup();
        Self(tags.into())
    }

    /// The tags, in lower case.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|tag| &**tag)
    }

    pub(crate) fn matches(&self, tags: &[String]) -> bool {
        if self.0.is_empty() {
            return true;
        }
        let mut missing = vec![true; self.0.len()];
        let mut left = self.0.len();
        for tag in tags {
            if let Ok(place) = self.0.binary_search_by(|wanted| (**wanted).cmp(&*tag.to_lowercase()))
                && std::mem::take(&mut missing[place])
            {
                left -= 1;
            }
        }
        left == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_tags_must_match_whatever_their_case_and_order() {
        let tags = Tags::new(["B", "a", "b"].into_iter());
        assert_eq!(tags.iter().collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(tags, Tags::new(["a", "B"].into_iter()));
        for (of_instance, matches) in
            [(&["A", "x", "b"][..], true), (&["a", "a"], false), (&[], false), (&["b", "A", "B"], true)]
        {
            let of_instance: Vec<String> = of_instance.iter().map(|tag| (*tag).to_owned()).collect();
            assert_eq!(tags.matches(&of_instance), matches, "{of_instance:?}");
        }
        assert!(Tags::default().matches(&[]));
    }
}
