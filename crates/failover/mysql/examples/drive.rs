//! Probes and changes servers as standard input says, and prints each result as a line of JSON.
//!
//! `testing/acceptance/failover/actions.py` runs every action on real servers with this. A line is `HOST:PORT VERB
//! [ARGUMENT…]`. The accounts are those in docs/operating/failover.md.

use std::error::Error;

use quorate_base::Host;
use quorate_mysql::{Account, LabelSources, Mysql, Settings, Tls, TlsMode};
use quorate_topology::{Action, Databases, Gtids, Heartbeat, Position, Resume};
use serde_json::{Value, json};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let host = Host::real();
    let mysql = Mysql::new(settings()?, host.clone())?;
    while let Some(Some(line)) = host.offload(|| std::io::stdin().lines().next()).await {
        println!("{}", obey(&mysql, &line?.split(' ').collect::<Vec<_>>()).await?);
    }
    Ok(())
}

fn settings() -> Result<Settings, Box<dyn Error>> {
    let account = |user: &str, password: &str| Account { user: user.to_owned(), password: password.to_owned() };
    let variable = |name| std::env::var(name).ok();
    let mode = match variable("TLS").as_deref() {
        Some("off") => TlsMode::Off,
        Some("required") => TlsMode::Required,
        Some("verified") => TlsMode::Verified,
        _ => TlsMode::Preferred,
    };
    Ok(Settings {
        account: account("quorate", "secret"),
        replication_account: Some(account("repl", "other secret")),
        tls: Tls { mode, authorities_pem: variable("CA").map(std::fs::read).transpose()?, client: None },
        labels: LabelSources {
            datacenter_query: variable("DATACENTER_QUERY"),
            alias_query: variable("ALIAS_QUERY"),
            ..LabelSources::default()
        },
        ..Settings::default()
    })
}

async fn obey(mysql: &Mysql, words: &[&str]) -> Result<Value, Box<dyn Error>> {
    let (key, words) = words.split_first().ok_or("an empty line")?;
    let key = key.parse()?;
    Ok(match words {
        ["Probe"] => json!(mysql.probe(&key, Heartbeat::Skip).await),
        ["Inspect"] => json!(mysql.inspect(&key).await),
        ["Beat"] => json!(mysql.probe(&key, Heartbeat::Write).await),
        _ => json!(mysql.act(&key, &action(words)?).await.map_err(|error| error.0)),
    })
}

fn action(words: &[&str]) -> Result<Action, Box<dyn Error>> {
    let word = |number: usize| words.get(number).copied().unwrap_or_default();
    let first = word(1).to_owned();
    Ok(match word(0) {
        "StartApplier" => Action::StartApplier(first),
        "StopReceiver" => Action::StopReceiver(first),
        "Reconnect" => Action::Reconnect(first),
        "Start" => Action::Start(first),
        "Stop" => Action::Stop(first),
        "KillBlockers" => Action::KillBlockers(first),
        "Follow" => {
            let at = word(4).parse().map(|offset| Position { file: word(3).to_owned(), offset });
            Action::Follow {
                channel: first,
                source: word(2).parse()?,
                from: at.map_or(Resume::Gtids, Resume::At),
                options: [].into(),
            }
        }
        "Reset" => Action::Reset(first),
        "Detach" => Action::Detach(first),
        "Reattach" => Action::Reattach(first),
        "Delay" => Action::Delay(first, word(2).parse()?),
        "SkipTransaction" => Action::SkipTransaction(first),
        "SetReadOnly" => Action::SetReadOnly { grace_ms: first.parse().ok() },
        "SetWritable" => Action::SetWritable,
        "KillClients" => Action::KillClients,
        "Kill" => Action::Kill(first.parse()?),
        "TryFollowing" => Action::TryFollowing(first.parse()?, [].into()),
        "ReviewRequirements" => Action::ReviewRequirements,
        "Fence" => Action::Fence { grace_ms: first.parse()? },
        "SetSemiSyncSource" => Action::SetSemiSyncSource(first.parse()?),
        "SetSemiSyncReplica" => Action::SetSemiSyncReplica(first.parse()?),
        "InjectEmpty" => Action::InjectEmpty(Gtids::parse(&first)?),
        "ForgetTransactions" => Action::ForgetTransactions(Gtids::parse(&first)?),
        "Locate" => Action::Locate(Gtids::parse(&first)?),
        "RotateBinlog" => Action::RotateBinlog,
        "PurgeBinlogs" => Action::PurgeBinlogs(first),
        other => return Err(format!("{other:?} is no action").into()),
    })
}
