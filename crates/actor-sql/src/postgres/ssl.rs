//! The `ssl` keywords of libpq. Their files are read for each connection, so they can be replaced while the program runs.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_tls::{OwnCertificate, files};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, SupportedProtocolVersion};

use super::conninfo::Conninfo;
use super::{defaults, own_certificate};
use crate::driver::SqlError;
use crate::revocation::Revocations;
use crate::settings::Settings;
use crate::tls::{Issuers, Verifier};

/// The values of `sslmode`, from the weakest to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

pub(super) struct Ssl {
    pub(super) mode: Mode,
    /// Whether TLS starts without asking the server.
    pub(super) is_direct: bool,
    /// Whether the program itself has required TLS, which a Unix socket doesn't have.
    pub(super) is_forced: bool,
    /// Whether the server must ask for our certificate, and get one.
    pub(super) must_present: bool,
    has_sni: bool,
    versions: Vec<&'static SupportedProtocolVersion>,
    /// If this is set, `root_file` is not used.
    issuers: Option<Issuers>,
    root_file: Option<PathBuf>,
    revocation_file: Option<PathBuf>,
    revocation_directory: Option<PathBuf>,
    /// If this is set, `own_files` are not used.
    own: Option<OwnCertificate>,
    /// The certificate and its key.
    own_files: Option<(PathBuf, PathBuf)>,
    key_password: Option<String>,
}

impl Ssl {
    pub(super) fn new(conninfo: &Conninfo, settings: &Settings) -> Result<Self, SqlError> {
        let mode = mode(conninfo, settings)?;
        let is_direct = conninfo.choice("sslnegotiation", &["postgres", "direct"])? == Some("direct");
        if is_direct && mode < Mode::Require {
            return Err(conninfo.refuse("sslnegotiation", "can only be direct with sslmode=require or stronger"));
        }
        if settings.identity.is_some() && conninfo.explicit("sslcert").is_some() {
            return Err(conninfo.refuse("sslcert", "conflicts with `client_certificate`"));
        }
        let file = |keyword, name| defaults::file(conninfo, keyword, &format!(".postgresql/{name}"));
        let certificate_mode = conninfo.choice("sslcertmode", &["allow", "disable", "require"])?;
        let sends_own = certificate_mode != Some("disable");
        let system_roots = || Issuers::Roots(Arc::new(files::machine_roots().0));
        let issuers =
            settings.issuers()?.or_else(|| (conninfo.get("sslrootcert") == Some("system")).then(system_roots));
        let revocation_directory = conninfo.get("sslcrldir").map(PathBuf::from);
        // The list in the user's home belongs to a file of roots.
        let has_revocation_file =
            conninfo.get("sslcrl").is_some() || (issuers.is_none() && revocation_directory.is_none());
        Ok(Self {
            mode,
            is_direct,
            is_forced: settings.ca.is_some(),
            must_present: certificate_mode == Some("require"),
            has_sni: conninfo.get("sslsni").is_none_or(|value| value.starts_with('1')),
            versions: versions(conninfo)?,
            issuers,
            root_file: file("sslrootcert", "root.crt"),
            revocation_file: file("sslcrl", "root.crl").filter(|_| has_revocation_file),
            revocation_directory,
            key_password: conninfo.get("sslpassword").map(str::to_owned),
            own: settings.own_certificate()?.filter(|_| sends_own),
            own_files: file("sslcert", "postgresql.crt").zip(file("sslkey", "postgresql.key")).filter(|_| sends_own),
        })
    }

    /// `host` is empty if only `hostaddr` was given.
    pub(super) fn config(&self, host: &str) -> Result<ClientConfig, SqlError> {
        let host = (self.mode == Mode::VerifyFull).then(|| host.to_owned());
        if host.as_deref() == Some("") {
            return Err(SqlError::permanent("sslmode=verify-full needs a host beside hostaddr"));
        }
        let mut verifier = Verifier::new(self.issuers()?, host);
        if matches!(verifier.issuers, Issuers::Roots(_)) {
            verifier.revocations = self.revocations()?;
        }
        let mut config = verifier.into_config(&self.versions, self.own_certificate()?.as_ref())?;
        config.enable_sni = self.has_sni;
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        Ok(config)
    }

