//! `operator upgrade`: whether an upgrade can still be undone, and finalizing it.

use serde::Deserialize;

use super::connect::{get, put};
use super::output::{Failure, print, print_block, table};
use crate::flags::{HttpFlags, UpgradeCommand};

const ROUTE: &str = "/v1/operator/upgrade";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Upgrade {
    state: State,
    active_format: u8,
    newest_format: u8,
    servers: Vec<Server>,
    waiting: Vec<Waiting>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Complete,
    Mixed,
    Pending,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Server {
    name: String,
    newest_format: Option<u8>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Waiting {
    format: u8,
    needed_for: String,
}

pub(super) async fn run(command: UpgradeCommand) -> Result<(), Failure> {
    match command {
        UpgradeCommand::Status(flags) => print_block(describe(&read(&flags).await?)),
        UpgradeCommand::Finalize(flags) => finalize(&flags).await,
    }
}

async fn read(flags: &HttpFlags) -> Result<Upgrade, Failure> {
    get(&flags.client().await?, ROUTE, &[], &flags.query(), "Error reading the state of the upgrade").await
}

async fn finalize(flags: &HttpFlags) -> Result<(), Failure> {
    let Upgrade { state, newest_format, .. } = read(flags).await?;
    let client = flags.client().await?;
    put(&client, &format!("{ROUTE}/finalize"), &[], Vec::new(), "Error finalizing the upgrade").await?;
    print(match state {
        State::Complete => format!("Nothing to finalize: format {newest_format} is active already"),
        State::Mixed | State::Pending => format!("Finalized the upgrade: format {newest_format} is active"),
    })
}

fn describe(Upgrade { state, active_format, newest_format, servers, waiting }: &Upgrade) -> String {
    let state = match state {
        State::Complete => "There is nothing to finalize.".to_owned(),
        State::Mixed => format!("Format {newest_format} waits until all servers read it."),
        State::Pending => format!(
            "Format {newest_format} waits until something needs it, or until you run quorate operator upgrade finalize."
        ),
    };
    let mut text =
        format!("Format {active_format} is active. Agents can go back to any release that reads it.\n{state}\n\n");
    let reads =
        |server: &Server| server.newest_format.map_or_else(|| "unknown".to_owned(), |format| format.to_string());
    let mut rows: Vec<_> = servers.iter().map(|server| vec![server.name.clone(), reads(server)]).collect();
    rows.sort();
    text += &table(&["Server", "NewestFormat"], rows);
    if !waiting.is_empty() {
        text += "\n\n";
        let rows = waiting.iter().map(|it| vec![it.format.to_string(), it.needed_for.clone()]);
        text += &table(&["Format", "NeededFor"], rows);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pending_upgrade_says_what_needs_it() {
        let upgrade = Upgrade {
            state: State::Pending,
            active_format: 12,
            newest_format: 13,
            servers: vec![Server { name: "a".into(), newest_format: Some(13) }],
            waiting: vec![Waiting { format: 13, needed_for: "widgets".into() }],
        };
        let expected = "Format 12 is active. Agents can go back to any release that reads it.\n\
            Format 13 waits until something needs it, or until you run quorate operator upgrade finalize.\n\n\
            Server  NewestFormat\na       13\n\nFormat  NeededFor\n13      widgets";
        assert_eq!(describe(&upgrade), expected);
    }
}
