//! What `migrate` tells the operator.

use quorate_migration::{Accepted, Assessment, Error, Loss, Outcome, Step};
use quorate_protocol::migration::{Kind, Overview, Participant};
use quorate_state::Phase;

use crate::command::output::columns;

const OBSTACLES: &str = "In the way:";
const LOSSES: &str = "Would be lost:";

pub(super) fn step(step: &Step) -> String {
    match step {
        Step::Check => "Checking the cluster".to_owned(),
        Step::AwaitLockDelays => "Waiting for lock delays to end; requests go on".to_owned(),
        Step::Hold => "Holding requests".to_owned(),
        Step::Stop(names) => format!("Stopping Consul on {names}"),
        Step::Watch(names) => format!("Making sure that Consul stays down on {names}"),
        Step::Fence => "Taking Consul's quorum away; from here on, Ctrl-C is ignored".to_owned(),
        Step::Save(name) => format!("Saving Consul's last state from {name}"),
        Step::AwaitStepDown(name) => format!("Waiting for {name} to step down, because it has an unfinished write"),
        Step::Restore(index) => format!("Restoring index {index} into Quorate's servers"),
        Step::Release => "Releasing requests to Quorate's servers".to_owned(),
        Step::HandBack => "Restoring into Consul's servers, and releasing requests to them".to_owned(),
        Step::AwaitAgents => "Waiting for the agents to confirm".to_owned(),
    }
}

fn phase(phase: Phase) -> &'static str {
    match phase {
        Phase::Consul => "The cluster uses Consul's servers.",
        Phase::ToQuorate => "Requests are held for the switch to Quorate's servers.",
        Phase::Quorate => "The cluster uses Quorate's servers.",
        Phase::ToConsul => "Requests are held for the move back to Consul's servers.",
    }
}

pub(super) fn list(heading: &str, items: &[String]) -> String {
    if items.is_empty() { format!("{heading} nothing") } else { format!("{heading}\n  - {}", items.join("\n  - ")) }
}

pub(super) fn assessment(now: Phase, assessment: &Assessment, accepted: &Accepted) -> String {
    let next = if now.origin() == Phase::Consul { "switch" } else { "back" };
    let findings = findings(&assessment.obstacles, &assessment.losses, accepted);
    format!("{} The next move is `{next}`.\n{findings}", phase(now))
}

pub(super) fn way_back(Assessment { obstacles, losses, .. }: &Assessment) -> String {
    let losses = Vec::from_iter(losses.iter().map(|loss| loss.text.clone()));
    format!("{}\n{}", list("In the way of going back:", obstacles), list("Would be lost by going back:", &losses))
}

pub(super) fn findings(obstacles: &[String], lost: &[Loss], accepted: &Accepted) -> String {
    format!("{}\n{}", list(OBSTACLES, obstacles), losses(lost, accepted))
}

fn losses(losses: &[Loss], accepted: &Accepted) -> String {
    let line = |loss: &Loss| match accepted.covers(loss) {
        true => format!("{} (accepted)", loss.text),
        false => format!("{} (-accept-loss={})", loss.text, loss.id),
    };
    list(LOSSES, &Vec::from_iter(losses.iter().map(line)))
}

pub(super) fn error(error: &Error) -> String {
    match error {
        Error::Obstacles(obstacles) => format!("{}\nThis run changed nothing.", list(OBSTACLES, obstacles)),
        Error::Losses(lost) => {
            let lost = losses(lost, &Accepted::NONE);
            format!("{lost}\nThis run changed nothing. To move all the same, add each of those flags.")
        }
        Error::Failed(reason) | Error::Finished(reason) => format!("Error: {reason}"),
    }
}

/// What to do after a failed move. Only `abort` may say to start Consul, since a request of this run may still arrive.
pub(super) fn advice(goal: Phase, now: Option<Phase>) -> String {
    let Some(now) = now else {
        return "The move may have happened. Start no Consul server; run this command again.".to_owned();
    };
    let advice = match now {
        _ if now == goal => "Run this command again to finish.",
        Phase::Consul => {
            "They take writes only if they still have a quorum.\n\
             Fix the cause, and run the switch again. Or run `quorate migrate abort`, which says how to start the stopped ones."
        }
        Phase::Quorate => "Start Consul's with empty data directories before you try again.",
        Phase::ToQuorate | Phase::ToConsul => {
            "Unless it runs elsewhere, run this command again, or `quorate migrate abort`."
        }
    };
    format!("{} {advice}", phase(now))
}

pub(super) fn outcome(goal: Phase, Outcome { held, unaware }: &Outcome) -> String {
    let mut text = phase(goal).to_owned();
    if let Some(held) = held {
        text += &format!(" This run held requests for {:.2}s.", held.as_secs_f64());
    }
    if let Some(names) = unaware {
        text += &format!("\nNot confirmed by {names}. They will follow when they reach Quorate's servers.");
    }
    if goal == Phase::Quorate {
        text += "\nNever start Consul's servers on their old data directories: move those aside now.";
    }
    text
}

pub(super) fn status(overview: &Overview) -> String {
    let remark = match overview.phase {
        Phase::Consul if !overview.note.is_empty() => {
            "\nA switch is unfinished. Run it again, or `quorate migrate abort`."
        }
        Phase::Consul if !overview.is_rehearsed => "\nAgents report after the first rehearsal.",
        Phase::Quorate if !overview.note.is_empty() => "\nRun the switch again, to stop Consul's last server.",
        _ => "",
    };
    let mut rows: Vec<_> = overview.members.iter().map(row).collect();
    rows.sort();
    rows.insert(0, ["Node", "Address", "Runs", "Status", "Epoch"].map(str::to_owned).to_vec());
    format!("{} The epoch is {}.{remark}\n\n{}", phase(overview.phase), overview.epoch, columns(&rows, "", 2))
}

/// The calls of Consul's agents and datacenters that were refused as unknown; `None` if there were none.
pub(super) fn unsupported(overview: &Overview) -> Option<String> {
    let counts = Vec::from_iter(overview.unsupported.iter().map(|(what, count)| format!("{what}: {count}")));
    (!counts.is_empty()).then(|| list("Calls of Consul that Quorate's servers have refused as unknown:", &counts))
}

pub(super) fn second_cluster(servers: &[String]) -> String {
    let names = servers.join(", ");
    format!("WARNING: Consul runs on {names}. What is written there is lost. Stop it, unless you are about to go back.")
}

fn row(member: &Participant) -> Vec<String> {
    let runs = match member.kind {
        Kind::ConsulServer => "Consul server",
        Kind::ConsulAgent => "Consul agent",
        Kind::QuorateServer => "Quorate server",
        Kind::QuorateAgent => "Quorate agent",
    };
    let status = match member.report {
        _ if !member.is_alive => "down",
        Some(report) if report.is_drained => "holding",
        _ => "alive",
    };
    let epoch = member.report.map_or("-".to_owned(), |report| report.epoch.to_string());
    vec![member.name.clone(), member.address.to_string(), runs.to_owned(), status.to_owned(), epoch]
}
