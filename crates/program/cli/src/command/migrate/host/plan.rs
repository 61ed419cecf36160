//! What replacing an agent would do, what is in its way, and what it would lose. Nothing here changes anything.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use quorate_agent::SIDECAR_SUFFIX;
use quorate_config::Settings;
use quorate_config::settings::Mode;
use quorate_migration::Loss;
use quorate_state::CheckStatus;
use tokio::process::Command;

use super::super::text::list;
use super::super::unit::Process;
use super::holdings::{Holdings, text};
use super::{DIRECTORY_COMMENT, Local, Program, checks};
use crate::command::systemd;

#[derive(Default)]
pub(super) struct Plan {
    /// The drop-in that runs Quorate; `None` on the way back.
    pub(super) drop_in: Option<String>,
    /// This program.
    quorate: PathBuf,
    /// The agent's data directory, and its user and group.
    pub(super) directory: PathBuf,
    pub(super) owner: (u32, u32),
    /// Whether Consul's agent will use Quorate's servers.
    pub(super) is_forced: bool,
    /// The sessions that would end.
    pub(super) doomed_sessions: Vec<String>,
    pub(super) obstacles: Vec<String>,
    pub(super) losses: Vec<Loss>,
    warnings: Vec<String>,
    summary: String,
}

pub(super) fn this_program() -> Result<PathBuf, String> {
    std::env::current_exe().map_err(|error| format!("can't find this program: {error}"))
}

pub(super) fn data_directory(settings: &Settings) -> Result<PathBuf, String> {
    match &settings.mode {
        Mode::Disk(directory) => std::path::absolute(directory).map_err(|error| error.to_string()),
        Mode::Dev => Err("the agent runs with -dev, and has no data to take over".to_owned()),
    }
}

impl Plan {
    pub(super) async fn make(local: &Local<'_>, process: &Process, now: &Holdings) -> Result<Self, String> {
        let settings = process.configuration()?.settings;
        if settings.cluster.is_server {
            return Err("this is a server; see `quorate migrate server-config` and `quorate migrate switch`".to_owned());
        }
        let mut plan = Self {
            quorate: this_program()?,
            directory: data_directory(&settings)?,
            owner: (process.user, process.group),
            summary: now.summary(),
            ..Self::default()
        };
        let answering = text(&now.agent["Config"]["NodeName"]);
        if answering != settings.node.name && !now.agent.is_null() {
            return Err(format!("the unit runs node {:?}, but -http-addr leads to {answering:?}", settings.node.name));
        }
        let bound = local.unit.property("BoundBy").await?;
        if !bound.is_empty() {
            plan.obstacles
                .push(format!("{bound}: systemd would stop these units with the agent; remove their BindsTo="));
        }
        if now.is_stranded {
            let unknown = if now.agent.is_null() { "services, checks and sessions" } else { "sessions" };
            plan.warnings.push(format!("Consul's agent has no servers, so its {unknown} can't be compared afterwards"));
        }
        plan.add_tokens(&settings);
        plan.add_checks(&settings, now);
        match now.program {
            Program::Consul => {
                plan.warnings.extend(settings.warnings.clone());
                plan.warnings.extend(local.agent.validate(&settings).map_err(|errors| errors.to_string())?);
                plan.add_quorate(local, process, now).await?;
                let failing = checks::failing(&settings, &plan.directory, now).await?.join(", ");
                if !failing.is_empty() {
                    plan.lose("checks", format!("the health of these checks, which fail with Quorate: {failing}"));
                }
            }
            Program::Quorate => plan.add_consul(local, now).await?,
        }
        Ok(plan)
    }

    async fn add_quorate(&mut self, local: &Local<'_>, process: &Process, now: &Holdings) -> Result<(), String> {
        let commands = local.unit.commands(&[local.lasting.clone(), local.killing.clone()]).await?;
        let is_consul = |program: &str| find(program).is_some_and(|path| path == process.program);
        if !commands.program().is_some_and(is_consul) {
            let program = process.program.display();
            self.obstacles
                .push(format!("the unit starts {program} through a different program; let ExecStart name it"));
        }
        // Other characters would need systemd's quoting.
        let is_plain = |path: &&str| path.chars().all(|it| it.is_ascii_alphanumeric() || "/._-+".contains(it));
        let quorate = self.quorate.to_str().filter(is_plain).ok_or("install this program in /usr/local/bin first")?;
        if systemd::output(Command::new(quorate).arg("version").uid(process.user).gid(process.group)).await.is_err() {
            self.obstacles.push(format!("the agent's user can't run {quorate}; install it in /usr/local/bin"));
        }
        if capabilities(&process.program).is_some_and(|needed| capabilities(&self.quorate) != Some(needed)) {
            let program = process.program.display();
            self.obstacles
                .push(format!("{program} has capabilities (see getcap); give {quorate} the same with setcap"));
        }
        for (path, later) in local.unit.overriding(&local.lasting).await? {
            if later.programs().any(|(_, program)| is_consul(program)) {
                self.obstacles.push(format!("{path} would override the new drop-in; put 50- before its name"));
            }
        }
        if commands.programs().any(|(key, _)| key == "ExecStartPre") {
            self.warnings
                .push("there is no agent while ExecStartPre runs; if that takes seconds, locks end".to_owned());
        }
        let directory = self.directory.to_str().filter(|it| !it.contains(['\n', '\r', '\\']));
        let comment = directory.map_or_else(String::new, |it| format!("{DIRECTORY_COMMENT}{it}\n"));
        self.drop_in = Some(comment + &commands.replacing(is_consul, quorate));

        let has_grpc = ["GRPCPort", "GRPCTLSPort"].iter().any(|port| now.agent["DebugConfig"][port].as_i64() > Some(0));
        let proxies = now.services.iter().filter(|(_, service)| has_grpc && is_unserved(service));
        let proxies = Vec::from_iter(proxies.map(|(id, _)| format!("{id:?}")));
        if !proxies.is_empty() {
            self.lose(
                "envoy",
                format!(
                    "all or part of the configuration of these gateways and proxies, if they are Envoys: {}",
                    proxies.join(", ")
                ),
            );
        }
        Ok(())
    }

