//! `quorate-bench acl`: what ACLs add to a GET and to a health query.
//!
//! Each program runs twice at the same time: *open* without ACLs, and *closed* with a default policy of `deny`. The
//! closed server is asked with a token that has 20 policies. All servers take turns in each round.

use anyhow::{Context, Result, ensure};
use clap::Args;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::get::Get;
use super::health::{self, PassingInstances};
use super::keys::KEY_PREFIX;
use super::load::{Clients, Plan, Series, Workload};
use super::put::MANY_CLIENTS;
use super::subject::Subject;
use super::{describe_machine, fill};
use crate::client::{Answer, Connection, Draft, Method};
use crate::report::{Figure, Report};
use crate::statistics::{median, minimum};

/// Stands for a server's own loopback address in a command, so that two can run with the same ports.
const IP_PLACEHOLDER: &str = "{ip}";
const OPEN_IP: &str = "127.0.0.1";
const CLOSED_IP: &str = "127.0.0.2";
/// What closes a server. Requests without a token may do everything, which is how the bench fills it.
const CLOSING_FLAG: &str = r#"-hcl 'acl { enabled = true, default_policy = "deny", tokens {
    initial_management = "b3a1c0de-0000-4000-8000-000000000001", default = "b3a1c0de-0000-4000-8000-000000000001" } }'"#;
/// The secret of the token that is measured.
const SECRET: &str = "b3a1c0de-0000-4000-8000-000000000002";
const POLICIES: usize = 20;

/// Measure what ACLs add to a GET and a health query, with a token that has 20 policies
#[derive(Debug, Args)]
#[command(after_help = "bench/README.md has the complete command.")]
pub(crate) struct Arguments {
    /// HTTP port of the server to measure
    #[arg(long, value_name = "PORT")]
    target_port: u16,
    /// Command that starts it without ACLs, with {data} for its data directory and {ip} for all of its addresses
    #[arg(long, value_name = "COMMAND")]
    target_start: String,
    /// HTTP port of a second server to compare it with
    #[arg(long, value_name = "PORT", requires = "peer_start")]
    peer_port: Option<u16>,
    /// Command that starts the peer, in the same way
    #[arg(long, value_name = "COMMAND", requires = "peer_port")]
    peer_start: Option<String>,
    /// Seconds of each load on each server
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: u32,
    /// Number of rounds into which those seconds are divided
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// Write all figures to this file, as JSON
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
}

/// One program, running twice.
struct Pair {
    open: Subject,
    closed: Subject,
}

/// Runs the bench.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    let root = std::env::temp_dir();
    let mut pairs = vec![Pair::start("target", arguments.target_port, &arguments.target_start, &root).await?];
    if let (Some(port), Some(command)) = (arguments.peer_port, &arguments.peer_start) {
        pairs.push(Pair::start("peer", port, command, &root).await?);
    }
    let mut conditions = vec![describe_machine()];
    for pair in &pairs {
        conditions.push(pair.open.describe().await?);
    }
    let mut report = Report::new(conditions)?;
    let plan =
        Plan { rounds: arguments.rounds, slice: Duration::from_secs(arguments.seconds.into()) / arguments.rounds };
    report.section("GET, 64 clients", compare(&pairs, plan, |subject, client| Get::new(subject, client, "")).await?)?;
    report.section(health::NAME, compare(&pairs, plan, |_, _| PassingInstances::default()).await?)?;
    report.finish(arguments.json.as_deref())
}

impl Pair {
    /// Starts both servers and fills them.
    async fn start(role: &'static str, port: u16, command: &str, root: &Path) -> Result<Self> {
        ensure!(
            command.contains(IP_PLACEHOLDER),
            "--{role}-start must contain {IP_PLACEHOLDER} in place of its address"
        );
        let start = async |ip: &str, flag: &str| {
            let command = format!("{} {flag}", command.replace(IP_PLACEHOLDER, ip));
            let subject = Subject::open(role, &format!("{ip}:{port}"), None, Some(&command), root).await?;
            fill::fill(&subject).await?;
            health::register(&subject).await?;
            anyhow::Ok(subject)
        };
        let pair = Self { open: start(OPEN_IP, "").await?, closed: start(CLOSED_IP, CLOSING_FLAG).await? };
        create_token(&pair.closed).await?;
        expect_refusal(&pair.closed).await.with_context(|| format!("the {role} does not enforce the token"))?;
        pair.closed.quiet().await?;
        Ok(pair)
    }
}

