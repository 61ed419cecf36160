//! `failover`: the commands of orchestrator-client, with its output and exit codes. `flags` has their table.

mod endpoint;
mod forms;
mod rebuild;
mod route;

use serde_json::Value;

use self::endpoint::Endpoint;
use super::output::{Failure, print, print_block, print_raw};
use crate::exit;
use crate::flags::{FAILOVER_COMMANDS, FailoverCommand, FailoverFlags, Form, Verb, failover_help};
use quorate_base::printable;
use quorate_config::input;
use quorate_config::suggestions::nearest_of;

/// Runs one command.
pub(super) async fn run(flags: &FailoverFlags) -> Result<(), Failure> {
    if flags.command == ["help"] {
        return print_block(failover_help());
    }
    let command = command(&flags.command).map_err(Failure::new)?;
    let route = route::fill(command, flags).map_err(Failure::new)?;
    let api = Endpoint::choose(&flags.connection).await.map_err(Failure::new)?;
    if command.form == Form::Endpoint {
        return print(api.url());
    }
    let answer = ask(&api, command.verb, &route).await.map_err(Failure::new)?;
    let has_failed = answer["Code"] == "ERROR";
    match command.form {
        Form::Raw if has_failed => print_raw(answer.to_string()).and(Err(Failure::silent(exit::FAILED))),
        _ if has_failed => {
            if !answer["Details"].is_null() {
                print_raw(answer["Details"].to_string())?;
            }
            Err(Failure::new(printable::line(&forms::text(&answer["Message"]))))
        }
        form @ (Form::Raw | Form::Json) => forms::lines(form, &answer).into_iter().try_for_each(print_raw),
        Form::Check => {
            forms::lines(Form::Check, &answer).into_iter().try_for_each(print)?;
            let has =
                |status| answer["Details"].as_array().is_some_and(|all| all.iter().any(|it| it["Status"] == status));
            let worst = [("critical", exit::FAILOVER_CRITICAL), ("warning", exit::FAILOVER_WARNING)]
                .into_iter()
                .find(|(status, _)| has(*status));
            worst.map_or(Ok(()), |(_, code)| Err(Failure::silent(code)))
        }
        Form::Rebuild => rebuild::follow(&api, &answer["Details"]).await,
        // The drawing of a topology is one text.
        Form::Text => forms::lines(Form::Text, &answer).into_iter().try_for_each(print_block),
        form => forms::lines(form, &answer).into_iter().try_for_each(print),
    }
}

async fn ask(api: &Endpoint, verb: Verb, route: &str) -> Result<Value, String> {
    if matches!(verb, Verb::GetOfLeader | Verb::PostToLeader) && api.get("raft-state").await? != "Leader" {
        return Err(format!("{} is not the leader; list all servers in ORCHESTRATOR_API", api.url()));
    }
    match verb {
        Verb::Get | Verb::GetOfLeader => api.get(route).await,
        Verb::Post | Verb::PostToLeader => api.post(route).await,
    }
}

fn command(words: &[String]) -> Result<&'static FailoverCommand, String> {
    const HINT: &str = "Run \"quorate failover -h\" for a list of commands.";
    let name = match words {
        [] => return Err(format!("no command given\n{HINT}")),
        [word] => word.replacen("slave", "replica", 1),
        [_, extra, ..] => return Err(format!("unexpected argument {extra:?}; name a server with -i")),
    };
    FAILOVER_COMMANDS.iter().find(|command| command.name == name).ok_or_else(|| {
        let near = nearest_of(&name, FAILOVER_COMMANDS.iter().map(|command| command.name));
        let suggestion = near.map(|known| format!("; did you mean \"{known}\"?")).unwrap_or_default();
        format!("unknown command \"{name}\"{suggestion}\n{HINT}")
    })
}

/// The value of a flag, or else that of a variable.
fn given(flag: Option<&String>, variable: &str) -> Option<String> {
    flag.cloned().or_else(|| input::variable(variable))
}
