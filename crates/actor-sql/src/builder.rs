//! The settings of a [`SqlJournal`], and their checks.

use std::fmt;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::confirmed::Confirmed;
use super::driver::{Driver, SqlError};
use super::durability::Durability;
use super::pool::Pool;
use super::settings::{Limits, Settings};
use super::{SqlJournal, schema};

/// PostgreSQL cuts names at 63 bytes, and those of tables and their keys need the rest.
const PREFIX_BYTES_MAX: usize = 40;

/// The settings of a [`SqlJournal`]. [`SqlJournal::builder`] makes it.
#[derive(Clone)]
#[must_use]
pub struct SqlJournalBuilder {
    settings: Settings,
    table_prefix: String,
    durability: Durability,
}

/// Why a [`SqlJournal`] can't be used: a wrong setting, or a database that refuses or doesn't answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("can't set up the SQL journal: {0}")]
pub struct SqlSetupError(String);

impl SqlJournal {
    /// Starts with a URL: `postgres://USER:PASSWORD@HOST:PORT/DATABASE`, or the same with `mysql://`.
    ///
    /// Percent-encode special characters in the password.
    ///
    /// # PostgreSQL
    ///
    /// The string means what it means to `psql`, as a URL or as `host=... dbname=...`. That includes each `sslmode`,
    /// client certificates, revocation lists, `require_auth`, Unix sockets, the `PG*` variables, `~/.pgpass`,
    /// `~/.postgresql/` and service files. Among several hosts the primary is used, and the last one that worked is tried
    /// first. Without a `connect_timeout`, each address gets half of the [timeout](SqlJournalBuilder::timeout).
    ///
    /// The default, `sslmode=prefer`, goes on in plain text if TLS fails. It then logs a warning.
    ///
    /// These are refused by name: `gssencmode=require`, OAuth, SCRAM keys, `sslkeylogfile`, `replication`, TLS before 1.2,
    /// protocol 3.2 as the minimum, and a `target_session_attrs` that asks for a standby. `sslpassword` decrypts keys in
    /// PKCS #8, which OpenSSL 3 writes; a key with a `DEK-Info` header is refused. Delta and partitioned revocation lists
    /// can revoke a certificate, but can't vouch for one.
    ///
    /// # MySQL and MariaDB
    ///
    /// An account can use `mysql_native_password`, `caching_sha2_password`, `sha256_password` or `ed25519`.
    ///
    /// | parameter | meaning |
    /// |---|---|
    /// | `socket=PATH` | connect to a Unix socket |
    /// | `require_ssl=true` | TLS with the public CAs; for your own, use [`tls`](SqlJournalBuilder::tls) |
    /// | `verify_ca=false`, `verify_identity=false` | with `require_ssl`: accept any certificate, or any name in it |
    /// | `enable_cleartext_plugin=true` | send the plain password if the server asks for it |
    /// | `compression=on`, `fast`, `best` or a digit | compress the traffic |
    /// | `tcp_keepalive=MILLISECONDS`, `tcp_nodelay=false` | options of the socket |
    /// | `stmt_cache_size=64` | how many statements a connection keeps prepared |
    /// | `max_allowed_packet=BYTES` | the largest packet that is sent or read; 16 MiB by default |
    /// | `wait_timeout=SECONDS` | after how long the server closes an idle connection |
    /// | `client_found_rows=true` | set that flag of the protocol |
    ///
    /// `prefer_socket=true` and `secure_auth=false` only permit what the journal never does: to move to the socket that the
    /// server names, and to use the passwords of MySQL 4.0. Each logs a warning.
    pub fn builder(url: impl Into<String>) -> SqlJournalBuilder {
        SqlJournalBuilder::new(url.into())
    }
}

impl SqlJournalBuilder {
    fn new(url: String) -> Self {
        let limits = Limits { connections: 8, call: Duration::from_secs(10) };
        let settings = Settings { url, ca: None, identity: None, limits, is_read_only: false };
        Self { settings, table_prefix: "quorate".into(), durability: Durability::default() }
    }

    /// Requires TLS. The server's certificate must come from one of these CAs, in PEM format, and be for the host in
    /// the URL. Only `sslmode=verify-ca` in the URL turns off the check of the host.
    ///
    /// Without this, the [URL](SqlJournal::builder) decides. The process's default provider of rustls is never used.
    pub fn tls(mut self, ca: impl Into<Vec<u8>>) -> Self {
        self.settings.ca = Some(ca.into());
        self
    }

    /// Presents this chain of certificates to the server. It and its key are in PEM format. Needs [`tls`](Self::tls).
    pub fn client_certificate(mut self, chain: impl Into<Vec<u8>>, key: impl Into<Vec<u8>>) -> Self {
        self.settings.identity = Some((chain.into(), key.into()));
        self
    }

