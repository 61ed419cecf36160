//! The claims of a verified token: whether they hold now and here, and the identity that they map to.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::error::Error;
use crate::identity::Identity;
use crate::settings::JwtSettings;

/// How long a token without `exp` lasts, and how long before its end one without `nbf` and `iat` starts: Consul's.
const LIFE_DEFAULT_S: i64 = 150;
/// How far clocks may differ: Consul's.
const SKEW_DEFAULT_S: i64 = 60;
const NS_PER_S: i64 = 1_000_000_000;

/// What a token says. Times are in seconds since the Unix epoch, and 0 if they are missing.
pub(crate) struct Claims {
    pub(crate) all: Map<String, Value>,
    pub(crate) audiences: Vec<String>,
    issued_s: i64,
    starts_s: i64,
    expires_s: i64,
}

impl Claims {
    /// Reads the payload of a token.
    pub(crate) fn parse(payload: &[u8]) -> Result<Self, Error> {
        let malformed = |problem: &str| Error::Refused(format!("failed to unmarshal claims: {problem}"));
        let all: Map<String, Value> =
            quorate_json::from_slice(payload).map_err(|_| malformed("they are not a JSON object"))?;
        if let Some(name) = ["iss", "sub"].iter().find(|name| all.get(**name).is_some_and(is_not_text)) {
            return Err(malformed(&format!("{name} is not a string")));
        }
        let time = |name: &str| match all.get(name) {
            None | Some(Value::Null) => Ok(0),
            Some(time) => time
                .as_f64()
                .map(|time| time as i64)
                .ok_or_else(|| malformed("square/go-jose/jwt: expected number value to unmarshal NumericDate")),
        };
        let audiences = items(all.get("aud")).iter().map(|audience| audience.as_str().map(str::to_owned));
        let audiences = audiences
            .collect::<Option<_>>()
            .ok_or_else(|| malformed("square/go-jose/jwt: expected string or array value to unmarshal to Audience"))?;
        Ok(Self { issued_s: time("iat")?, starts_s: time("nbf")?, expires_s: time("exp")?, audiences, all })
    }

