//! What the history keeps. The settings are replicated, because all servers must keep the same.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use crate::Key;

const DAY_MS: u64 = 24 * 3_600_000;

/// With less, hardly anything fits. Servers have all of it in memory, and in each snapshot.
const BYTES: RangeInclusive<u64> = 1 << 20..=1 << 30;
/// From a minute to ten years.
const AGE_MS: RangeInclusive<u64> = 60_000..=3_650 * DAY_MS;
/// Each write is compared with all excluded prefixes.
const EXCLUDED_MAX: usize = 64;
const PREFIX_BYTES_MAX: usize = 1_024;

/// The settings. Their defaults are part of the format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Whether old values are kept. Without them, the history only says what changed, when, and who did it.
    pub keeps_values: bool,
    /// The size of all logs together.
    pub bytes_max: u64,
    /// How long a change is kept.
    pub age_max_ms: u64,
    /// The prefixes of keys about which nothing is kept.
    pub excluded: BTreeSet<Key>,
}

impl Default for Settings {
    fn default() -> Self {
        Self { keeps_values: false, bytes_max: 64_000_000, age_max_ms: 7 * DAY_MS, excluded: BTreeSet::new() }
    }
}

/// A change of the [`Settings`]. What it doesn't name stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingsChange {
    /// See [`Settings::keeps_values`].
    pub keeps_values: Option<bool>,
    /// See [`Settings::bytes_max`].
    pub bytes_max: Option<u64>,
    /// See [`Settings::age_max_ms`].
    pub age_max_ms: Option<u64>,
    /// Prefixes to exclude.
    pub exclude: Vec<Key>,
    /// Excluded prefixes to record again.
    pub include: Vec<Key>,
}

/// Why settings are refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSettings {
    /// The size is out of range.
    #[error("the size must be between {} and {} bytes", BYTES.start(), BYTES.end())]
    Size,
    /// The age is out of range.
    #[error("the age must be between one minute and ten years")]
    Age,
    /// There are too many prefixes, or one is too long.
    #[error("at most {EXCLUDED_MAX} prefixes of at most {PREFIX_BYTES_MAX} bytes can be excluded")]
    Prefixes,
    /// This prefix can't be included again.
    #[error("{0:?} is not one of the excluded prefixes")]
    NotExcluded(Key),
}

impl Settings {
    /// Whether nothing is kept about a key.
    pub fn excludes(&self, key: &Key) -> bool {
        self.excluded.iter().any(|prefix| key.as_bytes().starts_with(prefix.as_bytes()))
    }

    /// The settings after a change.
    pub fn changed_by(&self, change: &SettingsChange) -> Result<Self, InvalidSettings> {
        let mut settings = Self {
            keeps_values: change.keeps_values.unwrap_or(self.keeps_values),
            bytes_max: change.bytes_max.unwrap_or(self.bytes_max),
            age_max_ms: change.age_max_ms.unwrap_or(self.age_max_ms),
            excluded: self.excluded.clone(),
        };
        if let Some(prefix) = change.include.iter().find(|prefix| !settings.excluded.remove(prefix)) {
            return Err(InvalidSettings::NotExcluded(prefix.clone()));
        }
        settings.excluded.extend(change.exclude.iter().cloned());
        let is_too_long = |prefix: &Key| prefix.as_bytes().len() > PREFIX_BYTES_MAX;
        if !BYTES.contains(&settings.bytes_max) {
            Err(InvalidSettings::Size)
        } else if !AGE_MS.contains(&settings.age_max_ms) {
            Err(InvalidSettings::Age)
        } else if settings.excluded.len() > EXCLUDED_MAX || settings.excluded.iter().any(is_too_long) {
            Err(InvalidSettings::Prefixes)
        } else {
            Ok(settings)
        }
    }
}
