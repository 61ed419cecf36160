//! Carries out mutations on the leader. The user's permissions have been checked.

pub(crate) mod edits;

use quorate_failover::{Controller, Refactored, Refactoring};
use quorate_topology::{AuditEntry, Kind, Policy, Refused, Registry, Request};
use serde::Serialize;
use serde_json::{Value, json};

use crate::answer::{Answer, Outcome, refused};
use crate::arguments::Arguments;
use crate::call::Call;
use crate::wire::{self, Instances};

/// Changes a copy of the registry, which is dropped if this fails.
pub(crate) type Edit = fn(&mut Editing, &Arguments) -> Result<Edited, Refused>;

/// What an [`Edit`] works on.
pub(crate) struct Editing<'a> {
    pub(crate) registry: &'a mut Registry,
    pub(crate) policy: &'a Policy,
    pub(crate) user: &'a str,
    pub(crate) now_ms: u64,
}

/// What an [`Edit`] has done.
pub(crate) struct Edited {
    /// For the envelope and for the audit.
    message: String,
    details: Value,
}

impl Editing<'_> {
    /// Makes an edit, and notes it in the audit.
    pub(crate) fn apply(mut self, edit: Edit, arguments: &Arguments) -> Outcome {
        let key = arguments.server.as_ref().map(|name| self.registry.canonical(name).clone());
        let Edited { message, details } = edit(&mut self, arguments)?;
        let answer = Answer::ok(&message, details);
        let who = self.user.to_owned();
        let operation = arguments.operation.to_owned();
        self.registry.note(AuditEntry { at_ms: self.now_ms, who, operation, key, message });
        Ok(answer)
    }
}

pub(crate) async fn edit(controller: &Controller, user: &str, edit: Edit, arguments: &Arguments) -> Outcome {
    let policy = controller.policy();
    let change =
        controller.change(|registry, now_ms| Editing { registry, policy, user, now_ms }.apply(edit, arguments));
    change.await.map_err(refused)
}

/// Writes a request into the audit before it is carried out, so that it is there whatever comes of it.
pub(crate) async fn note(controller: &Controller, call: &Call, arguments: &Arguments) -> Result<(), Refused> {
    let change = controller.change(|registry, at_ms| {
        let key = arguments.server.as_ref().map(|name| registry.canonical(name).clone());
        let who = call.user.clone();
        let operation = arguments.operation.to_owned();
        registry.note(AuditEntry { at_ms, who, operation, key, message: format!("requested {}", call.target) });
        Ok(())
    });
    change.await.map_err(refused)
}

pub(crate) async fn refactor(controller: &Controller, user: &str, refactoring: Refactoring) -> Outcome {
    use Refactoring::{MoveReplicasByGtid, MoveUpReplicas, Regroup, RegroupByGtid, RelocateReplicas, RepointReplicas};
    let Refactored { servers, lines, failures } =
        controller.refactor(user, refactoring.clone()).await.map_err(refused)?;
    let picture = controller.picture();
    let policy = controller.policy();
    let subject = picture.registry.canonical(refactoring.key());
    let first = servers.first().unwrap_or(subject);
    let verdict = if failures.is_empty() { "is done" } else { "is only partly done" };
    let notes = failures.iter().map(|(key, reason)| format!("{key} was not moved: {reason}")).chain(lines);
    let message = notes.fold(format!("{} of {subject} {verdict}", refactoring.name()), |all, note| all + "; " + &note);
    let is_whole = failures.is_empty();
    Ok(match refactoring {
        RelocateReplicas(..) | MoveUpReplicas(..) | MoveReplicasByGtid(..) | RepointReplicas(..) => {
            envelope(is_whole, message, Instances { keys: servers.iter().collect(), picture: &picture, policy })
        }
        Regroup(_) | RegroupByGtid(_) => envelope(is_whole, message, wire::key(first)),
        _ => envelope(is_whole, message, wire::instance(first, &picture, policy)),
    })
}

fn envelope(is_success: bool, message: String, details: impl Serialize) -> Answer {
    if is_success { Answer::ok(message, details) } else { Answer::error_with(message, details) }
}

pub(crate) async fn locate_errant(controller: &Controller, user: &str, arguments: &Arguments) -> Outcome {
    let key = arguments.server()?;
    let found = controller.refactor(user, Refactoring::LocateErrant(key.clone())).await.map_err(refused)?;
    Ok(Answer::ok(format!("Binary logs of {key} with errant transactions"), found.lines))
}

