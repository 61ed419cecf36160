//! Access keys in `~/.aws/credentials` and `~/.aws/config`.

use super::signature::Credentials;
use crate::error::Error;
use crate::local::{Environment, existing, read};

/// The variable that names each file, and its usual place.
const FILES: [(&str, &str); 2] =
    [("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials"), ("AWS_CONFIG_FILE", ".aws/config")];
const DEFAULT: &str = "default";

/// The keys of the chosen profile. Only the default profile may lack them.
pub(super) async fn credentials(environment: &Environment) -> Result<Option<Credentials>, Error> {
    let profile = environment.get("AWS_PROFILE").unwrap_or(DEFAULT);
    for (variable, usual) in FILES {
        let path = match environment.get(variable) {
            Some(path) => existing(path.into()).await,
            None => environment.home_file(usual).await,
        };
        let Some(path) = path else { continue };
        let text = read(&path).await?;
        let names = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];
        let parts = names.map(|name| value(&text, profile, name));
        if parts.iter().any(Option::is_some) {
            let incomplete = Error::new(format!("profile {profile:?} needs both {} and {}", names[0], names[1]));
            return Credentials::of(parts).map(Some).ok_or(incomplete.about(path.display()));
        }
    }
    if profile == DEFAULT {
        return Ok(None);
    }
    Err(Error::new(format!("AWS_PROFILE: {profile:?} has no access key; other kinds of profiles are not supported")))
}

/// The last value of a key in a profile.
fn value<'a>(text: &'a str, profile: &str, key: &str) -> Option<&'a str> {
    let (mut is_inside, mut found) = (false, None);
    for line in text.split(['\n', '\r']).map(str::trim) {
        if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_inside = section.trim().trim_start_matches("profile ").trim() == profile;
        } else if let Some((name, value)) = line.split_once(['=', ':'])
            && is_inside
            && name.trim().eq_ignore_ascii_case(key)
        {
            // Keys have no spaces, so whatever follows one is a comment.
            found = value.split_whitespace().next().map(|word| word.trim_matches(['"', '\'']));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_belongs_to_its_profile() {
        let text = "key=0\r\n[default] ; usual\r\nKEY = \"a/b=\" # new\r\n#key=1\r\n[ profile ops ]\r\nkey:2\r\n[none]";
        assert_eq!(["default", "ops", "none"].map(|it| value(text, it, "key")), [Some("a/b="), Some("2"), None]);
    }
}
