//! Which agents a user event targets. Each agent that receives one matches its filters against itself.

use quorate_filter::{Budget, OverBudget, Pattern};
use quorate_protocol::{Event, InvalidRequest};

use super::list::OwnService;

/// The filters of an event, ready to be matched. An absent one matches everything.
#[derive(Debug)]
pub(crate) struct Audience {
    node: Option<Pattern>,
    service: Option<Pattern>,
    tag: Option<Pattern>,
}

impl Audience {
    /// Compiles the filters, which may take some milliseconds. Errors have Consul's wording.
    pub(crate) fn of(event: &Event) -> Result<Self, InvalidRequest> {
        if !event.tag_filter.is_empty() && event.service_filter.is_empty() {
            return Err("Cannot provide tag filter without service filter".into());
        }
        Ok(Self {
            node: pattern("node", &event.node_filter)?,
            service: pattern("service", &event.service_filter)?,
            tag: pattern("tag", &event.tag_filter)?,
        })
    }

    /// Whether an agent with this name and these services is targeted.
    pub(crate) fn includes(&self, node: &str, services: &[OwnService]) -> Result<bool, OverBudget> {
        let mut budget = Budget::default();
        if let Some(pattern) = &self.node
            && !pattern.matches(node, &mut budget)?
        {
            return Ok(false);
        }
        let Some(pattern) = &self.service else { return Ok(true) };
        for (name, tags) in services {
            if pattern.matches(name, &mut budget)? && self.has_tag(tags, &mut budget)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn has_tag(&self, tags: &[String], budget: &mut Budget) -> Result<bool, OverBudget> {
        let Some(pattern) = &self.tag else { return Ok(true) };
        for tag in tags {
            if pattern.matches(tag, budget)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// A filter of an event; `None` if the text is empty.
fn pattern(what: &str, text: &str) -> Result<Option<Pattern>, InvalidRequest> {
    if text.is_empty() {
        return Ok(None);
    }
    Pattern::parse(text).map(Some).map_err(|error| format!("Invalid {what} filter: {error}").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn audience([node, service, tag]: [&str; 3]) -> Result<Audience, InvalidRequest> {
        Audience::of(&Event {
            node_filter: node.into(),
            service_filter: service.into(),
            tag_filter: tag.into(),
            ..Event::default()
        })
    }

    #[test]
    fn an_event_concerns_agents_that_match_all_its_filters() {
        let services = [("web".to_owned(), vec!["v1".to_owned(), "blue".to_owned()]), ("db".to_owned(), Vec::new())];
        for (filters, concerns) in [
            (["", "", ""], true),
            (["^n", "", ""], true),
            (["^m", "", ""], false),
            (["", "we", ""], true),
            (["", "cache", ""], false),
            (["", "web", "^v[0-9]$"], true),
            // The tag must belong to the matching service.
            (["", "db", "v1"], false),
            (["^m", "web", "v1"], false),
        ] {
            assert_eq!(audience(filters).unwrap().includes("n1", &services), Ok(concerns), "{filters:?}");
        }
    }

    #[test]
    fn filters_that_make_no_sense_are_refused() {
        assert_eq!(
            audience(["", "", "t"]).unwrap_err().to_string(),
            "Cannot provide tag filter without service filter"
        );
        let refusal = audience(["(", "", ""]).unwrap_err();
        assert_eq!(refusal.to_string(), "Invalid node filter: error parsing regexp: missing closing ): `(`");
    }
}