/// A mutation that the controller makes in several steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Discover,
    Refresh,
    /// Writes the keys that name primaries again.
    Publish,
    /// Does what the analysis calls for.
    Recover,
    RecoverWithoutHooks,
    /// A graceful takeover by the server that is named, or by the only replica.
    Takeover,
    /// A graceful takeover by the server that is named, or by the best replica.
    TakeoverByAny,
    /// Replaces a primary whatever its state.
    Force,
    /// Begins to replace a server's data by a donor's.
    Rebuild,
}

impl Operation {
    pub(crate) async fn run(self, controller: &Controller, call: &Call, arguments: &Arguments) -> Outcome {
        note(controller, call, arguments).await?;
        let instance = |key| wire::instance(key, &controller.picture(), controller.policy());
        match self {
            Self::Discover => {
                let key = controller.discover(&arguments.server()?).await.map_err(refused)?;
                Ok(Answer::ok(format!("Instance discovered: {key}"), instance(&key)))
            }
            Self::Refresh => {
                let key = arguments.known_server(&controller.picture().registry)?;
                controller.probe(&key).await.map_err(refused)?;
                Ok(Answer::ok(format!("Instance refreshed: {key}"), wire::key(&key)))
            }
            Self::Publish => {
                let cluster = arguments.cluster_if_any(&controller.picture().registry)?.map(|cluster| cluster.id);
                let pairs = controller.publish(cluster).await.map_err(refused)?;
                let pairs: Vec<_> = pairs.iter().map(|(key, value)| json!({ "Key": key, "Value": value })).collect();
                Ok(Answer::ok(format!("Submitted {} keys", pairs.len()), pairs))
            }
            Self::Recover | Self::RecoverWithoutHooks => {
                self.recover(Kind::Failover, controller, call, arguments).await
            }
            Self::Takeover | Self::TakeoverByAny => self.recover(Kind::Takeover, controller, call, arguments).await,
            Self::Force => self.recover(Kind::Forced, controller, call, arguments).await,
            Self::Rebuild => {
                let registry = &controller.picture().registry;
                let key = arguments.known_server(registry)?;
                let donor = arguments.other.as_ref().map(|it| registry.canonical(it));
                controller.rebuild(&call.user, &key, donor, arguments.switch("force")?).await.map_err(refused)?;
                Ok(Answer::ok(format!("The rebuild of {key} has begun"), wire::key(&key)))
            }
        }
    }

    async fn recover(self, kind: Kind, controller: &Controller, call: &Call, arguments: &Arguments) -> Outcome {
        let picture = controller.picture();
        let key = match kind {
            Kind::Failover => arguments.known_server(&picture.registry)?,
            _ => arguments.cluster(&picture.registry)?.primary.clone(),
        };
        let candidate = arguments.other.clone();
        if self == Self::Takeover && candidate.is_none() && picture.replicas(&key).len() > 1 {
            return Err(Refused(format!(
                "GracefulMasterTakeover: target instance not indicated, and {key} has several replicas; name one, or use \
                 graceful-master-takeover-auto"
            )));
        }
        let runs_hooks = self != Self::RecoverWithoutHooks && !arguments.switch("skipProcesses")?;
        let request = Request { kind, key: key.clone(), candidate, runs_hooks, who: call.user.clone() };
        let recovery = controller.recover(request).await.map_err(refused)?;
        let operation = arguments.operation;
        let details = wire::recovery(&recovery, &controller.picture(), controller.policy());
        let loss = Some(recovery.lost_transactions).filter(|count| *count > 0);
        let loss = loss.map(|count| format!("; at least {count} transactions are lost")).unwrap_or_default();
        Ok(match (&recovery.failure, &recovery.successor) {
            (Some(failure), _) => Answer::error_with(format!("{operation} of {key} has failed: {failure}"), details),
            (None, None) => Answer::error_with(format!("{operation} of {key}: no instance promoted"), details),
            (None, Some(successor)) if !recovery.faults.is_empty() => Answer::error_with(
                format!("{operation}: {successor} was promoted, but {}", recovery.faults.join("; ")),
                details,
            ),
            (None, Some(successor)) if kind == Kind::Failover => {
                Answer::ok(format!("Recovery executed on {key}{loss}"), wire::key(successor))
            }
            (None, Some(successor)) => Answer::ok(format!("{operation}: {successor} was promoted{loss}"), details),
        })
    }
}
