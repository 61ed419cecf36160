//! The settings of the CA: the JSON object that the API calls `Config`.
//!
//! As in Consul, names may be in any case, numbers may be strings, and unknown settings are kept.

use quorate_base::duration::GoDuration;
use quorate_state::{Secret, ServiceCaConfig};
use serde_json::{Map, Value};

use crate::certificate::Certificate;
use crate::error::Error;
use crate::key::{Key, KeyKind};

/// The only provider.
const BUILT_IN: &str = "consul";

/// Room for a large key and a chain of twenty certificates.
const BYTES_MAX: usize = 64 << 10;

const HOUR_MS: u64 = 3_600_000;
const YEAR_MS: u64 = 365 * 24 * HOUR_MS;
/// The shortest TTL with `SkipValidate`. Certificates count whole seconds.
const TTL_MS_MIN: u64 = 5_000;

const LEAF_TTL: (&str, &str) = ("LeafCertTTL", "72h");
const INTERMEDIATE_TTL: (&str, &str) = ("IntermediateCertTTL", "8760h");
const ROOT_TTL: (&str, &str) = ("RootCertTTL", "87600h");

/// Each setting's name in the API, and in an agent's configuration.
const NAMES: [(&str, &str); 11] = [
    ("CSRMaxConcurrent", "csr_max_concurrent"),
    ("CSRMaxPerSecond", "csr_max_per_second"),
    ("IntermediateCertTTL", "intermediate_cert_ttl"),
    ("LeafCertTTL", "leaf_cert_ttl"),
    ("PrivateKey", "private_key"),
    ("PrivateKeyBits", "private_key_bits"),
    ("PrivateKeyType", "private_key_type"),
    ("RootCert", "root_cert"),
    ("RootCertTTL", "root_cert_ttl"),
    ("SkipValidate", "skip_validate"),
    ("cluster_id", "cluster_id"),
];

/// Valid settings, with their defaults.
#[derive(Clone, Debug)]
pub struct Settings {
    /// How long a service's certificate is valid.
    pub leaf_ttl_ms: u64,
    /// How many leaves the leader signs per second; 0 for no limit.
    pub signs_per_second_max: f64,
    /// How many it signs at once, if the rate has no limit; 0 for no limit.
    pub concurrent_signs_max: usize,
    /// What kind of key is made for a root or an intermediate.
    pub key_kind: KeyKind,
    pub(crate) intermediate_ttl_ms: u64,
    pub(crate) root_ttl_ms: u64,
    pub(crate) own_key: Option<Secret>,
    /// Secret, because people paste bundles that contain the key.
    pub(crate) own_root: Option<Secret>,
    /// Counts only when the first root is made.
    pub(crate) cluster_id: Option<String>,
}

impl Settings {
    /// Reads and checks a configuration, except for the key and the certificate in it.
    pub fn of(config: &ServiceCaConfig) -> Result<Self, Error> {
        if config.provider != BUILT_IN {
            return Err(Error::Provider(config.provider.chars().take(64).collect()));
        }
        Given::read(&config.settings.exposed).and_then(|given| given.settings())
    }

    /// Checks that the operator's key and certificate, if there are any, can be read and belong together.
    pub fn check_own_root(&self) -> Result<(), Error> {
        let Some(key) = self.own_key.as_ref().map(Key::read).transpose()? else { return Ok(()) };
        self.own_root.as_ref().map_or(Ok(()), |root| key.check_against(&Certificate::read(&root.exposed)?))
    }

    /// Like [`Self::of`], for a configuration that is about to be stored.
    pub fn of_new(config: &ServiceCaConfig) -> Result<Self, Error> {
        // A client that reads the settings with `serde_json` would take this key for a directive.
        if quorate_json::value(&config.settings.exposed).is_ok_and(|given| quorate_json::has_reserved_key(&given)) {
            return Err(Error::Settings(format!("the key {:?} is reserved", quorate_json::RESERVED_KEY)));
        }
        Self::of(config)
    }

