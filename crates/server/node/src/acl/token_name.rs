//! Names the tokens of logins by their auth method's `TokenNameFormat`.

use std::cell::OnceCell;
use std::fmt::Display;

use quorate_auth::{Identity, fill_in};
use quorate_protocol::InvalidRequest;
use quorate_state::AuthMethod;

/// Longer names are cut, because a third party chooses the claims in them.
const NAME_CHARACTERS_MAX: usize = 256;

/// Checks the template of a method that is about to be written.
pub(super) fn check(method: &AuthMethod) -> Result<(), InvalidRequest> {
    filled(method, None).map(drop).map_err(invalid)
}

/// Checks that the method provides the claims in its template, given its blank identity.
pub(super) fn check_claims(method: &AuthMethod, blank: &Identity) -> Result<(), InvalidRequest> {
    let unknown = OnceCell::new();
    fill_in(&method.token_name_format, |variable| {
        if variable.contains('.') && blank.variable(variable).is_none() {
            unknown.get_or_init(|| blank.not_mapped(variable));
        }
        Some(String::new())
    })
    .map_err(|error| error.to_string())?;
    unknown.into_inner().map_or(Ok(()), |problem| Err(invalid(problem)))
}

fn invalid(problem: impl Display) -> InvalidRequest {
    format!("Invalid Auth Method: invalid TokenNameFormat: {problem}").into()
}

/// The name of a new token. A restored method may have a template that we can't read, which must not lock people out.
pub(super) fn of(method: &AuthMethod, identity: &Identity) -> String {
    let name = filled(method, Some(identity)).inspect_err(|problem| {
        tracing::warn!(method = method.name, %problem, "TokenNameFormat failed, so the token has no name");
    });
    name.unwrap_or_default().chars().take(NAME_CHARACTERS_MAX).collect()
}

fn filled(method: &AuthMethod, identity: Option<&Identity>) -> Result<String, quorate_auth::Error> {
    let claims = if method.kind == "kubernetes" { "serviceaccount." } else { "value." };
    fill_in(&method.token_name_format, |variable| match variable {
        "auth_method_type" => Some(method.kind.clone()),
        "auth_method_name" => Some(method.name.clone()),
        _ if variable.starts_with(claims) => Some(identity.and_then(|it| it.variable(variable)).unwrap_or("").into()),
        _ => None,
    })
}