/// The rules of a policy. Only the last one allows what the bench reads; the others belong to other teams.
fn rules(policy: usize) -> String {
    let (keys, names) = match policy + 1 {
        POLICIES => (KEY_PREFIX.to_owned(), "quorate-bench-".to_owned()),
        team => (format!("team-{team}/"), format!("team-{team}-")),
    };
    format!(
        r#"key_prefix "{keys}" {{ policy = "read" }}
        key_prefix "{keys}secrets/" {{ policy = "deny" }}
        key "{keys}lock" {{ policy = "write" }}
        service_prefix "{names}" {{ policy = "read" }}
        service "{names}own" {{ policy = "write" }}
        node_prefix "{names}" {{ policy = "read" }}"#
    )
}

async fn create_token(subject: &Subject) -> Result<()> {
    let put = async |route: &str, body: Value| {
        let mut draft = Draft { body: serde_json::to_vec(&body)?, method: Method::Put, ..Draft::default() };
        subject.ask_once(draft.path(format_args!("/v1/acl/{route}"))).await
    };
    let mut links = Vec::new();
    for policy in 0..POLICIES {
        let name = format!("bench-{policy}");
        put("policy", json!({ "Name": name, "Rules": rules(policy) })).await?;
        links.push(json!({ "Name": name }));
    }
    put("token", json!({ "SecretID": SECRET, "Policies": links })).await
}

/// Fails unless the token is refused what it has no right to. Otherwise the bench would measure nothing.
async fn expect_refusal(subject: &Subject) -> Result<()> {
    let mut draft = Draft { token: Some(SECRET), ..Draft::default() };
    draft.path(format_args!("/v1/kv/{KEY_PREFIX}secrets/a"));
    let mut connection = Connection::open(subject.address).await?;
    let answer = connection.exchange(&draft).await?;
    ensure!(answer.status == 403, "status {}: {}", answer.status, answer.shown());
    Ok(())
}

/// A client's requests, with a token or without.
struct WithToken<W>(W, Option<&'static str>);

impl<W: Workload> Workload for WithToken<W> {
    fn prepare(&mut self, draft: &mut Draft) -> bool {
        draft.token = self.1;
        self.0.prepare(draft)
    }

    fn verify(&mut self, answer: &Answer<'_>) -> Result<()> {
        self.0.verify(answer)
    }
}

/// Runs a load on all servers, which take turns in each round.
async fn compare<W: Workload>(
    pairs: &[Pair],
    plan: Plan,
    workload: impl Fn(&Subject, u32) -> W,
) -> Result<Vec<Figure>> {
    let mut sides = Vec::new();
    for (subject, token) in pairs.iter().flat_map(|pair| [(&pair.open, None), (&pair.closed, Some(SECRET))]) {
        let clients =
            Clients::open(subject, MANY_CLIENTS, |client| WithToken(workload(subject, client), token)).await?;
        sides.push((clients, Series::default()));
    }
    for _ in 0..plan.rounds {
        for (clients, series) in &mut sides {
            clients.run_slice(plan.slice, series).await?;
        }
    }
    let micros: Vec<_> = sides.iter().map(|(_, series)| series.cpu_micros()).collect();
    let each = |value: fn(&[f64], &[f64]) -> f64| -> Vec<f64> {
        micros.chunks(2).map(|pair| value(&pair[0], &pair[1])).collect()
    };
    Ok(vec![
        Figure::new("CPU per request without ACLs", "µs", &each(|open, _| median(open))).headline(),
        Figure::new("CPU per request with ACLs", "µs", &each(|_, closed| median(closed))).headline(),
        Figure::new("with/without", "times", &each(|open, closed| median(closed) / median(open))).headline(),
        Figure::new("with/without, best rounds", "times", &each(|open, closed| minimum(closed) / minimum(open))),
    ])
}
