//! Checks an entry of `block_endpoints` against the routes.

use quorate_base::spelling::did_you_mean;

use crate::routes;

/// Why an entry of the blocked paths would block nothing.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum UselessBlock {
    /// It has `*` or `?`.
    #[error("it is the beginning of a path, without wildcards or a query")]
    Pattern,
    /// No route begins with it. The text suggests one.
    #[error("no route begins with it{0}")]
    NoRoute(String),
}

/// Checks that an entry of the blocked paths covers a part of the API, or of the web UI at `ui_root`.
pub fn check_blocked(path: &str, ui_root: &str) -> Result<(), UselessBlock> {
    if path.contains(['*', '?']) {
        return Err(UselessBlock::Pattern);
    }
    // Consul's profiler doesn't exist here, so it is as closed as the entry asks for.
    let patterns = || routes::all().iter().map(|route| route.pattern).chain([ui_root, "/debug/pprof/"]);
    if patterns().any(|pattern| pattern.starts_with(path) || pattern.ends_with('/') && path.starts_with(pattern)) {
        return Ok(());
    }
    let parts = patterns().flat_map(|pattern| pattern.match_indices('/').map(|(slash, _)| &pattern[..slash]));
    Err(UselessBlock::NoRoute(did_you_mean(path, parts.chain(patterns()))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_must_block_something() {
        for path in ["/v1/acl", "/v1/kv/secret/", "/v1/agent/self", "/v1/", "/", "/web", "/debug/pprof"] {
            assert_eq!(check_blocked(path, "/web/"), Ok(()), "{path}");
        }
        for path in ["v1/acl", "/V1/ACL", "/kv/", "/v1/agent/self/", "http://localhost/v1/kv", "/v1/kv/*", "/ui"] {
            assert!(check_blocked(path, "/web/").is_err(), "{path}");
        }
        let error = check_blocked("/v1/snapshots", "/ui/").unwrap_err();
        assert_eq!(error.to_string(), r#"no route begins with it; did you mean "/v1/snapshot"?"#);
    }
}
