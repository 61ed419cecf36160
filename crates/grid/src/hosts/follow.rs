//! Keeping a deployment as a file says.

use std::convert::Infallible;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;
use tracing::{error, info};

use super::host::Host;
use crate::Descriptor;

/// The pause between two reads of the file.
const READ_EVERY: Duration = Duration::from_millis(250);

/// The size of the largest file. That is room for ten thousand places, and keeps a wrong path from filling the memory.
const FILE_BYTES_MAX: u64 = 1 << 20;

impl Host {
    /// [Applies](Self::apply) the [descriptor](Descriptor::parse) in a file, and again whenever its content changes. It
    /// never ends; drop it to stop following.
    ///
    /// A file that is missing, invalid or refused is logged once as an error, and changes nothing. Each change needs a
    /// higher `version`.
    ///
    /// The file is read four times a second on the caller's thread, so keep it on a local disk. Its content counts once
    /// two reads in a row agree. To be sure that half a file is never applied, write a new one and rename it.
    ///
    /// ```no_run
    /// # async fn serve(host: quorate_grid::hosts::Host) -> Result<(), quorate_grid::hosts::HostError> {
    /// tokio::select! {
    ///     never = host.follow_file("/etc/grid.hcl") => match never {},
    ///     _ = tokio::signal::ctrl_c() => host.leave().await,
    /// }
    /// # }
    /// ```
    pub async fn follow_file(&self, path: impl AsRef<Path>) -> Infallible {
        let path = path.as_ref();
        let mut changes = Changes::default();
        loop {
            if let Some(content) = changes.see(read(path).map_err(|error| error.to_string())) {
                match self.apply_content(content).await {
                    Ok(version) => info!(file = %path.display(), version, "applied the descriptor"),
                    Err(problem) => error!(file = %path.display(), "ignored the descriptor file: {problem}"),
                }
            }
            sleep(READ_EVERY).await;
        }
    }

    async fn apply_content(&self, content: Content) -> Result<u64, String> {
        let descriptor = Descriptor::parse(&content?).map_err(|error| error.to_string())?;
        let version = descriptor.version;
        self.apply(descriptor).await.map(|()| version).map_err(|error| error.to_string())
    }
}

/// The text of the file, or why it can't be read.
type Content = Result<String, String>;

#[derive(Default)]
struct Changes {
    last_read: Option<Content>,
    last_handled: Option<Content>,
}

impl Changes {
    /// Returns a new content when it is read for the second time. The first lines of a file that is still being written
    /// can be a valid descriptor, which would use up the version.
    fn see(&mut self, content: Content) -> Option<Content> {
        let is_steady = self.last_read.replace(content) == self.last_read;
        (is_steady && self.last_handled != self.last_read).then(|| {
            self.last_handled.clone_from(&self.last_read);
            self.last_read.clone()
        })?
    }
}

fn read(path: &Path) -> io::Result<String> {
    // Opening a pipe would block.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    if File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("it has more than {FILE_BYTES_MAX} bytes")));
    }
    String::from_utf8(bytes).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_content_counts_once_and_only_when_it_is_steady() {
        let mut changes = Changes::default();
        let reads = ["a", "a", "a", "half", "b", "b", "half", "b", "b", "a", "a"];
        let handled = reads.map(|text| changes.see(Ok(text.into())).map_or_else(|| "-".into(), Result::unwrap));
        assert_eq!(handled.concat(), "-a---b----a");
    }
}
