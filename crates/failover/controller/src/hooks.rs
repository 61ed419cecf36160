//! Runs the operator's programs. Each gets the facts of a recovery in its environment, and for its placeholders.

use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use quorate_topology::{ClusterFilter, HookKind, InstanceKey, Kind, Picture, Policy, Recovery};
use rustix::fs::{Access, access};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use crate::settings::{Hook, HookCommand};

/// How much of each of a hook's two outputs is kept. The rest is read and dropped.
const OUTPUT_BYTES_MAX: usize = 500;
/// How long output is awaited after a hook has ended. Its children may keep the pipes open.
const OUTPUT_TIMEOUT: Duration = Duration::from_millis(50);
/// The pause before a hook is run again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Why a hook has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HookError {
    #[error("it names no program")]
    NoProgram,
    #[error("it can't be started: {0}")]
    Start(std::io::Error),
    #[error(transparent)]
    Wait(std::io::Error),
    #[error("it was killed after {after:?}. {output}")]
    Killed { after: Duration, output: String },
    #[error("{status}. {output}")]
    Failed { status: ExitStatus, output: String },
}

/// What a hook learns: placeholders, with the names of variables after `ORC_` and `QUORATE_`, and values.
#[derive(Clone, Debug)]
pub(crate) struct Facts(Vec<(&'static str, &'static str, String)>);

impl Facts {
    pub(crate) fn of(recovery: &Recovery, kind: HookKind, number: usize, picture: &Picture, policy: &Policy) -> Self {
        let name = recovery.cluster_name.to_string();
        let selects =
            |filters: &[ClusterFilter]| filters.iter().any(|it| it.matches(&name, &recovery.alias)).to_string();
        let is_primary = recovery.failed == recovery.cluster_name;
        let is_co_primary = recovery.is_of_co_primary();
        let role = if is_co_primary {
            "co-master"
        } else if is_primary {
            "master"
        } else {
            "intermediate-master"
        };
        let is_downtimed = picture.registry.server(&recovery.failed).is_some_and(|server| server.downtime.is_some());
        let replicas = || recovery.members.keys().filter(|key| **key != recovery.failed);
        let is_successful = kind > HookKind::Fence && recovery.failure.is_none();
        let alias = recovery.successor.as_ref().and_then(|key| picture.instance(key)).map(|it| it.labels.alias.clone());
        let position = recovery.successor_position.as_ref().map(ToString::to_string);
        let mut facts = Self::of_servers(&recovery.failed, recovery.successor.as_ref());
        facts.0.extend([
            ("hookId", "HOOK_ID", format!("{}-{}-{}", recovery.uid(), kind.name(), number + 1)),
            ("failureType", "FAILURE_TYPE", recovery.cause.clone()),
            ("failureDescription", "FAILURE_DESCRIPTION", recovery.description.clone()),
            ("instanceType", "INSTANCE_TYPE", role.to_owned()),
            ("isMaster", "IS_MASTER", (is_primary && !is_co_primary).to_string()),
            ("isCoMaster", "IS_CO_MASTER", is_co_primary.to_string()),
            ("command", "COMMAND", command_hint(recovery).to_owned()),
            ("failureCluster", "FAILURE_CLUSTER", name.clone()),
            ("failureClusterAlias", "FAILURE_CLUSTER_ALIAS", recovery.alias.clone()),
            ("failureClusterDomain", "FAILURE_CLUSTER_DOMAIN", recovery.domain.clone()),
            ("countReplicas", "COUNT_REPLICAS", replicas().count().to_string()),
            ("replicaHosts", "REPLICA_HOSTS", listed(replicas())),
            ("countLostReplicas", "COUNT_LOST_REPLICAS", recovery.lost().count().to_string()),
            ("lostReplicas", "LOST_REPLICAS", listed(recovery.lost())),
            ("countLostTransactions", "COUNT_LOST_TRANSACTIONS", recovery.lost_transactions.to_string()),
            ("fencedHosts", "FENCED_HOSTS", listed(recovery.fenced.iter())),
            ("isDowntimed", "IS_DOWNTIMED", is_downtimed.to_string()),
            ("autoMasterRecovery", "AUTO_MASTER_RECOVERY", selects(&policy.recover_primaries)),
            (
                "autoIntermediateMasterRecovery",
                "AUTO_INTERMEDIATE_MASTER_RECOVERY",
                selects(&policy.recover_intermediates),
            ),
            ("orchestratorHost", "ORCHESTRATOR_HOST", recovery.owner.clone()),
            ("recoveryUID", "RECOVERY_UID", recovery.uid()),
            ("isSuccessful", "IS_SUCCESSFUL", is_successful.to_string()),
            ("successorAlias", "SUCCESSOR_ALIAS", alias.unwrap_or_default()),
            ("successorBinlogCoordinates", "SUCCESSOR_BINLOG_COORDINATES", position.unwrap_or_default()),
        ]);
        facts
    }

