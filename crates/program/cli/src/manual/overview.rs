//! The program's page: its commands, and what holds for all of them.

use clap::Command;

use super::command::SharedFlags;
use super::{Block, Page, exit_codes, sentence};
use crate::exit;

const SYNTAX: &str = "Flags come after the command and before its arguments. `-flag=value`, `-flag value` and \
    `--flag=value` mean the same. A flag without a value is a switch, and `-switch=false` turns it off. A flag or an argument \
    that would have no effect is refused. A duration is a \
    number with a unit, such as `500ms`, `30s` or `1h30m`. `-help` prints a command's flags, and \
    `quorate completion` a script that completes them in your shell.";

const CONNECTION: &str = "Most commands send HTTP requests to an agent, by default to the one on this machine. A flag \
    overrides its environment variable, but a token from a file overrides any other token. \
    With neither an address nor a token, `/var/lib/quorate/management-token` is used if it can be read. `HTTP_PROXY` has no effect.";

const TENANT: &str = "These are for scripts that were written for Consul Enterprise. Quorate's servers have only the \
    namespace and the partition `default`.";

const ENVIRONMENT: &str = "The variables have Consul's names, so that one environment serves Quorate's commands and \
    Consul's client libraries. Those that have a flag are listed with it. These have none:";

const VARIABLES: [(&str, &str); 3] = [
    ("CONSUL_HTTP_SSL", "If it is `true`, connect with TLS, whatever the address says."),
    ("CONSUL_HTTP_SSL_VERIFY", "If it is `false`, accept any certificate from the agent."),
    ("CONSUL_HTTP_AUTH", "USER:PASSWORD, for a proxy in front of the agent that asks for basic authentication."),
];

pub(super) fn page(root: &Command, commands: &[Page], [connection, tenant]: &[SharedFlags; 2]) -> Page {
    let heading = |text: &str| Block::Heading(text.to_owned());
    let text = |text: &str| Block::Text(text.to_owned());
    let blocks = vec![
        Block::Verbatim("Usage: quorate COMMAND [OPTIONS] [ARGUMENTS]".to_owned()),
        text(SYNTAX),
        heading("Commands"),
        Block::Pages(commands.iter().map(|page| (page.name.clone(), page.summary.clone())).collect()),
        heading("Connection flags"),
        text(CONNECTION),
        Block::Terms("flag", connection.flags.clone()),
        heading("Tenant flags"),
        text(TENANT),
        Block::Terms("flag", tenant.flags.clone()),
        heading("Environment"),
        text(ENVIRONMENT),
        Block::Terms("variable", VARIABLES.map(|(name, meaning)| (name.to_owned(), meaning.to_owned())).into()),
        heading("Exit codes"),
        text("Some commands have more, which their pages list."),
        exit_codes(exit::general()),
    ];
    Page { name: root.get_name().to_owned(), summary: sentence(root.get_about()), blocks }
}
