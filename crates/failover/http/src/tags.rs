//! The language in which tags are set and searched.
//!
//! | term | selects servers |
//! |---|---|
//! | `name` | with the tag |
//! | `name=value` | with the tag and this value, which may be empty |
//! | `~name` or `!name` | without the tag |
//! | `~name=value` | with the tag and a different value |
//!
//! Terms with commas between them must all hold.

use quorate_topology::{Refused, Server};

use crate::arguments::Arguments;

/// One condition on a server's tags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Term<'a> {
    pub(crate) name: &'a str,
    pub(crate) value: Option<&'a str>,
    is_negated: bool,
}

impl<'a> Term<'a> {
    fn parse(text: &'a str) -> Result<Self, Refused> {
        let negated = text.trim().strip_prefix(['~', '!']);
        let rest = negated.unwrap_or(text.trim());
        let (name, value) = rest.split_once('=').map_or((rest, None), |(name, value)| (name, Some(value)));
        if name.is_empty() {
            return Err(Refused(format!("{text:?} names no tag")));
        }
        Ok(Self { name, value, is_negated: negated.is_some() })
    }

    /// The terms of a search.
    pub(crate) fn parse_all(text: &'a str) -> Result<Vec<Self>, Refused> {
        text.split(',').map(Self::parse).collect()
    }

    /// The one tag that a request names, in its path or as `?tag=`.
    pub(crate) fn named_by(arguments: &'a Arguments) -> Result<Self, Refused> {
        let term = match arguments.get("name") {
            Some(_) if arguments.parameter("tag").is_some() => {
                return Err(Refused("name the tag in the path or as ?tag=, not both".to_owned()));
            }
            Some(name) => Self { name, value: arguments.get("value"), is_negated: false },
            None => Self::parse(arguments.required("tag")?)?,
        };
        if term.is_negated {
            return Err(Refused("only a search can negate a tag".to_owned()));
        }
        Ok(term)
    }

    pub(crate) fn selects(&self, server: &Server) -> bool {
        match (server.tags.get(self.name), self.value) {
            (Some(actual), Some(wanted)) => (actual == wanted) != self.is_negated,
            (None, Some(_)) => false,
            (actual, None) => actual.is_some() != self.is_negated,
        }
    }
}