    /// Only the server that is replaced, and the one that replaces it.
    pub(crate) fn of_servers(old: &InstanceKey, new: Option<&InstanceKey>) -> Self {
        Self(vec![
            ("failedHost", "FAILED_HOST", old.host().to_owned()),
            ("failedPort", "FAILED_PORT", old.port().to_string()),
            ("successorHost", "SUCCESSOR_HOST", new.map(|key| key.host().to_owned()).unwrap_or_default()),
            ("successorPort", "SUCCESSOR_PORT", new.map(|key| key.port().to_string()).unwrap_or_default()),
        ])
    }

    /// The server that is rebuilt, and the one that it is to be a copy of.
    pub(crate) fn of_rebuild(key: &InstanceKey, donor: &InstanceKey) -> Self {
        Self(vec![
            ("rebuiltHost", "REBUILT_HOST", key.host().to_owned()),
            ("rebuiltPort", "REBUILT_PORT", key.port().to_string()),
            ("donorHost", "DONOR_HOST", donor.host().to_owned()),
            ("donorPort", "DONOR_PORT", donor.port().to_string()),
        ])
    }

    /// Fills in the placeholders that it knows, in one pass: what a value contains is not looked at again.
    fn fill(&self, text: &str, prepare: fn(&str) -> String) -> String {
        let mut pieces = text.split('{');
        let mut filled = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let found = piece.split_once('}').and_then(|(name, rest)| {
                let name = name.replace("Slaves", "Replicas").replace("slaveHosts", "replicaHosts");
                self.0.iter().find(|(known, ..)| *known == name).map(|(.., value)| prepare(value) + rest)
            });
            filled += &found.unwrap_or_else(|| format!("{{{piece}"));
        }
        filled
    }

    fn command(&self, command: &HookCommand) -> Option<Command> {
        let words: Vec<String> = match command {
            HookCommand::Program(words) => words.iter().map(|word| self.fill(word, str::to_owned)).collect(),
            HookCommand::Shell { shell, line } => vec![shell.clone(), "-c".to_owned(), self.fill(line, defused)],
        };
        let (program, arguments) = words.split_first()?;
        let mut command = Command::new(program);
        command.args(arguments);
        for (_, variable, value) in &self.0 {
            let value = value.replace('\0', "");
            command.env(format!("ORC_{variable}"), &value).env(format!("QUORATE_{variable}"), &value);
        }
        Some(command)
    }
}

/// orchestrator's name for the command that began a recovery. Empty unless it is a takeover or was forced.
pub fn command_hint(recovery: &Recovery) -> &'static str {
    match recovery.kind {
        Kind::Takeover => "graceful-master-takeover",
        Kind::Forced if recovery.designated.is_some() => "force-master-takeover",
        Kind::Forced => "force-master-failover",
        Kind::Detection | Kind::Failover | Kind::Rehome => "",
    }
}

fn listed<'a>(keys: impl Iterator<Item = &'a InstanceKey>) -> String {
    keys.map(|key| format!("{}:{}", key.host(), key.port())).collect::<Vec<_>>().join(",")
}

/// A value without the characters that a shell would interpret, inside or outside of quotes.
fn defused(value: &str) -> String {
    value.replace(|it: char| !it.is_ascii_alphanumeric() && !" .,:_-/@+".contains(it), "_")
}

/// The program of a hook, if it certainly can't be started.
pub(crate) fn missing_program(hook: &Hook) -> Option<&str> {
    let program = match &hook.command {
        HookCommand::Program(words) => words.first().filter(|program| !program.contains('{'))?,
        HookCommand::Shell { shell, .. } => shell,
    };
    let places: Vec<PathBuf> = match program.contains('/') {
        true => vec![program.into()],
        false => std::env::split_paths(&std::env::var_os("PATH")?).map(|directory| directory.join(program)).collect(),
    };
    let is_program = |path: &Path| path.is_file() && access(path, Access::EXEC_OK).is_ok();
    (!places.iter().any(|path| is_program(path))).then_some(program)
}

