//! A systemd unit that runs an agent, and that agent's process.

mod commands;

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use quorate_config::network::Machine;
use quorate_config::{Configuration, Purpose};
use tokio::process::Command;

use crate::command::systemd::{output, systemctl};

pub(super) use self::commands::Commands;
use crate::flags;

/// A unit, by its full name.
pub(super) struct Unit {
    pub(super) name: String,
}

/// The main process of a unit.
pub(super) struct Process {
    pub(super) id: u32,
    /// The program's path, even if that has been replaced since.
    pub(super) program: PathBuf,
    pub(super) user: u32,
    pub(super) group: u32,
}

impl Unit {
    pub(super) async fn find(name: &str) -> Result<Self, String> {
        let unit = Self { name: name.to_owned() };
        match &*unit.property("LoadState").await? {
            "loaded" => Ok(Self { name: unit.property("Id").await? }),
            state => Err(format!("the systemd unit {name:?} is {state}; name the agent's unit with -unit")),
        }
    }

    pub(super) async fn property(&self, name: &str) -> Result<String, String> {
        let line = self.systemctl(&["show", "--property", name]).await?;
        Ok(line.split_once('=').map_or("", |(_, value)| value.trim()).to_owned())
    }

    /// Runs `systemctl` on this unit, and returns what it prints.
    pub(super) async fn systemctl(&self, words: &[&str]) -> Result<String, String> {
        systemctl(words, &self.name).await
    }

    /// `None` if it doesn't run.
    pub(super) async fn process(&self) -> Result<Option<Process>, String> {
        let Ok(id @ 1..) = self.property("MainPID").await?.parse::<u32>() else { return Ok(None) };
        let read = || {
            let owner = std::fs::metadata(format!("/proc/{id}"))?;
            let link = std::fs::read_link(format!("/proc/{id}/exe"))?;
            let program =
                link.to_str().and_then(|it| it.strip_suffix(" (deleted)")).map_or(link.clone(), PathBuf::from);
            io::Result::Ok(Process { id, program, user: owner.uid(), group: owner.gid() })
        };
        match read() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(|error| format!("can't look at process {id}: {error}; run this as root")),
        }
    }

    /// The commands in the unit's files, except in these drop-ins.
    pub(super) async fn commands(&self, without: &[PathBuf]) -> Result<Commands, String> {
        let paths = format!("{} {}", self.property("FragmentPath").await?, self.property("DropInPaths").await?);
        read_commands(paths.split_whitespace().filter(|path| without.iter().all(|it| it != Path::new(path))))
    }

    /// The drop-ins that systemd reads after this one, each with its commands.
    pub(super) async fn overriding(&self, drop_in: &Path) -> Result<Vec<(String, Commands)>, String> {
        let paths = self.property("DropInPaths").await?;
        let later = paths.split_whitespace().filter(|path| Path::new(path).file_name() > drop_in.file_name());
        later.map(|path| Ok((path.to_owned(), read_commands([path])?))).collect()
    }

    /// The path of a drop-in, below `/etc` or `/run`.
    pub(super) fn drop_in(&self, root: &str, file: &str) -> PathBuf {
        Path::new(root).join("systemd/system").join(format!("{}.d", self.name)).join(file)
    }
}

fn read_commands<'a>(paths: impl IntoIterator<Item = &'a str>) -> Result<Commands, String> {
    let mut commands = Commands::default();
    for path in paths {
        commands.read(&std::fs::read_to_string(path).map_err(|error| format!("{path}: {error}"))?);
    }
    Ok(commands)
}

impl Process {
    /// Reads the configuration as this agent would, from its real flags. This program enters its working directory.
    pub(super) fn configuration(&self) -> Result<Configuration, String> {
        let id = self.id;
        let line =
            std::env::set_current_dir(format!("/proc/{id}/cwd")).and(std::fs::read(format!("/proc/{id}/cmdline")));
        let line = line.map_err(|error| format!("can't look at process {id}: {error}"))?;
        let words = line.strip_suffix(&[0]).unwrap_or(&line).split(|byte| *byte == 0);
        let Ok(flags::Command::Agent(flags)) =
            flags::parse(words.skip(1).map(|word| OsString::from_vec(word.to_vec())))
        else {
            let program = self.program.display();
            return Err(format!("the unit's main process, {program}, is not an agent with flags that Quorate knows"));
        };
        let read = quorate_config::read_for(Purpose::Validate, flags.0, &Machine::this());
        read.map_err(|errors| format!("Quorate refuses the agent's configuration:\n{errors}"))
    }
}

/// Replaces or, without a text, removes a drop-in. It takes effect with [`reload`].
pub(super) fn set_drop_in(path: &Path, text: Option<&str>) -> Result<(), String> {
    let write = |text: &str| {
        let unfinished = path.with_extension("new");
        path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        let mut file = std::fs::File::create(&unfinished)?;
        file.set_permissions(std::fs::Permissions::from_mode(0o644))?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&unfinished, path)
    };
    match text.map_or_else(|| std::fs::remove_file(path), write) {
        Err(error) if text.is_some() || error.kind() != io::ErrorKind::NotFound => {
            Err(format!("{}: {error}", path.display()))
        }
        _ => Ok(()),
    }
}

/// Has systemd read all units again.
pub(super) async fn reload() -> Result<(), String> {
    output(Command::new("systemctl").arg("daemon-reload")).await.map(drop)
}
