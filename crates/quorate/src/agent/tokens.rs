//! The agent's own tokens: those from the configuration, and those that were set through the API.
//!
//! The second kind is saved in `acl-tokens.json`, in Consul's layout, unless `acl.enable_token_persistence` is false. The
//! later change wins: a saved token is used until the configuration gets a different one for its purpose. To notice that
//! after a restart too, the file has the digest of the configured token beside each secret. Consul and earlier releases
//! skip those entries.
//!
//! A secret without a digest is theirs. They used it only if the setting was true, and so do we: it may be long forgotten.
//! In a directory that was Consul's, ours is in `adopted`.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use quorate_base::{Disk, Host, text_file};
use quorate_node::{AgentToken, AgentTokens};
use quorate_protocol::Caller;
use quorate_state::Secret;
use tokio::sync::{Mutex, watch};

use super::data_directory::adopted_directory;
use quorate_config::settings::AclSettings;

const FILE: &str = "acl-tokens.json";
/// Follows the word for a purpose, in the key of the configured token's digest.
const DIGEST_SUFFIX: &str = ".configured_sha256";
/// Far more than six tokens take.
const FILE_BYTES_MAX: usize = 64 << 10;
/// The longest token that can be set. Secrets have 36 bytes.
const TOKEN_BYTES_MAX: usize = 1 << 10;

/// The word for the recovery token up to Consul 1.10.
pub(super) const OLD_RECOVERY: &str = "agent_master";

/// Secrets, by the word for each purpose.
pub(super) type StoredTokens = BTreeMap<String, String>;

/// See the module's description.
pub(super) struct Tokens {
    host: Host,
    /// The tokens that the node uses.
    pub(super) in_use: Arc<AgentTokens>,
    /// The file's directory, if tokens are saved.
    directory: Option<PathBuf>,
    /// What the file holds. Locked while it is written.
    saved: Mutex<Saved>,
    /// Those of the configuration, as of the last reload.
    configured: watch::Sender<Configured>,
}

type Configured = BTreeMap<AgentToken, Secret>;

fn secret_in(configured: &Configured, purpose: AgentToken) -> &str {
    configured.get(&purpose).map_or("", |secret| &secret.exposed)
}

/// The entries of the file.
#[derive(Clone, Default, PartialEq, Eq)]
struct Saved(BTreeMap<String, String>);

impl Saved {
    fn digest_key(purpose: AgentToken) -> String {
        format!("{}{DIGEST_SUFFIX}", purpose.word())
    }

    fn digest(secret: &str) -> String {
        quorate_base::hex(ring::digest::digest(&ring::digest::SHA256, secret.as_bytes()).as_ref())
    }

    /// The secret that takes the place of the configured one.
    fn secret(&self, purpose: AgentToken) -> Option<&str> {
        self.0.get(purpose.word()).filter(|_| self.0.contains_key(&Self::digest_key(purpose))).map(String::as_str)
    }

    /// Saves a secret; an empty one removes it.
    fn set(&mut self, purpose: AgentToken, secret: &str, configured: &Configured) {
        if secret.is_empty() {
            self.0.remove(purpose.word());
            self.0.remove(&Self::digest_key(purpose));
        } else {
            self.0.insert(purpose.word().to_owned(), secret.to_owned());
            self.0.insert(Self::digest_key(purpose), Self::digest(secret_in(configured, purpose)));
        }
    }

    /// What is left with these settings. Removing a token from the configuration leaves the saved one.
    fn under(&self, settings: &AclSettings) -> Self {
        let mut next = self.clone();
        for purpose in AgentToken::ALL {
            let Some(secret) = self.0.get(purpose.word()) else { continue };
            let configured = secret_in(&settings.tokens, purpose);
            match self.0.get(&Self::digest_key(purpose)) {
                None if !settings.keeps_tokens => {}
                Some(before) if !configured.is_empty() && *before != Self::digest(configured) => {
                    tracing::info!(token = purpose.word(), "the newly configured token replaces the saved one");
                    next.set(purpose, "", &settings.tokens);
                }
                _ => next.set(purpose, secret, &settings.tokens),
            }
        }
        next
    }
}

