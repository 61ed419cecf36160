//! The configuration of `snapshot agent`: the block `snapshot_agent` of some files, and flags, which override them.

mod azure;
mod destinations;
mod files;
mod google;
mod keys;
mod s3;
mod values;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use quorate_backup::Destination;
use quorate_base::duration::GoDuration;
use quorate_cloud::Secret;

pub use self::keys::{KEYS, Key};
use self::values::Reader;
use crate::entry::Origin;
use crate::findings::{ConfigError, Findings};
use crate::settings::{LogSettings, SyslogFacility, level_by_name};

const HOUR: i64 = 3_600 * GoDuration::SECOND.0;

/// The command line.
#[derive(Debug, Default)]
pub struct Sources {
    /// Files and directories, in order.
    pub paths: Vec<PathBuf>,
    /// The values of flags.
    pub flags: Vec<(&'static Key, Secret)>,
    /// Those of `-login-meta`.
    pub login_meta: Vec<(String, String)>,
}

/// What a snapshot agent does.
#[derive(Debug)]
pub struct Settings {
    /// How to reach an agent.
    pub connection: Connection,
    /// How to get a token, which replaces any other.
    pub login: Option<Login>,
    /// What is logged, and where.
    pub log: LogSettings,
    /// The time between snapshots; zero for a single one.
    pub interval: Duration,
    /// How many snapshots each destination keeps; all if absent.
    pub retain: Option<NonZeroUsize>,
    /// The name of the service that is registered.
    pub service: String,
    /// How long a dead snapshot agent stays registered; zero for ever.
    pub deregister_after: GoDuration,
    /// The key that the leader holds.
    pub lock_key: String,
    /// After this many failures in a row, the leader steps down.
    pub failures_max: usize,
    /// Where a snapshot is verified.
    pub scratch: PathBuf,
    /// Where snapshots go; at least one place.
    pub destinations: Vec<Destination>,
    /// What has no effect.
    pub warnings: Vec<String>,
}

/// What the files say in place of the flags that all commands share.
#[derive(Clone, Debug)]
pub struct Connection {
    pub http_addr: Option<String>,
    pub token: Option<Secret>,
    pub datacenter: Option<String>,
    pub ca_file: Option<String>,
    pub ca_path: Option<String>,
    pub cert_file: Option<String>,
    pub key_file: Option<String>,
    pub tls_server_name: Option<String>,
    pub stale: bool,
}

/// A login with an auth method.
#[derive(Debug)]
pub struct Login {
    /// The method's name.
    pub auth_method: String,
    /// The credentials, unless there is a file.
    pub bearer_token: Secret,
    /// A file with the credentials, which is read for each login.
    pub bearer_token_file: Option<String>,
    /// Goes into the token's description.
    pub meta: BTreeMap<String, String>,
}

/// Reads the files, and works out what they mean together with the flags.
pub fn read(sources: Sources) -> Result<Settings, ConfigError> {
    let mut findings = Findings::default();
    let mut given = files::read(&sources.paths, &mut findings);
    for (key, text) in sources.flags {
        given.values.set(key.path, text.expose(), Origin::Flag(key.flag));
    }
    given.login_meta.extend(sources.login_meta);
    let destinations = destinations::all(&given, &mut findings);
    let mut reader = Reader { values: &given.values, findings: &mut findings };
    reader.warn("license_path", "it has no effect: Quorate needs no licence");
    let settings = Settings {
        connection: connection(&mut reader),
        login: login(&mut reader, given.login_meta),
        log: log(&mut reader),
        interval: reader.duration("snapshot.interval").unwrap_or(GoDuration(HOUR)).to_std(),
        retain: NonZeroUsize::new(reader.count("snapshot.retain").unwrap_or(30)),
        service: reader.text("snapshot.service").unwrap_or_else(|| crate::definitions::SNAPSHOT_SERVICE.to_owned()),
        deregister_after: reader.duration("snapshot.deregister_after").unwrap_or(GoDuration(72 * HOUR)),
        lock_key: reader.key("snapshot.lock_key").unwrap_or_else(|| "consul-snapshot/lock".to_owned()),
        failures_max: reader.count("snapshot.max_failures").unwrap_or(3).max(1),
        scratch: match (reader.text("snapshot.local_scratch_path"), &destinations[..]) {
            (Some(path), _) => path.into(),
            (None, [Destination::Directory(path)]) => path.clone(),
            (None, _) => std::env::temp_dir(),
        },
        destinations,
        warnings: Vec::new(),
    };
    Ok(Settings { warnings: findings.into_warnings()?, ..settings })
}

fn connection(reader: &mut Reader<'_>) -> Connection {
    Connection {
        http_addr: reader.text("http_addr"),
        token: reader.text("token").map(Secret::from),
        datacenter: reader.text("datacenter"),
        ca_file: reader.text("ca_file"),
        ca_path: reader.text("ca_path"),
        cert_file: reader.text("cert_file"),
        key_file: reader.text("key_file"),
        tls_server_name: reader.text("tls_server_name"),
        stale: reader.switch("snapshot.stale"),
    }
}

fn login(reader: &mut Reader<'_>, meta: BTreeMap<String, String>) -> Option<Login> {
    let Some(auth_method) = reader.text("login.auth_method") else {
        reader.refuse_block("login.", "it needs an auth method");
        return None;
    };
    let bearer_token = reader.text("login.bearer_token");
    let bearer_token_file = reader.text("login.bearer_token_file");
    if bearer_token.is_none() && bearer_token_file.is_none() {
        reader.refuse("login.auth_method", "it needs a bearer token, or a file with one");
    }
    Some(Login { auth_method, bearer_token: bearer_token.unwrap_or_default().into(), bearer_token_file, meta })
}

fn log(reader: &mut Reader<'_>) -> LogSettings {
    let level = reader.parse("log.level", "TRACE, DEBUG, INFO, WARN or ERROR", level_by_name);
    let facility = reader.parse("log.syslog_facility", "a facility such as LOCAL0", SyslogFacility::by_name);
    LogSettings {
        level: level.unwrap_or(tracing::Level::INFO),
        is_json: reader.switch("log.json"),
        file: None,
        audit: Vec::new(),
        syslog: facility.or(SyslogFacility::by_name("LOCAL0")).filter(|_| reader.switch("log.enable_syslog")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_flags(flags: &[(&str, &str)]) -> Result<Settings, ConfigError> {
        let key = |name: &str| KEYS.iter().find(|key| key.flag == name).unwrap();
        let flags = flags.iter().map(|(name, value)| (key(name), Secret::from((*value).to_owned()))).collect();
        read(Sources { flags, ..Sources::default() })
    }

    #[test]
    fn a_setting_without_its_bucket_or_method_is_refused() {
        for (flags, error) in [
            (&[("local-path", "/a"), ("aws-s3-enable-kms", "true")][..], "-aws-s3-enable-kms: it needs a bucket"),
            (&[("login-bearer-token", "a")], "-login-bearer-token: it needs an auth method"),
            (&[("local-path", "/a"), ("gcs-bucket", "a")], "-local-path: nothing is saved there beside a bucket"),
        ] {
            let refusal = read_flags(flags).unwrap_err().to_string();
            assert!(refusal.starts_with(error), "{refusal}");
        }
        // As in Consul's sample file.
        assert!(
            read_flags(&[("local-path", "."), ("aws-s3-key-prefix", "consul-snapshot"), ("gcs-bucket", "a")]).is_ok()
        );
    }
}
