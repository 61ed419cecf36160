//! The file in which a client agent remembers whose servers it uses. It exists from the first switch on, and is replaced
//! as a whole. A hold is not stored.

use std::io;
use std::path::Path;

use quorate_base::{Disk, text_file};
use quorate_protocol::migration::MIGRATION_FILE;
use quorate_state::{MigrationStatus, Phase};
use serde_json::json;

use crate::error::UnreadableFile;

const VERSION: u64 = 1;
/// Ten times what is written.
const BYTES_MAX: usize = 1 << 10;

/// Loads the stored status. Without a file, returns the status before any switch.
pub(super) fn load(disk: &dyn Disk, directory: &Path) -> Result<MigrationStatus, UnreadableFile> {
    let path = directory.join(MIGRATION_FILE);
    let error = match text_file::read(disk, &path, BYTES_MAX).map(|text| text.as_deref().map(parse)) {
        Ok(None) => return Ok(MigrationStatus::default()),
        Ok(Some(Some(status))) => return Ok(status),
        Ok(Some(None)) => {
            io::Error::other("it is damaged or from a newer release; without it, this agent asks Quorate's servers")
        }
        Err(error) => error,
    };
    Err(UnreadableFile::Status { path, error })
}

pub(super) fn save(disk: &dyn Disk, directory: &Path, status: MigrationStatus) -> io::Result<()> {
    text_file::replace(disk, directory, MIGRATION_FILE, &text(status))?;
    directory.parent().map_or(Ok(()), |parent| disk.sync_directory(parent))
}

fn text(MigrationStatus { epoch, phase, index_min, hold_ms: _ }: MigrationStatus) -> String {
    let servers = if phase.is_at_quorate() { "quorate" } else { "consul" };
    json!({ "Epoch": epoch, "Floor": index_min, "Servers": servers, "Version": VERSION }).to_string()
}

fn parse(text: &str) -> Option<MigrationStatus> {
    let fields = quorate_json::value(text).ok().filter(|fields| fields["Version"] == VERSION)?;
    let phase = match fields["Servers"].as_str()? {
        "quorate" => Phase::Quorate,
        "consul" => Phase::Consul,
        _ => return None,
    };
    Some(MigrationStatus { epoch: fields["Epoch"].as_u64()?, phase, hold_ms: 0, index_min: fields["Floor"].as_u64()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_read_and_written_as_before() {
        let stored = r#"{"Epoch":7,"Floor":9,"Servers":"quorate","Version":1}"#;
        let status = MigrationStatus { epoch: 7, phase: Phase::Quorate, hold_ms: 0, index_min: 9 };
        assert_eq!((parse(stored), &*text(status)), (Some(status), stored));
        assert_eq!(parse(&stored.replace(":1}", ":2}")), None);
    }
}
