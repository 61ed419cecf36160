//! Runs systemd's commands.

use std::process::Stdio;

use tokio::process::Command;

/// Runs `systemctl` on a unit, and returns what it prints.
pub(super) async fn systemctl(words: &[&str], unit: &str) -> Result<String, String> {
    output(Command::new("systemctl").args(words).args(["--", unit])).await
}

/// Runs a command that must succeed. Ctrl-C doesn't reach it.
pub(super) async fn output(command: &mut Command) -> Result<String, String> {
    let program = command.as_std().get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).process_group(0).output().await;
    let output = output.map_err(|error| format!("can't run {program}: {error}"))?;
    if !output.status.success() {
        return Err(format!("{program} failed: {}", String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