/// Runs a hook until it succeeds or has no retry left. Returns the start of its output, or why it has failed.
pub(crate) async fn run(hook: &Hook, facts: &Facts) -> Result<String, HookError> {
    for _ in 0..hook.retries {
        match run_once(hook, facts).await {
            Ok(output) => return Ok(output),
            Err(reason) => tracing::warn!(%reason, "hook failed; retrying"),
        }
        sleep(RETRY_PAUSE).await;
    }
    run_once(hook, facts).await
}

async fn run_once(hook: &Hook, facts: &Facts) -> Result<String, HookError> {
    let mut command = facts.command(&hook.command).ok_or(HookError::NoProgram)?;
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    let mut child = command.spawn().map_err(HookError::Start)?;
    let mut group = Group(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
    let stdout = child.stdout.take();
    let stderr = child.stderr.take();
    let mut output = Vec::new();
    let mut errors = Vec::new();
    let status = {
        let mut reading = std::pin::pin!(async { tokio::join!(keep(stdout, &mut output), keep(stderr, &mut errors)) });
        let mut ending = std::pin::pin!(timeout(hook.timeout, child.wait()));
        tokio::select! {
            _ = &mut reading => ending.await,
            status = &mut ending => (status, timeout(OUTPUT_TIMEOUT, reading).await).0,
        }
    };
    let output = String::from_utf8_lossy(&[output, errors].join(&b' ')).trim().to_owned();
    let status = status.map_err(|_| HookError::Killed { after: hook.timeout, output: output.clone() })?;
    group.0 = None;
    match status.map_err(HookError::Wait)? {
        status if status.success() => Ok(output),
        status => Err(HookError::Failed { status, output }),
    }
}

async fn keep(pipe: Option<impl AsyncRead + Unpin>, kept: &mut Vec<u8>) {
    let (Some(mut pipe), mut buffer) = (pipe, [0; 4096]) else { return };
    while let Ok(count @ 1..) = pipe.read(&mut buffer).await {
        kept.extend(&buffer[..count.min(OUTPUT_BYTES_MAX - kept.len())]);
    }
}

/// Kills a hook with its children if it has not ended: it is late, or the next leader is about to run it again.
struct Group(Option<Pid>);

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(leader) = self.0 {
            // It may just have ended.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts() -> Facts {
        let mut facts = Facts::of_servers(&"a:1".parse().unwrap(), None);
        facts.0.push(("failureClusterDomain", "FAILURE_CLUSTER_DOMAIN", "$(echo '{failedHost}');".to_owned()));
        facts
    }

    fn shell(line: &str) -> Hook {
        let command = HookCommand::Shell { shell: "sh".to_owned(), line: line.to_owned() };
        Hook { command, timeout: Duration::from_secs(60), retries: 0, is_background: false }
    }

    #[tokio::test]
    async fn values_from_the_network_are_never_interpreted() {
        let words = ["echo", "{failedHost}:{failedPort}", "{failureClusterDomain}", "{unknown}{"];
        let program = Hook { command: HookCommand::Program(words.map(String::from).into()), ..shell("") };
        assert_eq!(run(&program, &facts()).await.unwrap(), "a:1 $(echo '{failedHost}'); {unknown}{");
        let line = shell(r#"echo {failureClusterDomain} "$ORC_FAILURE_CLUSTER_DOMAIN" ${QUORATE_FAILED_PORT}"#);
        assert_eq!(run(&line, &facts()).await.unwrap(), "__echo __failedHost____ $(echo '{failedHost}'); 1");
    }

    #[tokio::test]
    async fn a_failure_has_the_status_and_the_start_of_the_output() {
        let reason =
            run(&shell("head -c 1000000 /dev/zero | tr '\\0' x; echo no >&2; exit 3"), &facts()).await.unwrap_err();
        assert_eq!(reason.to_string(), format!("exit status: 3. {} no", "x".repeat(OUTPUT_BYTES_MAX)));
    }

    #[tokio::test]
    async fn a_hook_that_takes_too_long_is_killed_but_its_children_may_outlive_one_that_ends() {
        let late = Hook { timeout: Duration::from_millis(50), ..shell("sleep 600") };
        assert!(run(&late, &facts()).await.unwrap_err().to_string().starts_with("it was killed after 50ms"));
        assert_eq!(run(&shell("sleep 2 & echo done"), &facts()).await.unwrap(), "done");
    }
}
