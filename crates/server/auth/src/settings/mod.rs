//! The settings of auth methods, and all that can be checked about them without asking a provider.
//!
//! These types have no `Debug`: they contain credentials.

mod fields;

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::client::Authorities;

use self::fields::Fields;
use crate::assertion::AssertionSigner;
use crate::error::Error;
use crate::key::{ALGORITHMS, KEYS_MAX, Key};
use crate::token::Token;

/// How tokens are verified and mapped, for the types `jwt` and `oidc`.
#[derive(Default)]
pub(crate) struct JwtSettings {
    /// The allowed algorithms. If empty: RS256 with discovery, and otherwise all.
    pub(crate) algorithms: Vec<String>,
    /// A token must be meant for one of these.
    pub(crate) audiences: Vec<String>,
    /// Who must have issued it; empty for anybody with a key.
    pub(crate) issuer: String,
    /// From claims to names under `value`.
    pub(crate) values: BTreeMap<String, String>,
    /// From claims to names under `list`.
    pub(crate) lists: BTreeMap<String, String>,
    pub(crate) expiration_leeway_ns: i64,
    pub(crate) not_before_leeway_ns: i64,
    pub(crate) skew_leeway_ns: i64,
}

/// A server of a third party.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub(crate) url: String,
    /// Who signs its certificate.
    pub(crate) authorities: Authorities,
}

/// Where the keys come from.
pub(crate) enum KeySource {
    Given(Vec<Key>),
    /// The URL of a key set.
    Set(Endpoint),
    /// An issuer whose discovery document names the key set.
    Issuer(Endpoint),
}

/// How we appear to an OIDC provider.
pub(crate) struct OidcClient {
    pub(crate) id: String,
    /// Empty if there is a `signer`.
    pub(crate) secret: String,
    pub(crate) signer: Option<AssertionSigner>,
    pub(crate) uses_pkce: bool,
    /// In addition to `openid`.
    pub(crate) scopes: Vec<String>,
    pub(crate) acr_values: Vec<String>,
    pub(crate) redirects: Vec<String>,
    /// Whether claims are logged.
    pub(crate) is_verbose: bool,
}

/// The settings of the type `kubernetes`.
pub(crate) struct KubernetesSettings {
    pub(crate) api: Endpoint,
    /// Our own credential, which may review tokens and read service accounts.
    pub(crate) reviewer: String,
}

/// The settings about keys, as they were written.
struct Sources {
    keys: Vec<String>,
    set_url: String,
    set_authorities: String,
    issuer_url: String,
    issuer_authorities: String,
}

/// Reads the settings of the type `jwt`.
pub(crate) fn jwt(config: &str) -> Result<(JwtSettings, KeySource), Error> {
    let mut fields = Fields::parse(config)?;
    let settings = JwtSettings::read(&mut fields);
    let sources = Sources::read(&mut fields);
    fields.finish()?;
    let source = sources.only_one()?;
    settings.check()?;
    Ok((settings, source))
}

/// Reads the settings of the type `oidc`.
pub(crate) fn oidc(config: &str) -> Result<(JwtSettings, Endpoint, OidcClient), Error> {
    let mut fields = Fields::parse(config)?;
    let settings = JwtSettings::read(&mut fields);
    let sources = Sources::read(&mut fields);
    let client = OidcClient::read(&mut fields, &sources.issuer_url);
    fields.finish()?;
    let client = client?;
    let errors = [
        (sources.issuer_url.is_empty(), "'OIDCDiscoveryURL' must"),
        (client.id.is_empty(), "'OIDCClientID' must"),
        (client.secret.is_empty() && client.signer.is_none(), "'OIDCClientSecret' must"),
        (
            !client.secret.is_empty() && client.signer.is_some(),
            "only one of 'OIDCClientSecret' and 'OIDCClientAssertion' may",
        ),
        (client.redirects.is_empty(), "'AllowedRedirectURIs' must"),
        (!sources.set_url.is_empty(), "'JWKSURL' must not"),
        (!sources.set_authorities.is_empty(), "'JWKSCACert' must not"),
        (!sources.keys.is_empty(), "'JWTValidationPubKeys' must not"),
        (!settings.issuer.is_empty(), "'BoundIssuer' must not"),
        (settings.expiration_leeway_ns != 0, "'ExpirationLeeway' must not"),
        (settings.not_before_leeway_ns != 0, "'NotBeforeLeeway' must not"),
        (settings.skew_leeway_ns != 0, "'ClockSkewLeeway' must not"),
    ];
    if let Some((_, error)) = errors.iter().find(|(is_made, _)| *is_made) {
        return Err(format!("{error} be set for type \"oidc\"").into());
    }
    let issuer = sources.issuer()?;
    settings.check()?;
    Ok((settings, issuer, client))
}

/// Reads the settings of the type `kubernetes`.
pub(crate) fn kubernetes(config: &str) -> Result<KubernetesSettings, Error> {
    let mut fields = Fields::parse(config)?;
    let [host, authorities, reviewer] = ["Host", "CACert", "ServiceAccountJWT"].map(|name| fields.text(name));
    fields.finish()?;
    let required = |name: &str, value: &str| match value {
        "" => Err(Error::Refused(format!("Config.{name} is required"))),
        _ => Ok(()),
    };
    required("Host", &host)?;
    required("CACert", &authorities)?;
    let authorities = Authorities::from_pem(&authorities)
        .ok_or("error parsing kubernetes ca cert: data does not contain any valid RSA or ECDSA certificates")?;
    required("ServiceAccountJWT", &reviewer)?;
    Token::parse(&reviewer).map_err(|problem| format!("Config.ServiceAccountJWT is not a valid JWT: {problem}"))?;
    let scheme = if host.contains("://") { "" } else { "https://" };
    let url = format!("{scheme}{}", host.trim_end_matches('/'));
    url.parse::<hyper::Uri>().map_err(|_| format!("host must be a URL or a host:port pair: {host:?}"))?;
    Ok(KubernetesSettings { api: Endpoint { url, authorities }, reviewer: reviewer.trim().to_owned() })
}

