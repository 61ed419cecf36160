//! What configuration files define in addition to settings: services, checks and watches, and what they mean.
//!
//! Services and checks belong to the agent: [`Definitions`] converts them to its types and asks it whether it would
//! accept them. [`watches`] handles the watches. An error is reported by file, line and key.

use std::collections::{HashMap, HashSet};
use std::slice;
use std::sync::Arc;

use quorate_agent::machine::Machine;
use quorate_agent::{AgentError, CheckDefinition, ServiceDefinition, Settings as AgentSettings};
use quorate_api::definition::check_from_file;
use quorate_hcl::{Kind as Tree, Member, Object, Value};
use quorate_state::{CheckStatus, MEMBERSHIP_CHECK, SERVER_SERVICE};

use super::ConfigError;
use super::definition::{Definition, DefinitionKind, service_of};
use super::findings::{Finding, Findings};
use super::watches::{self, Watch};

/// What a server registers about itself, and nobody else may define.
pub const OF_THE_SERVER: [&str; 2] = [SERVER_SERVICE, MEMBERSHIP_CHECK];

/// The service that snapshot agents register, unless they are configured otherwise.
pub const SNAPSHOT_SERVICE: &str = "consul-snapshot";

/// The name of the check in which the leading snapshot agent reports its last attempt.
pub const SNAPSHOT_CHECK: &str = "Consul Snapshot Agent Saving Snapshots";

/// All definitions, as they are written and as the agent runs them.
#[derive(Clone, PartialEq, derive_more::Debug)]
#[debug("{written:?}")]
pub struct Definitions {
    written: Vec<Definition>,
    /// The services of this host, in the order of the files.
    pub services: Vec<ServiceDefinition>,
    /// The checks that are defined outside of services.
    pub checks: Vec<CheckDefinition>,
    pub watches: Vec<Watch>,
}

impl Definitions {
    /// Converts these definitions. Invalid ones are reported as findings.
    pub(super) fn of(mut written: Vec<Definition>, may_have_mesh: bool, findings: &mut Findings) -> Self {
        written.retain_mut(|definition| definition.settle(findings));
        findings.errors.extend(contradictions(&written));
        let mut services = Vec::new();
        let mut checks = Vec::new();
        let mut watches = Vec::new();
        // Drop invalid definitions, so that the rest line up with their converted forms.
        written.retain(|definition| {
            let taken = definition.check().and_then(|()| {
                match definition.kind {
                    DefinitionKind::Service => services.push(definition.service(may_have_mesh)?),
                    DefinitionKind::Check => checks.push(definition.check_of_its_own()?),
                    DefinitionKind::Watch => watches.push(watches::of(definition)?),
                }
                Ok(())
            });
            let Err(error) = taken else { return true };
            findings.errors.push(error);
            if definition.kind == DefinitionKind::Service {
                findings.unread.insert("services");
            }
            false
        });
        findings.errors.extend(watches::too_many(watches.len()));
        Self { written, services, checks, watches }
    }

    /// Checks whether a fresh agent with these settings would accept the definitions. With `may_have_others`, a check
    /// may belong to a service that is not defined here.
    pub(super) fn admit(&self, settings: AgentSettings, may_have_others: bool) -> Vec<Finding> {
        let agent = AgentSettings { protected: OF_THE_SERVER.map(str::to_owned).into(), ..settings };
        let machine = Machine::new(Arc::new(agent), 0);
        if !may_have_others {
            return self.refused(|services, checks| machine.refusal_of_files(services, checks));
        }
        let named: HashSet<&str> = self.services.iter().flat_map(ServiceDefinition::ids).collect();
        let without_unknown = |check: &CheckDefinition| {
            let mut check = check.clone();
            if !named.contains(&*check.service_id) {
                check.service_id.clear();
            }
            check
        };
        self.refused(|services, checks| {
            let checks: Vec<CheckDefinition> = checks.iter().map(without_unknown).collect();
            machine.refusal_of_files(services, &checks)
        })
    }

    /// A warning for each check of a service that no file defines.
    pub(super) fn undefined_services(&self) -> impl Iterator<Item = Finding> {
        let named: HashSet<&str> = self.services.iter().flat_map(ServiceDefinition::ids).collect();
        self.written.iter().filter(|one| one.kind == DefinitionKind::Check).filter_map(move |check| {
            let id = check.text("service_id").filter(|id| !id.is_empty() && !named.contains(id))?;
            let problem =
                format!("no file defines the service {id:?}; the agent starts only if it was registered over HTTP");
            Some(check.finding("service_id", problem))
        })
    }