    /// A claim that is a string; empty if there is none.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.all.get(name).and_then(Value::as_str).unwrap_or_default()
    }

    /// Checks a token whose keys are configured, directly or as a key set.
    pub(crate) fn check(&self, settings: &JwtSettings, now_s: i64) -> Result<(), Error> {
        if (self.issued_s, self.starts_s, self.expires_s) == (0, 0, 0) {
            return Err("no issue time, notbefore, or expiration time encoded in token".into());
        }
        self.check_issuer(settings)?;
        let (starts_s, expires_s) = self.life(settings);
        let skew_s = leeway_s(settings.skew_leeway_ns, SKEW_DEFAULT_S);
        if now_s + skew_s < starts_s {
            return Err(invalid("square/go-jose/jwt: validation failed, token not valid yet (nbf)"));
        }
        if now_s - skew_s >= expires_s {
            return Err(invalid("square/go-jose/jwt: validation failed, token is expired (exp)"));
        }
        if now_s + skew_s < self.issued_s {
            return Err(invalid("square/go-jose/jwt: validation field, token issued in the future (iat)"));
        }
        if settings.audiences.is_empty() && !self.audiences.is_empty() {
            return Err(invalid("audience claim found in JWT but no audiences are bound"));
        }
        self.check_audience(settings)
    }

    /// Checks the ID token of a discovered issuer. It must say when it expires, and there is no leeway for that.
    pub(crate) fn check_id_token(&self, settings: &JwtSettings, issuer: &str, now_s: i64) -> Result<(), Error> {
        let refused = |problem: String| Err(format!("error validating signature: oidc: {problem}").into());
        let named = self.text("iss");
        // Google documents that its tokens may leave out the scheme.
        if named != issuer && (issuer, named) != ("https://accounts.google.com", "accounts.google.com") {
            return refused(format!("id token issued by a different provider, expected {issuer:?} got {named:?}"));
        }
        if now_s >= self.expires_s {
            return refused(format!("token is expired (Token Expiry: {})", date(self.expires_s)));
        }
        if now_s + SKEW_DEFAULT_S < self.starts_s {
            let now = date(now_s);
            let start = date(self.starts_s);
            return refused(format!("current time {now} before the nbf (not before) time: {start}"));
        }
        self.check_issuer(settings)?;
        self.check_audience(settings)
    }

    /// When the token starts and expires. What it doesn't say follows from what it says.
    fn life(&self, settings: &JwtSettings) -> (i64, i64) {
        let lasts_s = leeway_s(settings.expiration_leeway_ns, LIFE_DEFAULT_S);
        let expires_s = match self.expires_s {
            0 => self.issued_s.max(self.starts_s).saturating_add(lasts_s),
            given => given,
        };
        let starts_s = match (self.starts_s, self.issued_s) {
            (0, 0) => expires_s.saturating_sub(leeway_s(settings.not_before_leeway_ns, LIFE_DEFAULT_S)),
            (0, given) | (given, _) => given,
        };
        (starts_s, expires_s)
    }

    fn check_issuer(&self, settings: &JwtSettings) -> Result<(), Error> {
        if settings.issuer.is_empty() || settings.issuer == self.text("iss") {
            return Ok(());
        }
        Err(invalid("square/go-jose/jwt: validation failed, invalid issuer claim (iss)"))
    }

    fn check_audience(&self, settings: &JwtSettings) -> Result<(), Error> {
        if settings.audiences.is_empty() || settings.audiences.iter().any(|bound| self.audiences.contains(bound)) {
            return Ok(());
        }
        Err(invalid("aud claim does not match any bound audience"))
    }

    /// The mapped claims.
    pub(crate) fn identity(&self, settings: &JwtSettings) -> Result<Identity, Error> {
        let mut values = BTreeMap::new();
        let mut lists = BTreeMap::new();
        let present = |(claim, name)| Some((claim, name, self.find(String::as_str(claim)).filter(|it| !it.is_null())?));
        for (claim, name, value) in settings.values.iter().filter_map(present) {
            let unfit = || format!("error converting claim '{claim}' to string from unknown type {}", go_type(value));
            values.insert(String::clone(name), as_text(value).ok_or_else(unfit)?);
        }
        for (claim, name, value) in settings.lists.iter().filter_map(present) {
            let texts: Option<Vec<String>> = items(Some(value)).iter().map(as_text).collect();
            let mut texts =
                texts.ok_or_else(|| format!("{claim:?} list claim could not be converted to string list"))?;
            texts.retain(|text| !text.is_empty());
            lists.insert(String::clone(name), texts);
        }
        Ok(Identity::of_claims(settings, values, lists))
    }

    /// A claim by its name or, if that starts with a slash, by JSON pointer (RFC 6901).
    fn find(&self, claim: &str) -> Option<&Value> {
        let Some(pointer) = claim.strip_prefix('/') else { return self.all.get(claim) };
        let (first, rest) = pointer.split_at(pointer.find('/').unwrap_or(pointer.len()));
        self.all.get(&first.replace("~1", "/").replace("~0", "~"))?.pointer(rest)
    }
}

/// A leeway in seconds: 0 stands for the default, and anything below for none.
fn leeway_s(leeway_ns: i64, default_s: i64) -> i64 {
    if leeway_ns == 0 { default_s } else { leeway_ns.max(0) / NS_PER_S }
}

fn invalid(problem: &str) -> Error {
    Error::Refused(format!("error validating claims: {problem}"))
}

/// A claim as a list. A single value is a list of one.
fn items(claim: Option<&Value>) -> &[Value] {
    match claim {
        None | Some(Value::Null) => &[],
        Some(Value::Array(items)) => items,
        Some(single) => std::slice::from_ref(single),
    }
}

/// A single value as text. Numbers lose their fraction.
fn as_text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(value) => Some(value.to_string()),
        Value::Number(number) if number.is_f64() => number.as_f64().map(|number| (number as i64).to_string()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

fn is_not_text(value: &Value) -> bool {
    !value.is_string() && !value.is_null()
}

fn go_type(value: &Value) -> &'static str {
    if value.is_array() { "[]interface {}" } else { "map[string]interface {}" }
}

fn date(time_s: i64) -> String {
    x509_parser::time::ASN1Time::from_timestamp(time_s).map_or_else(|_| time_s.to_string(), |time| time.to_string())
}