    async fn add_consul(&mut self, local: &Local<'_>, now: &Holdings) -> Result<(), String> {
        let commands = local.unit.commands(&[local.lasting.clone(), local.killing.clone()]).await?;
        let program = commands.program().unwrap_or_default();
        if !local.lasting.exists() {
            self.obstacles.push(format!("{} is missing, so this unit never ran Consul", local.lasting.display()));
        } else if find(program).is_none_or(|path| path == self.quorate) {
            self.obstacles.push(format!("Consul is no longer at {program}; install it there"));
        }
        let uses_consul = now.agent["Stats"]["consul"]["server_kind"] == "consul";
        self.is_forced = !uses_consul && now.agent["Member"]["Tags"]["consul_agents"].is_string();
        if !uses_consul && !self.is_forced {
            let problem =
                "this agent uses Quorate's servers; run `quorate migrate back`, or give them allow_consul_agents";
            self.obstacles.push(problem.to_owned());
        }
        Ok(())
    }

    fn add_tokens(&mut self, settings: &Settings) {
        if settings.acl.enforced.is_some() && !settings.acl.keeps_tokens {
            let text = "any tokens from `acl set-agent-token`, since Consul saves and reads them only with acl.enable_token_persistence";
            self.lose("agent-tokens", text.to_owned());
        }
    }

    /// Consul starts a check as critical, unless it has a report for it. A registered check can be helped, but one in a
    /// file needs a `status`, and Consul creates a sidecar's default checks anew.
    fn add_checks(&mut self, settings: &Settings, now: &Holdings) {
        let definitions = &settings.definitions;
        let in_files = definitions.services.iter().flat_map(|service| &service.checks).chain(&definitions.checks);
        let in_files = BTreeMap::from_iter(in_files.map(|check| (&check.id, check.status)));
        let mut without_status = Vec::new();
        let mut of_sidecars = Vec::new();
        for (id, check) in now.checks.iter().filter(|(_, check)| check["Type"] != "ttl") {
            match in_files.get(id) {
                Some(None | Some(CheckStatus::Critical)) => without_status.push(id),
                None if text(&check["ServiceID"]).ends_with(SIDECAR_SUFFIX) => of_sidecars.push(id),
                _ => {}
            }
        }
        self.add_sessions(now, without_status, "these checks, unless you add status = \"passing\" to their files");
        self.add_sessions(now, of_sidecars, "these checks of sidecars, which Consul may start as critical");
    }

    /// Notes the sessions that end if Consul starts these checks as critical.
    fn add_sessions(&mut self, now: &Holdings, mut reset: Vec<&String>, description: &str) {
        reset.retain(|id| now.sessions.values().any(|checks| checks.contains(id)));
        if reset.is_empty() {
            return;
        }
        let text = format!("the sessions that depend on {description}: {reset:?}");
        if now.program == Program::Consul {
            return self.warnings.push(format!("if the move fails, going back ends {text}"));
        }
        let doomed = now.sessions.iter().filter(|(_, checks)| checks.iter().any(|id| reset.contains(&id)));
        self.doomed_sessions.extend(doomed.map(|(id, _)| id.clone()));
        self.lose("sessions", text);
    }

    fn lose(&mut self, id: &str, text: String) {
        self.losses.push(Loss { id: id.to_owned(), text });
    }

    pub(super) fn text(&self, local: &Local<'_>) -> String {
        let name = &local.unit.name;
        let path = local.lasting.display();
        let change = match &self.drop_in {
            Some(text) => format!("Write {path}:\n\n      {}\n", text.trim_end().replace('\n', "\n      ")),
            None => format!("Update Consul's files in {}, and remove {path}", self.directory.display()),
        };
        let steps = [
            format!("Kill the agent of {name}, so that it doesn't leave the cluster"),
            change,
            format!("Start {name}, and wait until it reaches its servers, with {}", self.summary),
        ];
        format!("{}\n{}", list("Plan:", &steps), list("Warnings:", &self.warnings))
    }
}

/// The file that systemd would run for this word.
fn find(program: &str) -> Option<PathBuf> {
    const PATH: [&str; 6] = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];
    PATH.iter().find_map(|directory| Path::new(directory).join(program).canonicalize().ok().filter(|it| it.is_file()))
}

/// What `setcap` has given a program.
fn capabilities(program: &Path) -> Option<Vec<u8>> {
    let mut bytes = [0; 64];
    let length = rustix::fs::getxattr(program, "security.capability", &mut bytes).ok()?;
    Some(bytes[..length].to_vec())
}

/// Whether an Envoy with this registration needs more than Quorate serves.
fn is_unserved(service: &serde_json::Value) -> bool {
    use quorate_mesh::Tree as _;
    let proxy = &service["Proxy"];
    service.text("Kind") == "api-gateway"
        || service["Meta"].has("consul-wan-federation")
        || proxy.text("MutualTLSMode") == "permissive"
        || proxy.has("EnvoyExtensions")
        || proxy.items("Upstreams").iter().any(|upstream| upstream.has("DestinationPeer"))
}