impl Tokens {
    /// Reads the tokens of an agent that starts.
    pub(super) fn load(settings: &AclSettings, host: &Host, directory: &Path) -> anyhow::Result<Arc<Self>> {
        let adopted = adopted_directory(directory);
        let directory =
            if host.disk.list(&adopted).is_ok_and(|names| !names.is_empty()) { &adopted } else { directory };
        let found = if settings.saves_tokens { Saved(read_entries(host, directory)?) } else { Saved::default() };
        let saved = found.under(settings);
        if saved != found {
            write(&*host.disk, directory, &saved.0).with_context(|| directory.join(FILE).display().to_string())?;
        }
        let in_use = Arc::new(AgentTokens::default());
        for purpose in AgentToken::ALL {
            let configured = secret_in(&settings.tokens, purpose);
            let secret = saved.secret(purpose).unwrap_or(configured);
            if !configured.is_empty() && secret != configured {
                tracing::warn!(
                    token = purpose.word(),
                    "the token that was set through the API replaces the configured one"
                );
            }
            in_use.set(purpose, secret);
        }
        let directory = settings.saves_tokens.then(|| directory.to_owned());
        let configured = watch::Sender::new(settings.tokens.clone());
        Ok(Arc::new(Self { host: host.clone(), in_use, directory, saved: saved.into(), configured }))
    }

    /// The words for the tokens that a restart would change.
    pub(super) fn unsaved(&self) -> Vec<String> {
        let configured = self.configured.borrow();
        let after_restart = |purpose| Caller::with_token(secret_in(&configured, purpose));
        let is_unsaved =
            |purpose: &AgentToken| self.directory.is_none() && self.in_use.get(*purpose) != after_restart(*purpose);
        AgentToken::ALL.into_iter().filter(is_unsaved).map(|purpose| purpose.word().to_owned()).collect()
    }

    /// Sets a token; an empty one removes it. If it can't be saved, nothing changes.
    pub(super) async fn set(&self, purpose: AgentToken, secret: Secret) -> Result<(), String> {
        if secret.exposed.len() > TOKEN_BYTES_MAX {
            return Err(format!("a token has at most {TOKEN_BYTES_MAX} bytes"));
        }
        let mut saved = self.saved.lock().await;
        if self.directory.is_some() {
            let mut next = saved.clone();
            next.set(purpose, &secret.exposed, &self.configured.borrow());
            self.save(&next).await.map_err(|error| format!("the token was not set: {FILE}: {error}"))?;
            *saved = next;
        }
        self.in_use.set(purpose, &secret.exposed);
        Ok(())
    }

    /// Applies the tokens that a reload has changed.
    pub(super) async fn reload(&self, before: &AclSettings, now: &AclSettings) {
        let mut saved = self.saved.lock().await;
        self.configured.send_replace(now.tokens.clone());
        // The other settings need a restart.
        let next = saved.under(&AclSettings { keeps_tokens: false, ..now.clone() });
        // The next start compares the same digests, and so comes to the same result.
        if next != *saved
            && let Err(error) = self.save(&next).await
        {
            tracing::warn!(%error, "can't update {FILE}");
        }
        *saved = next;
        for purpose in AgentToken::ALL {
            let configured = secret_in(&now.tokens, purpose);
            if configured != secret_in(&before.tokens, purpose) {
                self.in_use.set(purpose, saved.secret(purpose).unwrap_or(configured));
            }
        }
    }

    async fn save(&self, saved: &Saved) -> io::Result<()> {
        let Some(directory) = self.directory.clone() else { return Ok(()) };
        let disk = self.host.disk.clone();
        let entries = saved.0.clone();
        let written = self.host.offload(move || write(&*disk, &directory, &entries)).await;
        written.ok_or_else(|| io::Error::other("the agent is stopping"))?
    }
}

/// Reads the secrets of the file in a directory, which may be Consul's.
#[cfg(feature = "consul")]
pub(super) fn read(host: &Host, directory: &Path) -> anyhow::Result<StoredTokens> {
    let mut tokens = read_entries(host, directory)?;
    tokens.retain(|key, _| !key.ends_with(DIGEST_SUFFIX));
    Ok(tokens)
}

fn read_entries(host: &Host, directory: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    let path = directory.join(FILE);
    let mut tokens = read_file(host, &path).with_context(|| path.display().to_string())?;
    if let Some(secret) = tokens.remove(OLD_RECOVERY) {
        tokens.entry(AgentToken::Recovery.word().to_owned()).or_insert(secret);
    }
    Ok(tokens)
}

pub(super) fn write(disk: &dyn Disk, directory: &Path, tokens: &StoredTokens) -> io::Result<()> {
    text_file::replace(disk, directory, FILE, &serde_json::json!(tokens).to_string())
}

fn read_file(host: &Host, path: &Path) -> anyhow::Result<StoredTokens> {
    let Some(text) = text_file::read(&*host.disk, path, FILE_BYTES_MAX)? else { return Ok(BTreeMap::new()) };
    // The parser's own error could quote a token.
    quorate_json::from_str(&text)
        .ok()
        .context("it is damaged or from a different release; move it aside, and set the agent's tokens again")
}
