//! Rules from before Consul 1.4, in which every name was a prefix.
//!
//! Quorate's servers have no legacy tokens. These commands turn those of a Consul cluster into policies before a move.

use quorate_api::acl::Token;
use quorate_hcl::syntax::Key;

use super::routes::{Routes, TOKEN};
use crate::command::output::{Failure, load_text, print_block};
use crate::flags::{HttpFlags, TranslateFlags};

/// The resources whose rules have a name.
const NAMED_RESOURCES: [&str; 7] = ["agent", "event", "key", "node", "query", "service", "session"];

/// `acl translate-rules`.
pub(super) async fn translate_rules(flags: TranslateFlags) -> Result<(), Failure> {
    let is_accessor = flags.token_accessor == Some(true);
    let is_secret = flags.token_secret == Some(true);
    if is_accessor && is_secret {
        return Err(Failure::new("Error - cannot specify both -token-secret and -token-accessor"));
    }
    let given = match &flags.arguments[..] {
        [] => Err("Missing TRANSLATE argument".to_owned()),
        [argument] => load_text(argument),
        more => Err(format!("Too many arguments: expected 1 got {}", more.len())),
    };
    let given = given.map_err(|problem| Failure::new(format!("Error! {problem}")))?;
    let rules = match (is_accessor, is_secret) {
        (true, _) => rules_by_accessor(&flags.http, &given).await,
        (_, true) => rules_by_secret(&flags.http, &given).await,
        _ => Ok(given),
    };
    print_block(translate(&rules.map_err(Failure::new)?).map_err(Failure::of("Error translating rules"))?.trim_end())
}

/// The rules of the legacy token whose accessor has this prefix.
pub(super) async fn rules_by_accessor(flags: &HttpFlags, prefix: &str) -> Result<String, String> {
    let routes = Routes::at(flags).await.map_err(|failure| failure.to_string())?;
    rules_at(&routes, &routes.complete(&TOKEN, prefix.trim()).await?).await
}

/// The rules of the legacy token with this secret.
pub(super) async fn rules_by_secret(flags: &HttpFlags, secret: &str) -> Result<String, String> {
    // The token of the environment would take its place.
    if secret.trim().is_empty() {
        return Err("Error reading token: the secret is empty".to_owned());
    }
    let flags = HttpFlags { token: Some(secret.trim().to_owned()), token_file: None, ..flags.clone() };
    rules_at(&Routes::at(&flags).await.map_err(|failure| failure.to_string())?, "self").await
}

async fn rules_at(routes: &Routes, which: &str) -> Result<String, String> {
    let token = routes.get::<Token>(&format!("acl/token/{which}"), &[]).await;
    let rules = token.map_err(|problem| format!("Error reading token: {problem}"))?.rules;
    if rules.is_empty() { Err("Token is not a legacy token with rules".to_owned()) } else { Ok(rules) }
}

/// Translates legacy rules to today's syntax: `key` becomes `key_prefix`, and so on. Layout and comments stay.
pub(super) fn translate(rules: &str) -> Result<String, String> {
    let items = quorate_hcl::parse_syntax(rules).map_err(|error| format!("Failed to parse rules: {error}"))?;
    let keys = items.iter().map(|item| &item.key).filter(|key| NAMED_RESOURCES.contains(&&*key.name));
    let mut lines: Vec<String> = rules.split('\n').map(str::to_owned).collect();
    // From the end, so that the columns of the others stay right.
    for key in keys.rev() {
        let renamed = lines.get_mut(key.place.line - 1).and_then(|line| rename(line, key));
        renamed.ok_or_else(|| format!("line {}: write {:?} without escapes", key.place.line, key.name))?;
    }
    Ok(lines.join("\n"))
}

/// Appends `_prefix` to a key in its line.
fn rename(line: &mut String, key: &Key) -> Option<()> {
    let (start, first) = line.char_indices().nth(key.place.column - 1)?;
    let start = start + usize::from(first == '"');
    line[start..].starts_with(&key.name).then(|| line.insert_str(start + key.name.len(), "_prefix"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_resources_change() {
        for (old, new) in [
            (
                "# key\r\nkey \"é\" { policy = \"read\" } node \"key\" {}\noperator = \"read\"",
                "# key\r\nkey_prefix \"é\" { policy = \"read\" } node_prefix \"key\" {}\noperator = \"read\"",
            ),
            (r#" {"key": {"node": {"policy": "read"}}}"#, r#" {"key_prefix": {"node": {"policy": "read"}}}"#),
        ] {
            assert_eq!(translate(old).unwrap(), new);
        }
        assert!(translate(r#"{"\u006bey": {}}"#).is_err() && translate("key {").is_err());
    }
}
