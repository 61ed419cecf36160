//! Reports as text. Queries of users are answered by everyone who is asked.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use quorate_gossip::pool::{Member, Report, Response};
use quorate_gossip::wire::serf::KeyAnswer;

use crate::pools::world::World;

/// The reports, and who made each. Equal reports of one member count how often.
#[derive(Default)]
pub(crate) struct Reports(BTreeMap<String, BTreeMap<String, usize>>);

impl Reports {
    fn add(&mut self, name: &str, report: String) {
        *self.0.entry(report).or_default().entry(name.to_owned()).or_default() += 1;
    }

    /// Takes all of them as text.
    pub(crate) fn take(&mut self) -> String {
        let mut text = String::new();
        for (report, by) in std::mem::take(&mut self.0) {
            let by: BTreeSet<String> = by
                .into_iter()
                .map(|(name, times)| if times == 1 { name } else { format!("{name} ({times} times)") })
                .collect();
            let by = by.into_iter().collect::<Vec<_>>().join(", ");
            // Writing to a String can't fail.
            let _ = writeln!(text, "{by}: {report}");
        }
        text
    }
}

/// A member in one line.
pub(crate) fn describe(member: &Member) -> String {
    let tags: Vec<String> = member.tags().iter().map(|(tag, value)| format!(" {tag}={value}")).collect();
    format!("{} {} {}{}", member.name(), member.address(), member.status, tags.concat())
}

impl World {
    pub(crate) fn hear(&mut self, name: &str, report: Report) {
        let now = self.now;
        let text = match report {
            Report::Joined(member) => format!("{} joined", member.name()),
            Report::Changed(member) => format!("changed: {}", describe(&member)),
            Report::Failed(member) => format!("{} failed", member.name()),
            Report::Left(member) => format!("{} left", member.name()),
            Report::Reaped(member) => format!("{} is forgotten", member.name()),
            Report::TableFull(node) => format!("no room for {node}"),
            Report::Conflict { node, known, other } => format!("{node} is at {known} and at {other}"),
            Report::NameLost => "lost its name".to_owned(),
            Report::RoundTrip(_) => return,
            Report::Event(_, event) => format!("event {} {:?}", event.name, event.payload),
            Report::Asked(asked) => {
                let text = format!("asked {} {:?} by {}", asked.name, asked.payload, asked.from);
                let answer = format!("{name} heard {}", asked.name).into();
                self.pool(name).answer(now, asked, answer).unwrap();
                text
            }
            Report::KeysAsked { question, key, asked } => {
                let answer = KeyAnswer { is_done: true, ..KeyAnswer::default() };
                self.pool(name).answer(now, asked, answer.encode()).unwrap();
                format!("{question:?} {key:?}")
            }
            Report::Responded(_, Response::Received(from)) => format!("{from} confirms"),
            Report::Responded(_, Response::Answered(from, payload)) => format!("{from} answers {payload:?}"),
            Report::QueryEnded(_) => "its query ended".to_owned(),
            Report::Rejoin(through) => {
                let other = self.hosts.iter().find(|(_, host)| host.address == through).map(|(name, _)| name.clone());
                let result = self.exchange(name, &other.expect("it is known"), true);
                format!("rejoins through {through}: {}", result.err().unwrap_or_else(|| "done".to_owned()))
            }
            Report::Departed => "departed".to_owned(),
        };
        self.reports.add(name, text);
    }
}
