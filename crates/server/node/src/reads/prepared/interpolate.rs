//! Fills in the `${...}` of a template's text.
//!
//! ```text
//! text       = { "$$" | "${" expression "}" | character }
//! expression = value [ ("==" | "!=") value "?" expression ":" expression ]
//! value      = variable | "match(" number ")" | '"' { character } '"'
//! ```
//!
//! That is what Consul documents, plus a choice between two texts. The rest of its language (HIL) is refused. Both
//! sides of a choice are evaluated, so a text that is well formed for one name is well formed for all.

use quorate_protocol::InvalidRequest;
use quorate_state::QUERY_BYTES_MAX;

/// How deeply choices may be nested. Each level takes some of the stack.
const DEPTH_MAX: usize = 32;

/// What the texts of a template can refer to.
pub(super) struct Scope<'a> {
    /// The requested name.
    pub(super) name: &'a str,
    /// The template's name.
    pub(super) prefix: &'a str,
    /// What the template's regular expression matched, and its groups.
    pub(super) groups: Vec<&'a str>,
    /// Whether `groups` has all that the expression can ever match, so that asking for a different one is an error.
    pub(super) is_complete: bool,
    /// How many more bytes may be filled in.
    pub(super) bytes_left: usize,
}

/// Refuses a `match(N)` that would always be empty. The whole match counts as a group.
pub(super) fn check_groups(text: &str, group_count: usize) -> Result<(), InvalidRequest> {
    let groups = vec![""; group_count];
    Scope { name: "", prefix: "", groups, is_complete: true, bytes_left: QUERY_BYTES_MAX }.interpolate(text).map(drop)
}

impl Scope<'_> {
    /// The text with each expression replaced by its value.
    pub(super) fn interpolate(&mut self, text: &str) -> Result<String, InvalidRequest> {
        let mut filled = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('$') {
            filled.push_str(before);
            let Some(inside) = after.strip_prefix('{') else {
                filled.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
                continue;
            };
            let mut parser = Parser { scope: self, rest: inside };
            let value = parser.expression(0)?;
            parser.expect("}")?;
            filled.push_str(value);
            rest = &inside[inside.len() - parser.rest.len()..];
            let left = self.bytes_left.checked_sub(value.len());
            self.bytes_left = left.ok_or_else(|| format!("more than {QUERY_BYTES_MAX} bytes would be filled in"))?;
        }
        Ok(filled + rest)
    }
}

/// Reads an expression and evaluates it on the way.
struct Parser<'a> {
    scope: &'a Scope<'a>,
    rest: &'a str,
}

impl<'a> Parser<'a> {
    fn expression(&mut self, depth: usize) -> Result<&'a str, InvalidRequest> {
        if depth > DEPTH_MAX {
            return Err(format!("choices are nested more than {DEPTH_MAX} deep").into());
        }
        let value = self.value()?;
        let holds = if self.take("==") {
            value == self.value()?
        } else if self.take("!=") {
            value != self.value()?
        } else {
            return Ok(value);
        };
        self.expect("?")?;
        let then = self.expression(depth + 1)?;
        self.expect(":")?;
        let otherwise = self.expression(depth + 1)?;
        Ok(if holds { then } else { otherwise })
    }

    fn value(&mut self) -> Result<&'a str, InvalidRequest> {
        if self.take("\"") {
            // Escapes and expressions are not supported inside quotes.
            let text = self.take_while(|character| !matches!(character, '"' | '\\' | '$'));
            return self.expect("\"").map(|()| text);
        }
        let Scope { name, prefix, .. } = *self.scope;
        match self.word() {
            "name.full" => Ok(name),
            "name.prefix" => Ok(prefix),
            // As in Consul, a prefix that is spelled in a different case is not removed.
            "name.suffix" => Ok(name.strip_prefix(prefix).unwrap_or(name)),
            // Only Consul Enterprise has segments.
            "agent.segment" => Ok(""),
            "match" => self.group(),
            other => {
                Err(format!("'{other}' is none of name.full, name.prefix, name.suffix, agent.segment, match(N)").into())
            }
        }
    }

    /// The group whose number follows in parentheses; empty if there is no such group.
    fn group(&mut self) -> Result<&'a str, InvalidRequest> {
        self.expect("(")?;
        let number: i32 = self.word().parse().map_err(|_| "match takes a number")?;
        self.expect(")")?;
        match usize::try_from(number).ok().and_then(|number| self.scope.groups.get(number).copied()) {
            None if self.scope.is_complete => Err(format!("Template.Regexp has no group {number}").into()),
            group => Ok(group.unwrap_or("")),
        }
    }

    fn word(&mut self) -> &'a str {
        self.rest = self.rest.trim_ascii_start();
        self.take_while(|character| character.is_alphanumeric() || matches!(character, '.' | '_' | '-'))
    }

    fn take_while(&mut self, belongs: impl Fn(char) -> bool) -> &'a str {
        let (taken, rest) = self.rest.split_at(self.rest.find(|next| !belongs(next)).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }

    /// Takes a token if it comes next.
    fn take(&mut self, token: &str) -> bool {
        let Some(rest) = self.rest.trim_ascii_start().strip_prefix(token) else { return false };
        self.rest = rest;
        true
    }

    fn expect(&mut self, token: &str) -> Result<(), InvalidRequest> {
        match (self.take(token), self.rest) {
            (true, _) => Ok(()),
            (false, "") => Err(format!("expected '{token}' at the end").into()),
            (false, rest) => Err(format!("expected '{token}' before '{rest}'").into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(text: &str) -> Result<String, InvalidRequest> {
        let groups = vec!["o-é", "o"];
        Scope { name: "geo-é", prefix: "geo-", groups, is_complete: false, bytes_left: QUERY_BYTES_MAX }
            .interpolate(text)
    }

    #[test]
    fn a_new_template_may_ask_only_for_groups_that_exist() {
        assert_eq!(check_groups("${match(0)}${match(1)}", 2), Ok(()));
        assert_eq!(check_groups("${match(2)}", 2), Err("Template.Regexp has no group 2".into()));
    }

    #[test]
    fn expressions_are_replaced_by_their_values() {
        for (text, expected) in [
            ("${name.full} ${ name.prefix } ${name.suffix}${agent.segment}", "geo-é geo- é"),
            ("${match(0)},${match( 1 )},${match(2)},${match(-1)}", "o-é,o,,"),
            ("$${name.full} $ $", "${name.full} $ $"),
            (r#"${match(1) != "o" ? "a" : match(2) == "" ? "}" : "c"}"#, "}"),
        ] {
            assert_eq!(filled(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn what_is_malformed_too_deep_or_too_large_is_refused() {
        for (text, reason) in [
            ("${name.full", "expected '}' at the end"),
            ("${match(x)}", "takes a number"),
            (r#"${"" == "" ? "a" : nothing}"#, "'nothing' is none of"),
            (&format!("${{{}", r#""" == "" ? "#.repeat(DEPTH_MAX + 1)), "nested"),
            (&"${name.full}".repeat(QUERY_BYTES_MAX), "would be filled in"),
        ] {
            assert!(filled(text).unwrap_err().to_string().contains(reason), "{reason}");
        }
    }
}
