//! Resolves names to prepared queries, and fills in those that are templates.

use std::sync::{Arc, Mutex, MutexGuard};

use quorate_base::panics::OrAbort as _;
use quorate_filter::Pattern;
use quorate_protocol::InvalidRequest;
use quorate_state::{
    FailoverTarget, PreparedQuery, QUERY_BYTES_MAX, QUERY_NAME_BYTES_MAX, Selector, State, parse_id, validate_query,
};

use super::interpolate::{Scope, check_groups};
use crate::local::generations::Generations;

/// The only kind of template.
const NAME_PREFIX_MATCH: &str = "name_prefix_match";
/// The longest regular expression. Compiling one takes up to about 10 ms.
const REGEXP_BYTES_MAX: usize = 1_024;
/// The most memory that a compiled expression may take. A typical one takes some 40 KiB.
const PATTERN_BYTES_MAX: usize = 2 << 20;
/// An expression that takes more memory than this may also take more than a millisecond for a name.
const QUICK_PATTERN_BYTES_MAX: usize = 192 << 10;
/// The most memory for all compiled expressions. Beyond it, those that were not used recently are dropped.
const PATTERNS_BYTES_MAX: usize = 64 << 20;
/// What a failure counts for: its expression, and a message that may repeat it.
const FAILURE_BYTES: usize = 4 * REGEXP_BYTES_MAX;

/// Compiled expressions, by their text. Failures are kept too: a restored template may fail each time it is asked for.
type Patterns = Generations<String, Result<Arc<Pattern>, InvalidRequest>>;

/// Fills in templates. It keeps their regular expressions compiled, which affects only speed.
pub struct Templates(Mutex<Patterns>);

impl Default for Templates {
    fn default() -> Self {
        Self(Mutex::new(Patterns::new(PATTERNS_BYTES_MAX)))
    }
}

impl Templates {
    /// The query for an id or a name, filled in if it is a template. The error is a message for the client.
    pub fn resolve(&self, state: &State, name: &str) -> Result<Option<Arc<PreparedQuery>>, InvalidRequest> {
        match find(state, name)? {
            Some(template) if template.is_template() => Ok(Some(Arc::new(self.fill_in(template, name)?))),
            query => Ok(query.cloned()),
        }
    }

    /// Drops the expressions that were not used since the last call.
    pub(crate) fn age(&self) {
        self.patterns().age();
    }

    /// Whether resolving a name may take long, because an expression is large or has yet to be compiled.
    pub(crate) fn is_long(&self, state: &State, name: &str) -> bool {
        let Ok(Some(query)) = find(state, name) else { return false };
        let regexp = &query.template.regexp;
        let is_large = |pattern: &Arc<Pattern>| pattern.weight_bytes_with_groups() > QUICK_PATTERN_BYTES_MAX;
        let is_slow = || self.patterns().get(regexp).is_none_or(|compiled| compiled.as_ref().is_ok_and(is_large));
        // A query from a snapshot of Consul may be beyond our bounds.
        query.is_template() && (validate_query(query).is_err() || (!regexp.is_empty() && is_slow()))
    }

    /// Checks a template that a client wants to store. Consul must be able to restore it too. This may take long.
    pub fn check_new(&self, template: &PreparedQuery) -> Result<(), InvalidRequest> {
        self.fill_in(template, &template.name)?;
        let group_count = match &*template.template.regexp {
            "" => 0,
            regexp => self.compiled(regexp.to_owned())?.group_count(),
        };
        for text in texts(&mut template.selector.clone()) {
            check_groups(text, group_count).map_err(|reason| format!("Bad format '{text}' in Service: {reason}"))?;
        }
        Pattern::check_for_go(&template.template.regexp).map_err(|reason| format!("Bad Regexp: {reason}").into())
    }

