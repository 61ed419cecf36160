//! A survey as the rules read it: each group becomes a few nodes.

use uuid::Uuid;

use crate::evidence::{ClockOffset, Examined, Fleet, Gap, Node, Role};
use crate::invalid::Naming;
use crate::survey::{Group, Survey};

impl Fleet {
    /// The fleet as a caller may see it. The names of client agents need a permission of their own.
    pub fn surveyed(survey: &Survey, naming: Naming) -> Self {
        let agents = survey.reports.iter().flat_map(|(report, group)| {
            let examined = Examined { report: report.clone(), clock: ClockOffset::default(), paths: Vec::new() };
            clients(group, naming, &Ok(examined))
        });
        let symptoms = survey.symptoms.iter().map(|(symptom, group)| {
            let servers = group.servers.iter().cloned().collect();
            (symptom.clone(), servers, clients(group, naming, &Err(Gap::NotInPool)))
        });
        Self { agents: agents.collect(), symptoms: symptoms.collect(), failure: None }
    }

    /// A fleet that could not be surveyed, for this reason.
    pub fn unknown(reason: String) -> Self {
        Self { failure: Some(reason), ..Self::default() }
    }

    /// How many client agents have sent a report.
    pub fn examined_count(&self) -> usize {
        self.agents.iter().map(Node::agent_count).sum()
    }
}

/// A node for each client agent that may be named, and one for the rest.
fn clients(group: &Group, naming: Naming, examined: &Result<Examined, Gap>) -> Vec<Node> {
    let node = |name: &str| Node { role: Role::Client, ..Node::new(Uuid::nil(), name, examined.clone()) };
    let named = group.clients.iter().filter(|_| naming == Naming::Named);
    let mut nodes: Vec<Node> = named.map(|name| node(name)).collect();
    let unnamed = group.client_count.saturating_sub(nodes.len());
    if unnamed > 0 {
        nodes.push(Node { unnamed, ..node("") });
    }
    nodes
}
