//! The flags of `failover`. They are those of orchestrator-client, with its short names.

mod table;

use clap::Args;

pub(crate) use self::table::{FAILOVER_COMMANDS, FailoverCommand, Form, Verb};
use super::{go_bool, go_port};

/// The examples, and the list of commands.
pub(crate) fn failover_help() -> String {
    let width = FAILOVER_COMMANDS.iter().map(|command| command.usage().len()).max().unwrap_or(0);
    let lines = FAILOVER_COMMANDS.iter().map(|command| format!("\n  {:width$}  {}", command.usage(), command.summary));
    format!(
        "Commands:{}\n\nExamples: quorate failover topology -a shop\n          \
         quorate failover relocate -i db3:3306 -d db2:3306",
        lines.collect::<String>()
    )
}

#[derive(Debug, Args)]
pub(crate) struct FailoverFlags {
    /// (-c) The command. It may also be given without a flag.
    #[arg(long, alias = "c")]
    pub(crate) command: Vec<String>,
    /// (-i) The database server; default ORCHESTRATOR_INSTANCE.
    #[arg(long, alias = "i", value_name = "HOST[:PORT]")]
    pub(crate) instance: Option<String>,
    /// (-d, -s) The new source, or the server to promote.
    #[arg(long, aliases = ["d", "s"], value_name = "HOST[:PORT]")]
    pub(crate) destination: Option<String>,
    /// (-D) The port of a database server that is named without one.
    #[arg(long, alias = "D", default_value = "3306", value_parser = go_port, value_name = "PORT")]
    pub(crate) default_port: u16,
    /// (-a) The cluster; default that of -instance.
    #[arg(long, alias = "a")]
    pub(crate) alias: Option<String>,
    /// (-o) Who is responsible for a downtime or a maintenance; default your user name.
    #[arg(long, alias = "o")]
    pub(crate) owner: Option<String>,
    /// (-r) The reason for a downtime, a maintenance or an acknowledgement.
    #[arg(long, alias = "r")]
    pub(crate) reason: Option<String>,
    /// (-u) How long a downtime or a maintenance lasts; default 10m.
    #[arg(long, alias = "u")]
    pub(crate) duration: Option<String>,
    /// (-R) prefer, neutral, prefer_not or must_not.
    #[arg(long, alias = "R", value_name = "RULE")]
    pub(crate) promotion_rule: Option<String>,
    /// (-t) A tag.
    #[arg(long, alias = "t", value_name = "NAME[=VALUE]")]
    pub(crate) tag: Option<String>,
    /// (-l) A pool.
    #[arg(long, alias = "l")]
    pub(crate) pool: Option<String>,
    /// (-H) A host name.
    #[arg(long, alias = "H")]
    pub(crate) hostname: Option<String>,
    /// (-q) The statement for restart-replica-statements.
    #[arg(long, alias = "q")]
    pub(crate) query: Option<String>,
    /// (-n) The first binary log that a purge keeps.
    #[arg(long, alias = "n", value_name = "FILE")]
    pub(crate) binlog: Option<String>,
    /// (-S) The delay of a replica.
    #[arg(long, alias = "S")]
    pub(crate) seconds: Option<String>,
    /// Move only the replicas that match this regular expression.
    #[arg(long)]
    pub(crate) pattern: Option<String>,
    /// Purge even what replicas have not applied.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) force: Option<bool>,
    /// (-P) The route for api and api-post, after /api/.
    #[arg(long, alias = "P")]
    pub(crate) path: Option<String>,
    #[command(flatten)]
    pub(crate) connection: FailoverApiFlags,
}

/// How to reach the failover API.
#[derive(Debug, Args)]
pub(crate) struct FailoverApiFlags {
    /// (-U) The API; default ORCHESTRATOR_API, else http://localhost:3000. Of several, separated by spaces, the leader
    /// is used.
    #[arg(long, alias = "U", value_name = "URL")]
    pub(crate) api: Option<String>,
    /// The token; default QUORATE_FAILOVER_TOKEN.
    #[arg(long)]
    pub(crate) token: Option<String>,
    /// (-b) Credentials; default ORCHESTRATOR_AUTH_USER and ORCHESTRATOR_AUTH_PASSWORD. A token takes precedence.
    #[arg(long, alias = "b", value_name = "USER:PASSWORD")]
    pub(crate) auth: Option<String>,
    /// (-e) A header that names the user; default ORCHESTRATOR_AUTH_USER_HEADER.
    #[arg(long, alias = "e", value_name = "HEADER:USER")]
    pub(crate) headers_auth: Option<String>,
    /// The CA certificates to trust; default the machine's.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca_file: Option<String>,
    /// The certificate for an API that asks for one.
    #[arg(long, value_name = "FILE")]
    pub(crate) client_cert: Option<String>,
    /// Its key.
    #[arg(long, value_name = "FILE")]
    pub(crate) client_key: Option<String>,
}
