//! The one way for a test to do without something that this machine lacks, such as `curl` or IPv6.
//!
//! `cargo test` must pass with nothing but Rust and a C compiler, so such a test says that it was skipped. In CI, which
//! sets the variable `CI`, it fails. Programs that tests need are listed in `.ci/environment`.

use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;

/// Whether a program is in `PATH`. If not, the caller skips what needs it.
///
/// # Panics
/// In CI, if it is missing.
#[must_use]
pub fn has_program(name: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut files = std::env::split_paths(&path).filter_map(|directory| directory.join(name).metadata().ok());
    has(name, files.any(|file| file.is_file() && file.permissions().mode() & 0o111 != 0))
}

/// Returns `is_there`, and reports the running test as skipped if that is false.
///
/// # Panics
/// In CI, if it is false.
#[must_use]
pub fn has(what: &str, is_there: bool) -> bool {
    if !is_there {
        let is_ci = std::env::var_os("CI").is_some_and(|value| !value.is_empty());
        assert!(!is_ci, "this test needs {what}, and CI skips no test");
        let thread = std::thread::current();
        let line = format!("\nSKIPPED, in whole or in part: {} needs {what}\n", thread.name().unwrap_or("a test"));
        // The test harness would hide what `eprintln!` prints in a test that passes.
        std::io::stderr().write_all(line.as_bytes()).expect("standard error is open");
    }
    is_there
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Output};

    /// Runs the test below alone, with this `PATH` and this value of `CI`.
    fn run(path: &str, ci: &str) -> Output {
        let mut test = Command::new(std::env::current_exe().unwrap());
        test.args(["--exact", "tests::needs_a_shell", "--ignored"]).env("PATH", path).env("CI", ci).output().unwrap()
    }

    #[test]
    #[ignore = "the other tests run it"]
    fn needs_a_shell() {
        if super::has_program("sh") {
            assert!(Command::new("sh").args(["-c", ":"]).status().unwrap().success());
        }
    }

    #[test]
    fn a_missing_program_is_reported_although_the_test_passes() {
        let output = run("/nowhere", "");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success());
        assert_eq!(said.trim(), "SKIPPED, in whole or in part: tests::needs_a_shell needs sh");
    }

    #[test]
    fn only_a_missing_program_fails_in_ci() {
        let missing = run("/nowhere", "true");
        assert!(!missing.status.success());
        assert!(String::from_utf8_lossy(&missing.stdout).contains("this test needs sh, and CI skips no test"));
        let present = run("/nowhere:/bin", "true");
        assert!(present.status.success() && present.stderr.is_empty());
    }
}