    /// Whether both ask for the same root.
    pub(crate) fn has_root_of(&self, other: &Self) -> bool {
        (&self.own_key, &self.own_root, self.key_kind) == (&other.own_key, &other.own_root, other.key_kind)
    }

    fn check_ttls(&self) -> Result<(), Error> {
        let [leaf, intermediate, root] = [self.leaf_ttl_ms, self.intermediate_ttl_ms, self.root_ttl_ms];
        if !(HOUR_MS..=YEAR_MS).contains(&leaf) {
            Err(Error::Settings("LeafCertTTL must be between 1h and 8760h".to_owned()))
        } else if intermediate < 3 * leaf {
            Err(Error::Settings(format!(
                "IntermediateCertTTL must be at least 3 * LeafCertTTL ({})",
                GoDuration::from_ms(3 * leaf)
            )))
        } else if root < intermediate {
            Err(Error::Settings(format!(
                "RootCertTTL must be at least IntermediateCertTTL ({})",
                GoDuration::from_ms(intermediate)
            )))
        } else {
            Ok(())
        }
    }
}

/// The configuration that an agent's `ca_provider` and `ca_config` stand for.
pub fn initial_config(provider: Option<&str>, given: Map<String, Value>) -> ServiceCaConfig {
    let mut settings = normalized(given);
    for (name, default) in [LEAF_TTL, INTERMEDIATE_TTL, ROOT_TTL] {
        settings.entry(name).or_insert_with(|| default.into());
    }
    let settings = Secret { exposed: Value::Object(settings).to_string() };
    ServiceCaConfig { provider: provider.unwrap_or(BUILT_IN).to_owned(), settings, ..ServiceCaConfig::default() }
}

/// Settings under the names that the API has for them.
pub fn normalized(given: Map<String, Value>) -> Map<String, Value> {
    given.into_iter().map(|(name, value)| (api_name(&name).map_or(name, str::to_owned), value)).collect()
}

/// The names of all settings, as files spell them.
pub fn setting_names() -> impl Iterator<Item = &'static str> {
    NAMES.into_iter().map(|(_, in_file)| in_file)
}

/// The names of the settings that have no effect.
pub fn unknown_settings(config: &ServiceCaConfig) -> Vec<String> {
    let given = Given::read(&config.settings.exposed).map(|given| given.0).unwrap_or_default();
    given.into_iter().map(|(name, _)| name).filter(|name| api_name(name).is_none()).collect()
}

/// The names of the settings in a configuration file that differ from those of the stored CA.
pub fn ignored_settings(initial: &ServiceCaConfig, stored: &ServiceCaConfig) -> Vec<String> {
    let read = |config: &ServiceCaConfig| Given::read(&config.settings.exposed).map(|it| normalized(it.0));
    let [initial, stored, defaults] =
        [initial, stored, &initial_config(None, Map::new())].map(|config| read(config).unwrap_or_default());
    let differs = |name: &str, value| stored.get(name) != Some(value) && defaults.get(name) != Some(value);
    initial.iter().filter(|(name, value)| differs(name, *value)).map(|(name, _)| name.clone()).collect()
}

fn api_name(name: &str) -> Option<&'static str> {
    NAMES.iter().find(|(api, file)| name.eq_ignore_ascii_case(api) || name.eq_ignore_ascii_case(file)).map(|it| it.0)
}

/// Settings as they were written. No error repeats a value, which might be a misplaced key.
struct Given(Map<String, Value>);

impl Given {
    fn read(json: &str) -> Result<Self, Error> {
        if json.len() > BYTES_MAX {
            return Err(Error::Settings(format!("Config has {} bytes, and the limit is {BYTES_MAX}", json.len())));
        }
        match quorate_json::value(json) {
            Ok(Value::Object(given)) => Ok(Self(given)),
            Ok(Value::Null) => Ok(Self(Map::new())),
            _ => Err(Error::Settings("Config must be an object".to_owned())),
        }
    }

