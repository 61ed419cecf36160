//! What script checks write to: a named pipe that the bench reads, with the number of a check in each line. This way
//! even the runs of commands can be counted, which leave no other trace.

use anyhow::{Context, Result, ensure};
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Witness;
use super::runs::Runs;

/// This line ends the reader.
const END: &str = "end";

/// A named pipe, removed when this is dropped.
pub(super) struct Pipe {
    path: PathBuf,
    runs: Runs,
}

impl Pipe {
    /// Creates a pipe in `root` and starts reading it.
    pub(super) fn open(root: &Path, role: &str) -> Result<Self> {
        let path = root.join(format!("quorate-bench-{}-{role}.pipe", std::process::id()));
        let made = Command::new("mkfifo").arg(&path).status().context("mkfifo")?;
        ensure!(made.success(), "mkfifo {}: {made}", path.display());
        let pipe = Self { path, runs: Runs::default() };
        // Also opened for writing, so that reading doesn't end whenever no script has it open.
        let file = File::options().read(true).write(true).open(&pipe.path)?;
        let runs = pipe.runs.clone();
        std::thread::Builder::new().name("pipe".into()).spawn(move || {
            for line in BufReader::new(file).lines() {
                match line.as_deref() {
                    Ok(END) | Err(_) => return,
                    Ok(number) => runs.note(number.parse().ok(), false),
                }
            }
        })?;
        Ok(pipe)
    }

    /// The command of a check: a shell that writes one line, since most scripts run in a shell. If the pipe is gone it
    /// writes nothing, because that would create a file.
    pub(super) fn command(&self, check: u32) -> [String; 3] {
        let path = self.path.display();
        ["/bin/sh".to_owned(), "-c".to_owned(), format!("test -p '{path}' && echo {check} > '{path}'")]
    }
}

impl Witness for Pipe {
    fn runs(&self) -> &Runs {
        &self.runs
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        // If this fails, the thread keeps waiting, which costs nothing, and ends with the process.
        let _ = fs::write(&self.path, format!("{END}\n"));
        let _ = fs::remove_file(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_is_counted() {
        let pipe = Pipe::open(&std::env::temp_dir(), "test").unwrap();
        let [program, rest @ ..] = pipe.command(7);
        assert!(Command::new(program).args(rest).status().unwrap().success());
        while pipe.runs().count() == 0 {
            std::thread::yield_now();
        }
        let path = pipe.path.clone();
        drop(pipe);
        assert!(!path.exists());
    }
}