    /// If the file of roots exists, it is used in every mode.
    fn issuers(&self) -> Result<Issuers, SqlError> {
        match (&self.issuers, self.root_file.as_deref()) {
            (Some(issuers), _) => Ok(issuers.clone()),
            (None, Some(path)) if path.exists() => {
                Ok(Issuers::Roots(Arc::new(files::roots(Some(path), None).map_err(SqlError::permanent)?)))
            }
            (None, _) if self.mode < Mode::VerifyCa => Ok(Issuers::Anybody),
            (None, path) => Err(SqlError::permanent(format_args!(
                "the file of root certificates {} does not exist; set sslrootcert to a file or to `system`",
                path.unwrap_or(Path::new("~/.postgresql/root.crt")).display()
            ))),
        }
    }

    /// As in libpq, the file counts only if it exists.
    fn revocations(&self) -> Result<Option<Revocations>, SqlError> {
        match (self.revocation_file.as_deref().filter(|path| path.exists()), self.revocation_directory.as_deref()) {
            (None, None) => Ok(None),
            (file, directory) => Revocations::read(file, directory).map(Some).map_err(SqlError::permanent),
        }
    }

    fn own_certificate(&self) -> Result<Option<OwnCertificate>, SqlError> {
        let files = self.own_files.as_ref().filter(|(certificate, _)| self.own.is_none() && certificate.exists());
        let Some((certificate, key)) = files else { return Ok(self.own.clone()) };
        own_certificate::read(certificate, key, self.key_password.as_deref()).map(Some).map_err(SqlError::permanent)
    }
}

fn mode(conninfo: &Conninfo, settings: &Settings) -> Result<Mode, SqlError> {
    const NAMES: [&str; 6] = ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"];
    const MODES: [Mode; 6] =
        [Mode::Disable, Mode::Allow, Mode::Prefer, Mode::Require, Mode::VerifyCa, Mode::VerifyFull];
    let name = conninfo.choice("sslmode", &NAMES)?;
    let mode = NAMES.into_iter().zip(MODES).find(|(known, _)| name == Some(known)).map(|(_, mode)| mode);
    if settings.ca.is_some() {
        if conninfo.explicit("sslrootcert").is_some() {
            return Err(conninfo.refuse("sslrootcert", "conflicts with `tls`"));
        }
        // The program's own setting goes before the environment.
        return match mode.filter(|_| conninfo.explicit("sslmode").is_some()) {
            Some(Mode::Disable) => Err(SqlError::permanent("`tls` conflicts with sslmode=disable")),
            Some(Mode::VerifyCa) => Ok(Mode::VerifyCa),
            _ => Ok(Mode::VerifyFull),
        };
    }
    match (conninfo.get("sslrootcert"), mode) {
        (Some("system"), None | Some(Mode::VerifyFull)) => Ok(Mode::VerifyFull),
        (Some("system"), _) => Err(conninfo.refuse("sslmode", "must be verify-full with sslrootcert=system")),
        _ => Ok(mode.unwrap_or(Mode::Prefer)),
    }
}

fn versions(conninfo: &Conninfo) -> Result<Vec<&'static SupportedProtocolVersion>, SqlError> {
    let min = conninfo.choice("ssl_min_protocol_version", &["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"])?;
    match (min, conninfo.choice("ssl_max_protocol_version", &["TLSv1.2", "TLSv1.3"])?) {
        (Some("TLSv1.3"), Some("TLSv1.2")) => Err(conninfo.refuse("ssl_max_protocol_version", "is below the minimum")),
        (Some("TLSv1.3"), _) => Ok(vec![&TLS13]),
        (_, Some("TLSv1.2")) => Ok(vec![&TLS12]),
        _ => Ok(vec![&TLS13, &TLS12]),
    }
}
