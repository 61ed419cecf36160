//! `members` and `info`.

use std::collections::BTreeMap;

use quorate_protocol::tags::quorate_build;
use regex::Regex;
use serde::Deserialize;

use super::connect::get;
use super::hidden;
use super::output::{Failure, no_arguments, print, print_block, table};
use crate::exit;
use crate::flags::{BareFlags, MembersFlags};

/// A member, as the API returns it.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Member {
    name: String,
    addr: String,
    port: u16,
    tags: Option<BTreeMap<String, String>>,
    status: i64,
}

/// Prints the members as a table.
pub(super) async fn members(flags: MembersFlags) -> Result<(), Failure> {
    let status = Regex::new(&flags.status).map_err(Failure::of("Failed to compile status regexp"))?;
    let client = flags.http.local_client().await?;
    let mut parameters = vec![("segment", flags.segment.as_str())];
    if flags.wan.unwrap_or(false) {
        parameters.push(("wan", "1"));
    }
    parameters.extend(flags.filter.as_deref().map(|filter| ("filter", filter)));
    let path = "/v1/agent/members";
    // The answer is `null` if there is no such pool.
    let members: Option<Vec<Member>> =
        get(&client, path, &parameters, &flags.http.query(), "Error retrieving members").await?;
    hidden::warn(&client, "node", "").await;
    let mut members = members.unwrap_or_default();
    members.retain(|member| status.is_match(state(member.status)));
    if members.is_empty() {
        return Err(Failure::silent(exit::NO_MEMBERS));
    }
    for member in &mut members {
        member.complete(flags.segment == "_all");
    }
    // Servers first.
    members.sort_by_key(|member| (!member.is_server(), member.tag("segment").to_owned(), member.name.clone()));
    let is_detailed = flags.detailed.unwrap_or(false);
    let heading: &[&str] = if is_detailed {
        &["Node", "Address", "Status", "Tags"]
    } else {
        &["Node", "Address", "Status", "Type", "Build", "Protocol", "DC", "Partition", "Segment", "Quorate"]
    };
    let rows = members.iter().map(|member| if is_detailed { member.details() } else { member.summary() });
    print_block(table(heading, rows))
}

impl Member {
    /// Adds the tags that Consul's agents leave out. Servers are in all segments.
    fn complete(&mut self, has_all_segments: bool) {
        let is_server = self.is_server();
        let tags = self.tags.get_or_insert_default();
        tags.entry("ap".to_owned()).or_insert_with(|| "default".to_owned());
        let segment = tags.entry("segment".to_owned()).or_default();
        match has_all_segments && is_server {
            true => "<all>".clone_into(segment),
            false if segment.is_empty() => "<default>".clone_into(segment),
            false => {}
        }
    }

    fn is_server(&self) -> bool {
        self.tag("role") == "consul"
    }

    fn tag(&self, name: &str) -> &str {
        self.tags.as_ref().and_then(|tags| tags.get(name)).map_or("", String::as_str)
    }

    fn address(&self) -> String {
        if self.addr.contains(':') {
            format!("[{}]:{}", self.addr, self.port)
        } else {
            format!("{}:{}", self.addr, self.port)
        }
    }

    fn summary(&self) -> Vec<String> {
        let kind = match self.tag("role") {
            "consul" => "server",
            "node" => "client",
            _ => {
                let cells = [&*self.name, &self.address(), state(self.status), "unknown", "", "", "", "", "", ""];
                return cells.map(str::to_owned).to_vec();
            }
        };
        let build = match self.tag("build").split(':').next() {
            None | Some("") => "< 0.3",
            Some(build) => build,
        };
        let address = self.address();
        let cells = [
            &self.name,
            &address,
            state(self.status),
            kind,
            build,
            self.tag("vsn"),
            self.tag("dc"),
            self.tag("ap"),
            self.tag("segment"),
            &self.quorate_build(),
        ];
        cells.iter().map(|cell| (*cell).to_owned()).collect()
    }

    /// The release and commit of Quorate that it runs; a hyphen if it runs Consul.
    fn quorate_build(&self) -> String {
        let build = self.tags.as_ref().and_then(quorate_build);
        build.map_or_else(|| "-".to_owned(), |build| build.to_string())
    }

    fn details(&self) -> Vec<String> {
        let tags = self.tags.iter().flatten().map(|(name, value)| format!("{name}={value}"));
        let tags: Vec<String> = tags.collect();
        vec![self.name.clone(), self.address(), state(self.status).to_owned(), tags.join(",")]
    }
}

fn state(number: i64) -> &'static str {
    match number {
        0 => "none",
        1 => "alive",
        2 => "leaving",
        3 => "left",
        _ => "failed",
    }
}

/// Prints the agent's statistics by component.
pub(super) async fn info(flags: BareFlags) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    let agent = flags.http.local_client().await?.agent_self().await.map_err(Failure::of("Error querying agent"))?;
    for (part, values) in &agent.stats {
        print(format!("{part}:"))?;
        for (name, value) in values {
            print(format!("\t{name} = {value}"))?;
        }
    }
    Ok(())
}