    /// An error if the agent, which `refusal_of_files` asks, would refuse any of them.
    pub fn refusal(
        &self,
        refusal_of_files: impl Fn(&[ServiceDefinition], &[CheckDefinition]) -> Option<(String, AgentError)>,
    ) -> Result<(), ConfigError> {
        let refused = self.refused(refusal_of_files);
        if refused.is_empty() { Ok(()) } else { Err(ConfigError::of(refused)) }
    }

    /// All that the agent would refuse.
    fn refused(
        &self,
        refusal_of_files: impl Fn(&[ServiceDefinition], &[CheckDefinition]) -> Option<(String, AgentError)>,
    ) -> Vec<Finding> {
        let Some((_, first)) = refusal_of_files(&self.services, &self.checks) else { return Vec::new() };
        // At least one of them: each is asked about alone.
        let mut refused = Vec::new();
        let written = |kind| self.written.iter().filter(move |one| one.kind == kind);
        for (service, definition) in self.services.iter().zip(written(DefinitionKind::Service)) {
            let refusal = refusal_of_files(slice::from_ref(service), &[]);
            refused.extend(refusal.map(|(_, error)| definition.refused(&error)));
        }
        for (check, definition) in self.checks.iter().zip(written(DefinitionKind::Check)) {
            let service = self.services.iter().find(|service| service.ids().any(|id| id == check.service_id));
            // Without its checks: those are the service's affair.
            let service = service.map(|service| ServiceDefinition { checks: Vec::new(), ..service.clone() });
            let refusal = refusal_of_files(service.as_slice(), slice::from_ref(check));
            refused.extend(refusal.map(|(_, error)| definition.refused(&error)));
        }
        if refused.is_empty() {
            refused.push(Finding::new(first.to_string()));
        }
        refused
    }
}

impl Definition {
    /// Fixes minor errors whose intent is clear, with a warning. Returns whether to keep the definition.
    fn settle(&mut self, Findings { errors, warnings, .. }: &mut Findings) -> bool {
        if let Some(key) = self.key_of_the_server() {
            const PROBLEM: &str = "servers register the service \"consul\" themselves";
            if self.values.members.iter().all(|member| ["id", "name"].contains(&&*member.key)) {
                warnings.push(self.finding(key, format_args!("{PROBLEM}, so this definition adds nothing")));
            } else {
                errors.push(self.finding(key, format_args!("{PROBLEM}; use a different id")));
            }
            return false;
        }
        warnings.extend(self.name_by_id());
        warnings.extend(self.take_unreachable_address());
        self.take_unknown_statuses(errors);
        if self.kind == DefinitionKind::Watch && self.asks("handler") {
            warnings.push(self.finding("handler", "it is deprecated; use \"args\""));
        }
        true
    }

