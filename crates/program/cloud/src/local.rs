//! What comes from this machine: environment variables, files with credentials, the time, and threads.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use quorate_base::Host;

use crate::error::Error;
use crate::secret::Secret;

/// The largest file with credentials. A kubeconfig takes about 6 KiB for each cluster.
pub(crate) const FILE_BYTES_MAX: u64 = 4 << 20;

/// Environment variables; by default none.
#[derive(Clone, Default)]
pub struct Environment(BTreeMap<String, String>);

impl Environment {
    /// Those of this process.
    pub fn of_process() -> Self {
        let variables = std::env::vars_os();
        variables.filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok())).collect()
    }

    #[cfg(test)]
    pub(crate) fn of(variables: &[(&str, &str)]) -> Self {
        variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    /// A variable, unless it is empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    pub(crate) fn is_true(&self, name: &str) -> bool {
        self.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// A file in the home directory, if it is there.
    pub(crate) async fn home_file(&self, name: &str) -> Option<PathBuf> {
        existing(Path::new(self.get("HOME")?).join(name)).await
    }
}

impl FromIterator<(String, String)> for Environment {
    fn from_iter<Variables: IntoIterator<Item = (String, String)>>(variables: Variables) -> Self {
        Self(variables.into_iter().collect())
    }
}

pub(crate) fn now_ms() -> u64 {
    Host::real().wall.now_ms()
}

/// Runs work on a different thread, so that it delays no heartbeat.
pub(crate) async fn offload<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    Host::real().offload(work).await.ok_or_else(|| Error::new("the program is stopping"))?
}

pub(crate) async fn existing(path: PathBuf) -> Option<PathBuf> {
    Host::real().offload(move || path.exists().then_some(path)).await?
}

pub(crate) async fn read(path: &Path) -> Result<String, Error> {
    let owned = path.to_owned();
    let read = offload(move || {
        let mut bytes = Vec::new();
        File::open(owned).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)).map_err(Error::new)?;
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(Error::new(format!("it is longer than {FILE_BYTES_MAX} bytes")));
        }
        // Credentials are ASCII, so a comment in a different encoding does no harm.
        Ok(quorate_base::text_file::decode_foreign(&bytes))
    });
    read.await.map_err(|error| error.about(path.display()))
}

/// A file that holds one token.
pub(crate) async fn read_token(path: &Path) -> Result<Secret, Error> {
    match read(path).await?.trim() {
        "" => Err(Error::new("it is empty").about(path.display())),
        token => Ok(token.into()),
    }
}
