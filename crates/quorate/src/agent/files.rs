//! The files that an agent creates outside its data directory: its PID file, its Unix sockets, and scripts sent to it.

use std::io::{self, Write as _};
use std::os::unix::fs::{FileTypeExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use quorate_base::host::{Random, RealRandom};
use tokio::net::UnixListener;

use quorate_config::settings::SocketAccess;

/// A file that is removed with this.
pub(super) struct Temporary(PathBuf);

impl Temporary {
    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // If this fails, the next process replaces the file.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Writes the id of this process to a file.
pub(super) fn write_pid(path: &Path) -> anyhow::Result<Temporary> {
    std::fs::write(path, std::process::id().to_string()).with_context(|| format!("pid file {}", path.display()))?;
    Ok(Temporary(path.to_owned()))
}

/// Writes a script to a new file that only this user can read and run.
pub(super) fn write_script(content: &[u8]) -> io::Result<Temporary> {
    let random: &dyn Random = &RealRandom;
    let path = std::env::temp_dir().join(format!("quorate-exec-{}", random.uuid()));
    let mut file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o700).open(&path)?;
    let script = Temporary(path);
    file.write_all(content)?;
    Ok(script)
}

/// Listens on a Unix socket with the configured owner and mode. A socket that was left there is replaced; any other
/// file is not.
pub(super) fn listen(path: &Path, access: &SocketAccess) -> anyhow::Result<(UnixListener, Temporary)> {
    match std::fs::symlink_metadata(path) {
        Ok(found) if found.file_type().is_socket() => {
            std::fs::remove_file(path).with_context(|| format!("old socket {}", path.display()))?;
        }
        Ok(_) => bail!("socket {}: there is a file of this name that is not a socket", path.display()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error).with_context(|| format!("socket {}", path.display())),
    }
    let listener = UnixListener::bind(path).with_context(|| format!("socket {}", path.display()))?;
    let temporary = Temporary(path.to_owned());
    allow(path, access).with_context(|| format!("socket {}", path.display()))?;
    Ok((listener, temporary))
}

fn allow(path: &Path, access: &SocketAccess) -> anyhow::Result<()> {
    let (user, group) = owner(access)?;
    if user.is_some() || group.is_some() {
        std::os::unix::fs::chown(path, user, group).context("its owner can't be set")?;
    }
    if let Some(mode) = access.mode {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).context("its mode can't be set")?;
    }
    Ok(())
}

/// The numbers of the user and the group that own sockets.
pub(super) fn owner(access: &SocketAccess) -> anyhow::Result<(Option<u32>, Option<u32>)> {
    let user = access.user.as_deref().map(user_id).transpose().context("unix_sockets.user")?;
    let group = access.group.as_deref().map(group_id).transpose().context("unix_sockets.group")?;
    Ok((user, group))
}

fn user_id(name: &str) -> anyhow::Result<u32> {
    if let Ok(id) = name.parse() {
        return Ok(id);
    }
    let user = nix::unistd::User::from_name(name)?;
    Ok(user.with_context(|| format!("there is no user {name:?}"))?.uid.as_raw())
}

fn group_id(name: &str) -> anyhow::Result<u32> {
    if let Ok(id) = name.parse() {
        return Ok(id);
    }
    let group = nix::unistd::Group::from_name(name)?;
    Ok(group.with_context(|| format!("there is no group {name:?}"))?.gid.as_raw())
}