impl JwtSettings {
    fn read(fields: &mut Fields) -> Self {
        Self {
            algorithms: fields.texts("JWTSupportedAlgs"),
            audiences: fields.texts("BoundAudiences"),
            issuer: fields.text("BoundIssuer"),
            values: fields.map("ClaimMappings"),
            lists: fields.map("ListClaimMappings"),
            expiration_leeway_ns: fields.number("ExpirationLeeway"),
            not_before_leeway_ns: fields.number("NotBeforeLeeway"),
            skew_leeway_ns: fields.number("ClockSkewLeeway"),
        }
    }

    fn check(&self) -> Result<(), Error> {
        if let Some(unknown) = self.algorithms.iter().find(|name| !ALGORITHMS.contains(&name.as_str())) {
            return Err(format!("Invalid supported algorithm: {unknown}").into());
        }
        for (setting, mappings) in [("ClaimMappings", &self.values), ("ListClaimMappings", &self.lists)] {
            let mut seen = BTreeSet::new();
            if let Some(name) = mappings.values().find(|name| !seen.insert(*name)) {
                return Err(format!("{setting} contains multiple mappings for key {name:?}").into());
            }
        }
        Ok(())
    }
}

impl OidcClient {
    /// Reads all its fields, even if it fails.
    fn read(fields: &mut Fields, issuer: &str) -> Result<Self, Error> {
        let signer = fields.flatten("OIDCClientAssertion").then(|| {
            fields.flatten("OIDCClientAssertion.PrivateKey");
            let pem = fields.text("OIDCClientAssertion.PrivateKey.PemKey");
            let algorithm = fields.text("OIDCClientAssertion.KeyAlgorithm");
            AssertionSigner::new(&pem, &algorithm, &fields.texts("OIDCClientAssertion.Audience"), issuer)
        });
        Ok(Self {
            id: fields.text("OIDCClientID"),
            secret: fields.text("OIDCClientSecret"),
            scopes: fields.texts("OIDCScopes"),
            acr_values: fields.texts("OIDCACRValues"),
            redirects: fields.texts("AllowedRedirectURIs"),
            is_verbose: fields.flag("VerboseOIDCLogging"),
            uses_pkce: fields.flag("OIDCClientUsePKCE"),
            signer: signer.transpose()?,
        })
    }
}

impl Sources {
    fn read(fields: &mut Fields) -> Self {
        Self {
            keys: fields.texts("JWTValidationPubKeys"),
            set_url: fields.text("JWKSURL"),
            set_authorities: fields.text("JWKSCACert"),
            issuer_url: fields.text("OIDCDiscoveryURL"),
            issuer_authorities: fields.text("OIDCDiscoveryCACert"),
        }
    }

    fn only_one(&self) -> Result<KeySource, Error> {
        let source = match (self.keys.is_empty(), self.set_url.is_empty(), self.issuer_url.is_empty()) {
            (false, true, true) => self.given().map(KeySource::Given),
            (true, false, true) => endpoint(&self.set_url, &self.set_authorities, "JWKSCACert").map(KeySource::Set),
            (true, true, false) => self.issuer().map(KeySource::Issuer),
            _ => {
                let sources = "'JWTValidationPubKeys', 'JWKSURL', or 'OIDCDiscoveryURL'";
                return Err(format!("exactly one of {sources} must be set for type \"jwt\"").into());
            }
        };
        if self.set_url.is_empty() && !self.set_authorities.is_empty() {
            return Err("'JWKSCACert' should not be set unless 'JWKSURL' is set".into());
        }
        if source.is_ok() && self.issuer_url.is_empty() && !self.issuer_authorities.is_empty() {
            return Err("'OIDCDiscoveryCACert' should not be set unless 'OIDCDiscoveryURL' is set".into());
        }
        source
    }

    fn given(&self) -> Result<Vec<Key>, Error> {
        if self.keys.len() > KEYS_MAX {
            return Err(
                format!("'JWTValidationPubKeys' has {} keys, and the limit is {KEYS_MAX}", self.keys.len()).into()
            );
        }
        let unfit = |index, problem| format!("error parsing public key JWTValidationPubKeys[{index}]: {problem}");
        let keys = self.keys.iter().enumerate();
        keys.map(|(index, key)| Key::from_pem(key).map_err(|problem| unfit(index, problem).into())).collect()
    }

    fn issuer(&self) -> Result<Endpoint, Error> {
        endpoint(&self.issuer_url, &self.issuer_authorities, "OIDCDiscoveryCACert")
    }
}

fn endpoint(url: &str, authorities: &str, setting: &str) -> Result<Endpoint, Error> {
    let authorities = match authorities {
        "" => Authorities::of_machine(),
        pem => Authorities::from_pem(pem)
            .ok_or_else(|| format!("error checking {setting}: could not parse CA PEM value successfully"))?,
    };
    Ok(Endpoint { url: url.to_owned(), authorities })
}