    /// Replaces `quorate` in the names of the tables, so that several journals can share a database. It has up to 40
    /// lower-case letters, digits and underscores, and starts with a letter.
    pub fn table_prefix(self, prefix: impl Into<String>) -> Self {
        Self { table_prefix: prefix.into(), ..self }
    }

    /// How many connections it may have: 1 to 1,000, and 8 by default. Each call takes one, and further calls wait.
    /// The sum over all members must stay below the server's `max_connections`.
    pub fn connections_max(mut self, connections: usize) -> Self {
        self.settings.limits.connections = connections;
        self
    }

    /// For how long a call starts new attempts: 2 s to an hour, and 10 s by default.
    ///
    /// Each statement gets half of it, so a large snapshot may take longer as a whole. A member that freezes in the
    /// middle of a write also blocks that stream for half of it.
    pub fn timeout(mut self, call: Duration) -> Self {
        self.settings.limits.call = call;
        self
    }

    /// What an acknowledged write must survive. The default is [`Durability::PowerLoss`].
    pub fn durability(self, durability: Durability) -> Self {
        Self { durability, ..self }
    }

    /// Makes a journal for [`check_stored`](quorate_actor::persistence::Persistent::check_stored) that never writes or locks a row.
    /// It only needs `SELECT` on the tables, which must exist, and it can use a replica.
    ///
    /// Opening a stream and writing to it fail. Reads show what the server has, even if a failover could still lose that.
    pub fn read_only(mut self) -> Self {
        self.settings.is_read_only = true;
        self
    }

    /// Connects, creates the tables of a new journal, and tries a write that it rolls back. It tries once, so that a
    /// wrong setting of ours or of the server shows immediately.
    pub async fn connect(self) -> Result<SqlJournal, SqlSetupError> {
        self.check().map_err(SqlSetupError)?;
        let failed = |error: SqlError| SqlSetupError(error.message);
        let pool = Pool::new(self.driver().map_err(failed)?, self.settings.limits, self.durability);
        let is_read_only = self.settings.is_read_only;
        if is_read_only {
            schema::check_readable(&pool, &self.table_prefix).await.map_err(failed)?;
        } else {
            schema::set_up(&pool, &self.table_prefix).await.map_err(failed)?;
        }
        Ok(SqlJournal { pool, table_prefix: self.table_prefix, confirmed: Confirmed::new(), is_read_only })
    }

    fn check(&self) -> Result<(), String> {
        let prefix = &self.table_prefix;
        let Limits { connections, call } = self.settings.limits;
        let is_name = prefix.starts_with(|first: char| first.is_ascii_lowercase())
            && prefix.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
        if !is_name || prefix.len() > PREFIX_BYTES_MAX {
            return Err(format!(
                "table_prefix is {prefix:?}, but must start with a letter and have up to {PREFIX_BYTES_MAX} lower-case \
                 letters, digits and underscores"
            ));
        }
        if !(1..=1_000).contains(&connections) {
            return Err(format!("connections_max is {connections}, but must be between 1 and 1000"));
        }
        // MySQL takes the time for a statement in whole seconds.
        if !(Duration::from_secs(2)..=Duration::from_secs(3_600)).contains(&call) {
            return Err(format!("timeout is {call:?}, but must be between 2s and 3600s"));
        }
        if self.settings.ca.as_ref().is_some_and(|ca| CertificateDer::from_pem_slice(ca).is_err()) {
            return Err("`tls` found no certificate in PEM format; pass the contents of the file".into());
        }
        if self.settings.identity.is_some() && self.settings.ca.is_none() {
            return Err("`client_certificate` needs `tls`".into());
        }
        Ok(())
    }

    fn driver(&self) -> Result<Box<dyn Driver>, SqlError> {
        let url = &self.settings.url;
        // A string of `keyword=value` has no scheme.
        match url.find([':', '=']).map(|end| url.split_at(end)) {
            #[cfg(feature = "postgres")]
            Some((start, rest)) if matches!(start, "postgres" | "postgresql") || rest.starts_with('=') => {
                Ok(Box::new(super::postgres::Postgres::new(&self.settings)?))
            }
            #[cfg(feature = "mysql")]
            Some(("mysql", rest)) if rest.starts_with("://") => Ok(Box::new(super::mysql::MySql::new(&self.settings)?)),
            _ => Err(SqlError::permanent(
                "the URL must start with postgres:// (needs the feature `postgres`) or mysql:// (needs `mysql`)",
            )),
        }
    }
}

/// Leaves out the URL and the key, which are secret.
impl fmt::Debug for SqlJournalBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("SqlJournalBuilder");
        fields.field("table_prefix", &self.table_prefix).field("limits", &self.settings.limits).finish_non_exhaustive()
    }
}