    /// The query that a template stands for under a name. This may take long.
    pub fn fill_in(&self, template: &PreparedQuery, name: &str) -> Result<PreparedQuery, InvalidRequest> {
        let options = &template.template;
        if options.kind != NAME_PREFIX_MATCH {
            return Err(format!("Bad Template.Type '{}'", options.kind).into());
        }
        let groups = match &*options.regexp {
            "" => Vec::new(),
            regexp => self.compiled(regexp.to_owned()).map_err(|reason| format!("Bad Regexp: {reason}"))?.groups(name),
        };
        let mut scope = Scope { name, prefix: &template.name, groups, is_complete: false, bytes_left: QUERY_BYTES_MAX };
        let mut query = template.clone();
        for text in texts(&mut query.selector) {
            *text = scope.interpolate(text).map_err(|reason| format!("Bad format '{text}' in Service: {reason}"))?;
        }
        if options.remove_empty_tags {
            query.selector.tags.get_or_insert_default().retain(|tag| !tag.is_empty());
        }
        Ok(query)
    }

    fn compiled(&self, regexp: String) -> Result<Arc<Pattern>, InvalidRequest> {
        if regexp.len() > REGEXP_BYTES_MAX {
            return Err(format!("it has {} bytes, and the limit is {REGEXP_BYTES_MAX}", regexp.len()).into());
        }
        if let Some(compiled) = self.patterns().get(&regexp) {
            return compiled.clone();
        }
        let compiled = Pattern::parse_with_groups(&regexp).map_err(InvalidRequest).and_then(|pattern| {
            match pattern.weight_bytes_with_groups() {
                0..=PATTERN_BYTES_MAX => Ok(Arc::new(pattern)),
                bytes => {
                    Err(format!("it takes {bytes} bytes when compiled, and the limit is {PATTERN_BYTES_MAX}").into())
                }
            }
        });
        let bytes = compiled.as_ref().map_or(FAILURE_BYTES, |pattern| pattern.weight_bytes_with_groups());
        self.patterns().insert(regexp, compiled.clone(), bytes);
        compiled
    }

    fn patterns(&self) -> MutexGuard<'_, Patterns> {
        self.0.lock().or_abort()
    }
}

/// The query or template for an id or a name.
fn find<'s>(state: &'s State, name: &str) -> Result<Option<&'s Arc<PreparedQuery>>, InvalidRequest> {
    if name.len() > QUERY_NAME_BYTES_MAX {
        return Err(
            format!("The query's name has {} bytes, and the limit is {QUERY_NAME_BYTES_MAX}", name.len()).into()
        );
    }
    match parse_id(name).and_then(|id| state.query(id)) {
        Some(query) if query.is_template() => {
            Err("prepared query templates can only be resolved up by name, not by ID".into())
        }
        by_id => Ok(by_id.or_else(|| state.query_for(name))),
    }
}

/// The texts that are filled in: all except the keys of metadata.
pub(super) fn texts(selector: &mut Selector) -> impl Iterator<Item = &mut String> {
    let Selector { service, failover, ignored_checks, near, tags, node_meta, service_meta, peer, .. } = selector;
    let lists = [&mut failover.datacenters, ignored_checks, tags].into_iter().flatten().flatten();
    let values = [node_meta, service_meta].into_iter().flatten().flat_map(|meta| meta.values_mut());
    let targets = failover.targets.iter_mut().flatten().flat_map(|target| {
        let FailoverTarget { peer, datacenter, partition, namespace } = target;
        [peer, datacenter, partition, namespace]
    });
    [service, near, peer].into_iter().chain(lists).chain(values).chain(targets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expression_is_compiled_once_and_has_bounds() {
        let templates = Templates::default();
        let [first, second] = [(); 2].map(|()| templates.compiled(r"^geo-db-(.*?)-([^\-]+?)$".into()).unwrap());
        assert!(Arc::ptr_eq(&first, &second));
        assert!(first.weight_bytes_with_groups() <= QUICK_PATTERN_BYTES_MAX);
        assert!(
            templates
                .compiled("a".repeat(REGEXP_BYTES_MAX + 1))
                .unwrap_err()
                .to_string()
                .ends_with("the limit is 1024")
        );
        assert!(templates.compiled("(a?)".repeat(250)).unwrap_err().to_string().contains("when compiled"));
        assert!(templates.patterns().get(&"(a?)".repeat(250)).is_some(), "a failure is not repeated");
    }
}