    fn settings(&self) -> Result<Settings, Error> {
        let settings = Settings {
            leaf_ttl_ms: self.ttl_ms(LEAF_TTL)?,
            intermediate_ttl_ms: self.ttl_ms(INTERMEDIATE_TTL)?,
            root_ttl_ms: self.ttl_ms(ROOT_TTL)?,
            signs_per_second_max: self.number("CSRMaxPerSecond", 50.0)?.max(0.0),
            concurrent_signs_max: self.number("CSRMaxConcurrent", 0.0)? as usize,
            key_kind: self.key_kind()?,
            own_key: self.text("PrivateKey")?.map(Secret::from),
            own_root: self.text("RootCert")?.map(Secret::from),
            cluster_id: self.text("cluster_id")?.map(str::to_owned),
        };
        if settings.own_root.is_some() && settings.own_key.is_none() {
            return Err(Error::Settings("must provide a private key when providing a root cert".to_owned()));
        }
        if settings.cluster_id.as_ref().is_some_and(|id| id.parse::<uuid::fmt::Hyphenated>().is_err()) {
            return Err(Error::Settings("cluster_id must be a UUID".to_owned()));
        }
        if !self.get("SkipValidate").is_some_and(|skips| *skips == true || *skips == "true") {
            settings.check_ttls()?;
        }
        Ok(settings)
    }

    fn key_kind(&self) -> Result<KeyKind, Error> {
        match (self.text("PrivateKeyType")?.unwrap_or("ec"), self.number("PrivateKeyBits", 256.0)? as u32) {
            ("ec", 256) => Ok(KeyKind::P256),
            ("ec", 384) => Ok(KeyKind::P384),
            ("ec", 521) => Ok(KeyKind::P521),
            ("ec", _) => Err(Error::Settings("EC key length must be one of (256, 384, 521) bits".to_owned())),
            ("rsa", bits @ (2_048 | 4_096)) => Ok(KeyKind::Rsa(bits)),
            ("rsa", _) => Err(Error::Settings("RSA key length must be 2048 or 4096 bits".to_owned())),
            _ => Err(Error::Settings("private key type must be either 'ec' or 'rsa'".to_owned())),
        }
    }

    fn get(&self, name: &str) -> Option<&Value> {
        let in_any_case = || self.0.iter().find(|(given, _)| given.eq_ignore_ascii_case(name)).map(|it| it.1);
        self.0.get(name).or_else(in_any_case).filter(|value| !value.is_null() && **value != "")
    }

    fn text(&self, name: &str) -> Result<Option<&str>, Error> {
        self.get(name)
            .map(|value| value.as_str().ok_or_else(|| Error::Settings(format!("{name} must be a string"))))
            .transpose()
    }

    fn number(&self, name: &str, default: f64) -> Result<f64, Error> {
        let Some(value) = self.get(name) else { return Ok(default) };
        let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
        number.filter(|number| number.is_finite()).ok_or_else(|| Error::Settings(format!("{name} must be a number")))
    }

    /// Go's clients send nanoseconds.
    fn ttl_ms(&self, (name, default): (&str, &str)) -> Result<u64, Error> {
        let ttl = match self.get(name) {
            None => GoDuration::parse(default).ok(),
            Some(Value::String(text)) => GoDuration::parse(text).ok(),
            Some(other) => other.as_f64().map(|nanoseconds| GoDuration(nanoseconds as i64)),
        };
        match ttl.map(GoDuration::as_ms) {
            Some(ms @ TTL_MS_MIN..) => Ok(ms),
            Some(_) => Err(Error::Settings(format!("{name} is too short; use a duration such as {default:?}"))),
            None => Err(Error::Settings(format!("{name} must be a duration, such as {default:?}"))),
        }
    }
}