    /// The key that makes this definition the `consul` service, or a check of that service.
    fn key_of_the_server(&self) -> Option<&'static str> {
        let key = match self.kind {
            DefinitionKind::Service if self.asks("id") => "id",
            DefinitionKind::Service => "name",
            DefinitionKind::Check => "service_id",
            DefinitionKind::Watch => return None,
        };
        Some(key).filter(|key| self.text(key) == Some(SERVER_SERVICE))
    }

    /// Uses the id as the name of an unnamed check.
    fn name_by_id(&mut self) -> Option<Finding> {
        if self.kind != DefinitionKind::Check || self.asks("name") || !self.asks("id") {
            return None;
        }
        let id = self.values.get("id")?.clone();
        self.values.members.retain(|member| member.key != "name");
        self.values.members.push(Member { key: "name".to_owned(), ..id });
        Some(self.finding("id", "the check has no \"name\", so its id is used"))
    }

    /// Removes a service's wildcard address: the node's address is what was meant.
    fn take_unreachable_address(&mut self) -> Option<Finding> {
        let is_any = matches!(self.text("address"), Some("0.0.0.0" | "::" | "[::]"));
        if self.kind != DefinitionKind::Service || !is_any {
            return None;
        }
        let warning = self.finding("address", "nobody can reach this address, so the service has that of the node");
        self.values.members.retain(|member| member.key != "address");
        Some(warning)
    }

    /// Refuses first statuses of checks that mean nothing, and removes them. Capitals don't matter.
    fn take_unknown_statuses(&mut self, errors: &mut Vec<Finding>) {
        let file = self.file.clone();
        for check in self.check_values() {
            check.members.retain_mut(|member| {
                let (true, Tree::Text(status)) = (member.key == "status", &mut member.value.kind) else { return true };
                *status = status.trim().to_ascii_lowercase();
                let is_known = status.is_empty() || CheckStatus::from_word(status).is_some();
                if !is_known {
                    let problem = format_args!("\"status\": {status:?} is none of passing, warning and critical");
                    errors.push(Finding::at(&file, member.line, problem));
                }
                is_known
            });
        }
    }

    /// The values of each check: of this one, or of those of a service.
    fn check_values(&mut self) -> Vec<&mut Object> {
        fn object(value: &mut Value) -> Option<&mut Object> {
            match &mut value.kind {
                Tree::Object(object) => Some(object),
                _ => None,
            }
        }
        match self.kind {
            DefinitionKind::Watch => Vec::new(),
            DefinitionKind::Check => vec![&mut self.values],
            DefinitionKind::Service => {
                let members = self.values.members.iter_mut();
                let checks = members.flat_map(|member| match (member.key.as_str(), &mut member.value) {
                    ("checks", Value { kind: Tree::List(checks), .. }) => checks.as_mut_slice(),
                    ("check", check) => std::slice::from_mut(check),
                    _ => &mut [],
                });
                checks.filter_map(object).collect()
            }
        }
    }

    fn service(&self, may_have_mesh: bool) -> Result<ServiceDefinition, Finding> {
        const SIDECAR: &str = "connect.sidecar_service";
        if self.has(SIDECAR) && !may_have_mesh {
            return Err(self.finding(SIDECAR, "it needs connect { enabled = true }"));
        }
        if let Some(key) = ["address", "port"].into_iter().find(|key| self.asks(key))
            && self.asks("socket_path")
        {
            return Err(self.finding("socket_path", format_args!("not together with {key:?}: a service has one place")));
        }
        if let Some(finding) = self.own_token_of_check() {
            return Err(finding);
        }
        service_of(&self.json()).map_err(|problem| self.blame(&problem))
    }

    fn check_of_its_own(&self) -> Result<CheckDefinition, Finding> {
        let check = check_from_file(&self.json()).map_err(|error| self.blame(&error.to_string()))?;
        check.try_into().map_err(|error: quorate_agent::DefinitionError| self.blame(&error.to_string()))
    }

    /// What has to hold for any agent.
    fn check(&self) -> Result<(), Finding> {
        let has = |key| self.text(key).is_some_and(|text| !text.is_empty());
        match self.kind {
            DefinitionKind::Service | DefinitionKind::Check if !has("name") => {
                Err(self.finding("name", "it has no \"name\""))
            }
            DefinitionKind::Watch if !has("type") => Err(self.finding("type", "it has no \"type\"")),
            DefinitionKind::Watch => self.check_handler(),
            _ => Ok(()),
        }
    }

    /// A watch in a file has exactly one handler.
    fn check_handler(&self) -> Result<(), Finding> {
        let is_script = match self.text("handler_type").unwrap_or("script") {
            "script" | "" => true,
            "http" => false,
            other => {
                return Err(self.finding("handler_type", format_args!("{other:?}: it must be script or http")));
            }
        };
        let script = self.values.get("args").is_some();
        let shell = self.values.get("handler").is_some();
        match (is_script, script, shell) {
            (true, true, true) => Err(self.finding("args", "not together with \"handler\", which says the same")),
            (true, false, false) => {
                Err(self.finding("", "it has no handler: \"args\", or \"handler_type\" = \"http\""))
            }
            (false, ..) if self.values.get("http_handler_config").is_none() => {
                Err(self.finding("handler_type", "it has no \"http_handler_config\""))
            }
            (true, ..) if self.has("http_handler_config") => {
                Err(self.finding("http_handler_config", "it needs \"handler_type\" = \"http\""))
            }
            (false, ..) if self.asks("args") || self.asks("handler") => {
                Err(self.finding("handler_type", "an HTTP handler runs no command; remove \"args\" and \"handler\""))
            }
            _ => Ok(()),
        }
    }
}

/// An error for each service or check that would replace a different one with its id.
fn contradictions(written: &[Definition]) -> Vec<Finding> {
    let mut seen = HashMap::new();
    let mut errors = Vec::new();
    for definition in written.iter().filter(|definition| definition.kind != DefinitionKind::Watch) {
        let key = if definition.asks("id") { "id" } else { "name" };
        let Some(id) = definition.text(key) else { continue };
        let kind = definition.kind.name();
        if let Some(earlier) = seen.insert((kind, id), definition).filter(|it| it.json() != definition.json()) {
            let place = format!("{}:{}", earlier.file.display(), earlier.line);
            let problem = format_args!("the {kind} at {place} has the id {id:?} too; give each an \"id\" of its own");
            errors.push(definition.finding(key, problem));
        }
    }
    errors
}
