//! What a server remembers about the WAN across a restart, as JSON:
//!
//! ```text
//! {"version": 1, "federation": "UUID", "members": [["west-1.west", "10.1.0.1:8302", {TAGS}]]}
//! ```
//!
//! The state may not know the federation before there is a leader. And gossip forgets failed members, so a datacenter
//! that is down would seem not to exist.

use std::path::Path;

use quorate_base::{Disk, text_file};
use serde_json::json;
use uuid::Uuid;

use crate::routing::members::{Member, Presence};

const FILE: &str = "federation.json";
const VERSION: u64 = 1;

/// Enough for thousands of servers.
const BYTES_MAX: usize = 4 << 20;

/// See the module's description.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Saved {
    pub(crate) federation: Option<Uuid>,
    /// The servers of other datacenters.
    pub(crate) members: Vec<Member>,
}

impl Saved {
    pub(crate) fn new(federation: Option<Uuid>, members: impl Iterator<Item = Member>) -> Self {
        Self {
            federation,
            members: members.map(|member| Member { presence: Presence::Failed, versions: [0; 6], ..member }).collect(),
        }
    }

    /// A server can start without it.
    pub(crate) fn load(disk: &dyn Disk, directory: &Path) -> Self {
        let path = directory.join(FILE);
        let Some(text) = text_file::read(disk, &path, BYTES_MAX).transpose() else { return Self::default() };
        text.ok().and_then(|text| Self::from_text(&text)).unwrap_or_else(|| {
            tracing::warn!("{} can't be read, so this server may not find all datacenters again", path.display());
            Self::default()
        })
    }

    pub(crate) fn save(&self, disk: &dyn Disk, directory: &Path) {
        if let Err(error) = text_file::replace(disk, directory, FILE, &self.to_text()) {
            tracing::warn!(%error, "{} can't be written", directory.join(FILE).display());
        }
    }

    fn to_text(&self) -> String {
        let members: Vec<_> = self.members.iter().map(|it| (&it.name, it.address, &it.tags)).collect();
        json!({"version": VERSION, "federation": self.federation.map(|id| id.to_string()), "members": members})
            .to_string()
    }

    fn from_text(text: &str) -> Option<Self> {
        let mut file = quorate_json::value(text).ok().filter(|file| file["version"] == VERSION)?;
        let federation = file["federation"].as_str().map(Uuid::try_parse).transpose().ok()?;
        let members: Vec<_> = quorate_json::from_value(file.get_mut("members")?.take()).ok()?;
        let member =
            |(name, address, tags)| Member { name, address, tags, presence: Presence::Failed, versions: [0; 6] };
        Some(Self::new(federation, members.into_iter().map(member)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_read_and_damage_is_refused() {
        const TEXT: &str = r#"{"federation":"00000000-0000-0000-0000-000000000007",
            "members":[["a.west","10.1.0.1:8302",{"dc":"west"}]],"version":1}"#;
        let saved = Saved::from_text(TEXT).expect("it is whole");
        assert_eq!((saved.federation, saved.members[0].datacenter()), (Some(Uuid::from_u128(7)), "west"));
        assert_eq!(Saved::from_text(&saved.to_text()), Some(saved));
        assert!((0..TEXT.len()).all(|length| Saved::from_text(&TEXT[..length]).is_none()));
        assert_eq!(Saved::from_text(&TEXT.replace(":1}", ":2}")), None);
    }
}
