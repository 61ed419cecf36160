//! Consul's ACL rules, and the decisions that follow from them. Pure: a text goes in, yes or no comes out.
//!
//! A policy or a [`Template`] gives [`Rules`]. An [`Authorizer`] joins all the rules of a token and decides:
//!
//! 1. An exact rule wins, then the rule with the longest prefix, then the default policy.
//! 2. Among rules for the same name or the same prefix, `deny` beats `write`, which beats `list`, which beats `read`.
//!    So the order of policies never matters.
//! 3. Names are compared byte by byte: a rule for `web` grants nothing on `Web`. But the catalog takes both for one
//!    service, so where a resource [ignores case](Resource::ignores_case), the rules must also allow it with all names
//!    folded.
//!
//! ```
//! use quorate_acl::{Access, Authorizer, DefaultPolicy, Resource};
//!
//! let text = r#"
//!     key_prefix "app/" { policy = "write" }
//!     key "app/secret" { policy = "deny" }
//! "#;
//! let token = Authorizer::new([&quorate_acl::parse(text)?.rules], DefaultPolicy::Deny);
//! assert!(token.allows(Resource::Key, Access::Read, "app/name"));
//! assert!(!token.allows(Resource::Key, Access::Read, "app/secret"));
//! assert!(!token.allows_all_under(Resource::Key, Access::Write, "app/"));
//! # Ok::<(), quorate_acl::Error>(())
//! ```
//!
//! `tests/consul.jsonl` holds the decisions of Consul 1.13.9, and `tests/rules.rs` the cases where ours differ.

mod authorizer;
mod entry;
mod error;
mod flat;
mod limits;
mod matching;
mod mistake;
pub mod names;
mod parse;
mod resource;
mod rules;
mod table;
mod template;

pub use authorizer::{Authorizer, DefaultPolicy};
pub use error::{Error, Problem, TEXT_BYTES_MAX};
pub use flat::PrefixRule;
pub use matching::Match;
pub use mistake::Mistake;
pub use parse::{Parsed, check, parse};
pub use resource::{Access, Resource};
pub use rules::Rules;
pub use template::{Template, management_rules, open_rules, read_only_rules, recovery_rules};
